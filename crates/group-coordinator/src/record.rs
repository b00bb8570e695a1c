//! The `__consumer_offsets` records and their format.
//!
//! A key starts with its type and a value starts with its version. A record with no value is a
//! tombstone for its key. Records of unknown types, which a newer broker may have written, are
//! preserved but ignored.

mod entry;
mod modern;

use bytes::Bytes;
use ottla_wire::codec::{
    EncodeError, Message, NumberedError, decode_numbered, encode_numbered, split_number,
};
use ottla_wire::messages::{
    GroupMetadataKey, GroupMetadataValue, OffsetCommitKey, OffsetCommitValue,
};
use ottla_wire::records::{EndedTransaction, ProducerIdAndEpoch};

pub use entry::KeyedRecord;
pub use modern::{ConsumerRecord, ShareRecord, StreamsRecord};
pub(crate) use modern::{GroupRecord, TargetMetadata};

/// The key type of commits from before Kafka 0.9. They decode the same way as current commits.
const LEGACY_OFFSET_COMMIT: i16 = 0;
const OFFSET_COMMIT: i16 = 1;
const GROUP_METADATA: i16 = 2;
/// Keys have a type instead of a version, because their schemas never change.
const KEY_VERSION: i16 = 0;
/// The only offset value version that has an explicit expiration time.
const OFFSET_VERSION_WITH_EXPIRY: i16 = 1;
/// Versions that Kafka writes.
const OFFSET_VERSION: i16 = 4;
const GROUP_VERSION: i16 = 3;

/// A record in a group coordinator's log.
#[derive(Clone, Debug, PartialEq)]
pub enum Record {
    /// A committed offset, or its removal.
    OffsetCommit { key: OffsetCommitKey, value: Option<OffsetCommitValue> },
    /// A classic group's generation and members, or its removal.
    GroupMetadata { key: GroupMetadataKey, value: Option<GroupMetadataValue> },
    /// An offset committed in an open transaction.
    TransactionalOffset {
        producer: ProducerIdAndEpoch,
        key: OffsetCommitKey,
        value: Option<OffsetCommitValue>,
    },
    /// A transaction marker.
    EndTransaction(EndedTransaction),
    /// A consumer group record.
    Consumer(ConsumerRecord),
    /// A share group record.
    Share(ShareRecord),
    /// A streams group record.
    Streams(StreamsRecord),
    /// A record whose type is unknown to this version.
    Unknown { key: Bytes, value: Option<Bytes> },
}

/// A record that can't be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecordError {
    #[error("the key is malformed")]
    Key(#[source] NumberedError),
    #[error("the value for a key of type {key_type} is malformed")]
    Value { key_type: i16, source: NumberedError },
}

impl Record {
    /// Decodes a record.
    ///
    /// # Errors
    /// Fails if a record of a known type is malformed.
    pub fn decode(key: Bytes, value: Option<Bytes>) -> Result<Self, RecordError> {
        let (key_type, key_body) = split_number(&key).map_err(RecordError::Key)?;
        match key_type {
            LEGACY_OFFSET_COMMIT | OFFSET_COMMIT => Ok(Self::OffsetCommit {
                key: decode_key(key_type, &key_body)?,
                value: decode_value(key_type, value.as_ref())?,
            }),
            GROUP_METADATA => Ok(Self::GroupMetadata {
                key: decode_key(key_type, &key_body)?,
                value: decode_value(key_type, value.as_ref())?,
            }),
            _ => {
                let value = value.as_ref();
                if let Some(record) = ConsumerRecord::decode(key_type, &key_body, value)? {
                    return Ok(Self::Consumer(record));
                }
                if let Some(record) = ShareRecord::decode(key_type, &key_body, value)? {
                    return Ok(Self::Share(record));
                }
                if let Some(record) = StreamsRecord::decode(key_type, &key_body, value)? {
                    return Ok(Self::Streams(record));
                }
                Ok(Self::Unknown {
                    key: Bytes::copy_from_slice(&key),
                    value: value.map(|value| Bytes::copy_from_slice(value)),
                })
            }
        }
    }

