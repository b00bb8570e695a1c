//! Control records, which are markers in the log that are hidden from applications.
//!
//! A control record's key holds a version and a type. The values have their own schemas, except for
//! the end transaction marker, which is simple enough to be parsed here.
use bytes::{BufMut, Bytes, BytesMut};

use super::{BatchBuilder, BatchOptions, BuildError};

/// The key version that Kafka writes.
const KEY_VERSION: i16 = 0;
/// The value version that Kafka writes for end transaction markers.
const END_TRANSACTION_VERSION: i16 = 0;

/// The type of a control record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(i16)]
pub enum ControlType {
    /// A transaction was aborted.
    Abort = 0,
    /// A transaction was committed.
    Commit = 1,
    /// A KRaft leader began its term (`LeaderChangeMessage`).
    LeaderChange = 2,
    /// A snapshot begins (`SnapshotHeaderRecord`).
    SnapshotHeader = 3,
    /// A snapshot ends (`SnapshotFooterRecord`).
    SnapshotFooter = 4,
    /// The KRaft protocol version (`KRaftVersionRecord`).
    KRaftVersion = 5,
    /// The quorum's voters (`VotersRecord`).
    KRaftVoters = 6,
}

impl ControlType {
    /// Returns the type for an ID, or `None` for types from newer versions, which readers skip.
    pub const fn from_id(id: i16) -> Option<Self> {
        Some(match id {
            0 => ControlType::Abort,
            1 => ControlType::Commit,
            2 => ControlType::LeaderChange,
            3 => ControlType::SnapshotHeader,
            4 => ControlType::SnapshotFooter,
            5 => ControlType::KRaftVersion,
            6 => ControlType::KRaftVoters,
            _ => return None,
        })
    }

    /// Returns the type ID stored in the key.
    pub const fn id(self) -> i16 {
        self as i16
    }

    /// Returns the control record key for this type.
    pub fn key(self) -> [u8; 4] {
        let [version_high, version_low] = KEY_VERSION.to_be_bytes();
        let [id_high, id_low] = self.id().to_be_bytes();
        [version_high, version_low, id_high, id_low]
    }

    /// Parses a control record's key. Returns `Ok(None)` for an unrecognized type.
    ///
    /// # Errors
    /// Fails if the key is too short or its version is negative.
    pub fn from_key(key: Option<&[u8]>) -> Result<Option<Self>, ControlError> {
        let key = key.unwrap_or_default();
        let Some(&[version_high, version_low, id_high, id_low]) = key.first_chunk() else {
            return Err(ControlError::ShortKey { length: key.len() });
        };
        let version = i16::from_be_bytes([version_high, version_low]);
        if version < KEY_VERSION {
            return Err(ControlError::Version { version });
        }
        Ok(Self::from_id(i16::from_be_bytes([id_high, id_low])))
    }
}

/// An error in a control record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ControlError {
    /// The key is too short to hold a version and a type.
    #[error("a control record key must have at least 4 bytes, found {length}")]
    ShortKey {
        /// The actual length in bytes.
        length: usize,
    },
    /// The value is too short to hold its fields.
    #[error("an end transaction marker must have at least 6 bytes, found {length}")]
    ShortValue {
        /// The actual length in bytes.
        length: usize,
    },
    /// A negative version.
    #[error("invalid version {version} of a control record, the data may be corrupt")]
    Version {
        /// The version found.
        version: i16,
    },
    /// The control record is not a commit or abort marker.
    #[error("an end transaction marker must be a control record of type COMMIT or ABORT")]
    NotAMarker,
}

/// The commit or abort marker that ends a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndTransactionMarker {
    /// True for a committed transaction, false for an aborted one.
    pub is_commit: bool,
    /// Epoch of the transaction coordinator that wrote the marker.
    pub coordinator_epoch: i32,
}

impl EndTransactionMarker {
    /// Returns the control record type.
    pub const fn control_type(&self) -> ControlType {
        if self.is_commit { ControlType::Commit } else { ControlType::Abort }
    }

    /// Encodes the control record's value.
    pub fn value(&self) -> Bytes {
        let mut value = BytesMut::with_capacity(6);
        value.put_i16(END_TRANSACTION_VERSION);
        value.put_i32(self.coordinator_epoch);
        value.freeze()
    }

    /// Parses a marker from a control record's key and value. As in Kafka, newer versions are read
    /// as the latest known version.
    ///
    /// # Errors
    /// See [`ControlError`].
    pub fn read(key: Option<&[u8]>, value: Option<&[u8]>) -> Result<Self, ControlError> {
        let is_commit = match ControlType::from_key(key)? {
            Some(ControlType::Commit) => true,
            Some(ControlType::Abort) => false,
            _ => return Err(ControlError::NotAMarker),
        };
        let value = value.unwrap_or_default();
        let Some(&[version_high, version_low, e0, e1, e2, e3]) = value.first_chunk() else {
            return Err(ControlError::ShortValue { length: value.len() });
        };
        let version = i16::from_be_bytes([version_high, version_low]);
        if version < END_TRANSACTION_VERSION {
            return Err(ControlError::Version { version });
        }
        Ok(EndTransactionMarker {
            is_commit,
            coordinator_epoch: i32::from_be_bytes([e0, e1, e2, e3]),
        })
    }

    /// Builds a batch that holds only this marker, as written for a `WriteTxnMarkers` request.
    ///
    /// # Errors
    /// `Timestamp` for a timestamp below -1.
    pub fn batch(
        &self,
        producer_id: i64,
        producer_epoch: i16,
        timestamp: i64,
    ) -> Result<BytesMut, BuildError> {
        control_batch(
            BatchOptions {
                producer_id,
                producer_epoch,
                is_transactional: true,
                ..BatchOptions::default()
            },
            timestamp,
            &[(self.control_type(), &self.value())],
        )
    }
}

/// Builds a control batch from `records`. `options` supplies the other header fields.
///
/// # Errors
/// The same as [`BatchBuilder::append`].
pub fn control_batch(
    options: BatchOptions,
    timestamp: i64,
    records: &[(ControlType, &[u8])],
) -> Result<BytesMut, BuildError> {
    let mut builder = BatchBuilder::new(BatchOptions { is_control: true, ..options });
    for (kind, value) in records {
        builder.append(timestamp, Some(&kind.key()), Some(value), &[])?;
    }
    builder.build()
}
