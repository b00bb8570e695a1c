//! Share group records (KIP-932), identified by key type.

use bytes::Bytes;
use ottla_wire::codec::EncodeError;
use ottla_wire::messages::{
    ShareGroupCurrentMemberAssignmentKey, ShareGroupCurrentMemberAssignmentValue,
    ShareGroupMemberMetadataKey, ShareGroupMemberMetadataValue, ShareGroupMetadataKey,
    ShareGroupMetadataValue, ShareGroupStatePartitionMetadataKey,
    ShareGroupStatePartitionMetadataValue, ShareGroupTargetAssignmentMemberKey,
    ShareGroupTargetAssignmentMemberValue, ShareGroupTargetAssignmentMetadataKey,
    ShareGroupTargetAssignmentMetadataValue,
};

use super::{Entry, RecordError};

const MEMBER: i16 = 10;
const GROUP: i16 = 11;
const TARGET_METADATA: i16 = 12;
const TARGET_MEMBER: i16 = 13;
const CURRENT_MEMBER: i16 = 14;
const STATE_PARTITIONS: i16 = 15;

/// A record of a share group.
#[derive(Clone, Debug, PartialEq)]
pub enum ShareRecord {
    /// A member and its subscription.
    Member(Entry<ShareGroupMemberMetadataKey, ShareGroupMemberMetadataValue>),
    /// Group epoch, and the hash of the subscribed topics.
    Group(Entry<ShareGroupMetadataKey, ShareGroupMetadataValue>),
    /// Epoch of the target assignment.
    TargetMetadata(
        Entry<ShareGroupTargetAssignmentMetadataKey, ShareGroupTargetAssignmentMetadataValue>,
    ),
    /// Target assignment of a member.
    TargetMember(Entry<ShareGroupTargetAssignmentMemberKey, ShareGroupTargetAssignmentMemberValue>),
    /// Current assignment of a member.
    CurrentMember(
        Entry<ShareGroupCurrentMemberAssignmentKey, ShareGroupCurrentMemberAssignmentValue>,
    ),
    /// Partitions whose share state is initialized, being initialized or being deleted.
    StatePartitions(
        Entry<ShareGroupStatePartitionMetadataKey, ShareGroupStatePartitionMetadataValue>,
    ),
}

impl ShareRecord {
    /// Decodes the key, without its type prefix, and the value. Returns `None` for keys of other
    /// group types.
    pub(super) fn decode(
        key_type: i16,
        key: &Bytes,
        value: Option<&Bytes>,
    ) -> Result<Option<Self>, RecordError> {
        Ok(Some(match key_type {
            MEMBER => Self::Member(Entry::decode(key_type, key, value)?),
            GROUP => Self::Group(Entry::decode(key_type, key, value)?),
            TARGET_METADATA => Self::TargetMetadata(Entry::decode(key_type, key, value)?),
            TARGET_MEMBER => Self::TargetMember(Entry::decode(key_type, key, value)?),
            CURRENT_MEMBER => Self::CurrentMember(Entry::decode(key_type, key, value)?),
            STATE_PARTITIONS => Self::StatePartitions(Entry::decode(key_type, key, value)?),
            _ => return Ok(None),
        }))
    }

    pub(super) fn encode(&self) -> Result<(Bytes, Option<Bytes>), EncodeError> {
        match self {
            Self::Member(entry) => entry.encode(MEMBER),
            Self::Group(entry) => entry.encode(GROUP),
            Self::TargetMetadata(entry) => entry.encode(TARGET_METADATA),
            Self::TargetMember(entry) => entry.encode(TARGET_MEMBER),
            Self::CurrentMember(entry) => entry.encode(CURRENT_MEMBER),
            Self::StatePartitions(entry) => entry.encode(STATE_PARTITIONS),
        }
    }

    /// Returns the ID of the record's group.
    #[must_use]
    pub fn group_id(&self) -> &str {
        match self {
            Self::Member(entry) => &entry.key.group_id,
            Self::Group(entry) => &entry.key.group_id,
            Self::TargetMetadata(entry) => &entry.key.group_id,
            Self::TargetMember(entry) => &entry.key.group_id,
            Self::CurrentMember(entry) => &entry.key.group_id,
            Self::StatePartitions(entry) => &entry.key.group_id,
        }
    }

    /// Returns true for tombstones.
    #[must_use]
    pub fn is_tombstone(&self) -> bool {
        match self {
            Self::Member(entry) => entry.value.is_none(),
            Self::Group(entry) => entry.value.is_none(),
            Self::TargetMetadata(entry) => entry.value.is_none(),
            Self::TargetMember(entry) => entry.value.is_none(),
            Self::CurrentMember(entry) => entry.value.is_none(),
            Self::StatePartitions(entry) => entry.value.is_none(),
        }
    }
}