    /// Encodes the key and value as Kafka does.
    ///
    /// # Errors
    /// Fails if a string or list is too long for its schema.
    pub fn encode(&self) -> Result<(Bytes, Option<Bytes>), EncodeError> {
        match self {
            Self::OffsetCommit { key, value } => {
                let value = value.as_ref().map(|value| match value.expire_timestamp {
                    -1 => encode_numbered(OFFSET_VERSION, OFFSET_VERSION, value),
                    _ => encode_numbered(
                        OFFSET_VERSION_WITH_EXPIRY,
                        OFFSET_VERSION_WITH_EXPIRY,
                        value,
                    ),
                });
                Ok((encode_numbered(OFFSET_COMMIT, KEY_VERSION, key)?, value.transpose()?))
            }
            Self::TransactionalOffset { key, value, .. } => {
                Self::OffsetCommit { key: key.clone(), value: value.clone() }.encode()
            }
            Self::EndTransaction(ended) => {
                let marker = ended.marker();
                let key = Bytes::copy_from_slice(&marker.control_type().key());
                Ok((key, Some(marker.value())))
            }
            Self::GroupMetadata { key, value } => {
                let value = value
                    .as_ref()
                    .map(|value| encode_numbered(GROUP_VERSION, GROUP_VERSION, value));
                Ok((encode_numbered(GROUP_METADATA, KEY_VERSION, key)?, value.transpose()?))
            }
            Self::Consumer(record) => record.encode(),
            Self::Share(record) => record.encode(),
            Self::Streams(record) => record.encode(),
            Self::Unknown { key, value } => Ok((key.clone(), value.clone())),
        }
    }

    /// Marks the record as part of a transactional batch, so that an offset takes effect only when
    /// the transaction commits.
    #[must_use]
    pub fn in_transaction(self, producer: ProducerIdAndEpoch) -> Self {
        match self {
            Self::OffsetCommit { key, value } => Self::TransactionalOffset { producer, key, value },
            other => other,
        }
    }

    /// Returns true for tombstones.
    #[must_use]
    pub fn is_tombstone(&self) -> bool {
        match self {
            Self::OffsetCommit { value, .. } => value.is_none(),
            Self::GroupMetadata { value, .. } => value.is_none(),
            Self::Consumer(record) => record.is_tombstone(),
            Self::Share(record) => record.is_tombstone(),
            Self::Streams(record) => record.is_tombstone(),
            Self::Unknown { value, .. } => value.is_none(),
            Self::TransactionalOffset { .. } | Self::EndTransaction(_) => false,
        }
    }

    pub(crate) fn offset(
        group_id: &str,
        topic: &str,
        partition: i32,
        value: OffsetCommitValue,
    ) -> Self {
        Self::OffsetCommit { key: offset_key(group_id, topic, partition), value: Some(value) }
    }

    pub(crate) fn offset_tombstone(group_id: &str, topic: &str, partition: i32) -> Self {
        Self::OffsetCommit { key: offset_key(group_id, topic, partition), value: None }
    }

    pub(crate) fn group(group_id: &str, value: GroupMetadataValue) -> Self {
        Self::GroupMetadata { key: group_key(group_id), value: Some(value) }
    }

    pub(crate) fn group_tombstone(group_id: &str) -> Self {
        Self::GroupMetadata { key: group_key(group_id), value: None }
    }
}

fn offset_key(group_id: &str, topic: &str, partition: i32) -> OffsetCommitKey {
    OffsetCommitKey { group: group_id.to_owned(), topic: topic.to_owned(), partition }
}

fn group_key(group_id: &str) -> GroupMetadataKey {
    GroupMetadataKey { group: group_id.to_owned() }
}

fn decode_key<M: Message>(key_type: i16, body: &Bytes) -> Result<M, RecordError> {
    M::decode_exact(body, KEY_VERSION)
        .map_err(|source| RecordError::Key(NumberedError::Message { number: key_type, source }))
}

fn decode_value<M: Message>(
    key_type: i16,
    value: Option<&Bytes>,
) -> Result<Option<M>, RecordError> {
    let decoded = value.map(decode_numbered).transpose();
    decoded.map_err(|source| RecordError::Value { key_type, source })
}

#[cfg(test)]
pub(crate) mod tests;
