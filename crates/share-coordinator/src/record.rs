//! The record format of `__share_group_state`.
//!
//! Each key starts with the record type. Unknown types, which a newer version may add, are ignored.

use bytes::Bytes;
use ottla_wire::codec::{
    EncodeError, Message, NumberedError, decode_numbered, encode_numbered, split_number,
};
use ottla_wire::messages::{
    ShareSnapshotKey, ShareSnapshotValue, ShareUpdateKey, ShareUpdateValue,
};

use super::request::PartitionKey;

/// The record types that prefix the key.
const SNAPSHOT: i16 = 0;
const UPDATE: i16 = 1;

/// Version of all keys and values.
const VERSION: i16 = 0;

/// A record in a share coordinator's log.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    pub key: PartitionKey,
    pub change: Change,
}

/// A change to a share partition's state.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// The whole state.
    Snapshot(ShareSnapshotValue),
    /// Changes since the last snapshot or update.
    Update(ShareUpdateValue),
    /// A snapshot tombstone, which deletes the state.
    Tombstone,
}

/// A record that can't be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecordError {
    #[error("the key is malformed")]
    Key(#[source] NumberedError),
    #[error("the value is malformed")]
    Value(#[source] NumberedError),
}

impl Record {
    /// Decodes a record. Returns `None` if the record should be ignored.
    ///
    /// # Errors
    /// Fails if a record of a known type is malformed.
    pub fn decode(key: &Bytes, value: Option<&Bytes>) -> Result<Option<Self>, RecordError> {
        let (kind, body) = split_number(key).map_err(RecordError::Key)?;
        let (key, change) = match (kind, value) {
            (SNAPSHOT, value) => {
                let ShareSnapshotKey { group_id, topic_id, partition } = decode_key(kind, &body)?;
                let value = value.map(decode_numbered).transpose().map_err(RecordError::Value)?;
                let change = value.map_or(Change::Tombstone, Change::Snapshot);
                (PartitionKey { topic_id, group_id, partition }, change)
            }
            (UPDATE, Some(value)) => {
                let ShareUpdateKey { group_id, topic_id, partition } = decode_key(kind, &body)?;
                let value = decode_numbered(value).map_err(RecordError::Value)?;
                (PartitionKey { topic_id, group_id, partition }, Change::Update(value))
            }
            _ => return Ok(None),
        };
        Ok(Some(Self { key, change }))
    }

    /// Encodes the key and value in Kafka's format.
    ///
    /// # Errors
    /// Fails if a string or list is too long for its schema.
    pub fn encode(&self) -> Result<(Bytes, Option<Bytes>), EncodeError> {
        let PartitionKey { topic_id, group_id, partition } = self.key.clone();
        if let Change::Update(value) = &self.change {
            let key = ShareUpdateKey { group_id, topic_id, partition };
            let value = encode_numbered(VERSION, VERSION, value)?;
            return Ok((encode_numbered(UPDATE, VERSION, &key)?, Some(value)));
        }
        let key = ShareSnapshotKey { group_id, topic_id, partition };
        let value = match &self.change {
            Change::Snapshot(value) => Some(encode_numbered(VERSION, VERSION, value)?),
            _ => None,
        };
        Ok((encode_numbered(SNAPSHOT, VERSION, &key)?, value))
    }
}

fn decode_key<M: Message>(number: i16, body: &Bytes) -> Result<M, RecordError> {
    M::decode_exact(body, VERSION)
        .map_err(|source| RecordError::Key(NumberedError::Message { number, source }))
}
