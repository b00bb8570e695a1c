//! Consumer group records (KIP-848), identified by key type.

use bytes::Bytes;
use ottla_wire::codec::EncodeError;
use ottla_wire::messages::{
    ConsumerGroupCurrentMemberAssignmentKey, ConsumerGroupCurrentMemberAssignmentValue,
    ConsumerGroupMemberMetadataKey, ConsumerGroupMemberMetadataValue, ConsumerGroupMetadataKey,
    ConsumerGroupMetadataValue, ConsumerGroupPartitionMetadataKey,
    ConsumerGroupPartitionMetadataValue, ConsumerGroupRegularExpressionKey,
    ConsumerGroupRegularExpressionValue, ConsumerGroupTargetAssignmentMemberKey,
    ConsumerGroupTargetAssignmentMemberValue, ConsumerGroupTargetAssignmentMetadataKey,
    ConsumerGroupTargetAssignmentMetadataValue,
};

use super::{Entry, RecordError};

const GROUP: i16 = 3;
const PARTITION_METADATA: i16 = 4;
const MEMBER: i16 = 5;
const TARGET_METADATA: i16 = 6;
const TARGET_MEMBER: i16 = 7;
const CURRENT_MEMBER: i16 = 8;
const REGULAR_EXPRESSION: i16 = 16;

/// A record of a consumer group.
#[derive(Clone, Debug, PartialEq)]
pub enum ConsumerRecord {
    /// Group epoch, and the hash of the subscribed topics.
    Group(Entry<ConsumerGroupMetadataKey, ConsumerGroupMetadataValue>),
    /// Written by Kafka before 4.1 and since replaced by the metadata hash.
    PartitionMetadata(
        Entry<ConsumerGroupPartitionMetadataKey, ConsumerGroupPartitionMetadataValue>,
    ),
    /// A member and its subscription.
    Member(Entry<ConsumerGroupMemberMetadataKey, ConsumerGroupMemberMetadataValue>),
    /// Epoch of the target assignment.
    TargetMetadata(
        Entry<ConsumerGroupTargetAssignmentMetadataKey, ConsumerGroupTargetAssignmentMetadataValue>,
    ),
    /// Target assignment of a member.
    TargetMember(
        Entry<ConsumerGroupTargetAssignmentMemberKey, ConsumerGroupTargetAssignmentMemberValue>,
    ),
    /// Current assignment of a member.
    CurrentMember(
        Entry<ConsumerGroupCurrentMemberAssignmentKey, ConsumerGroupCurrentMemberAssignmentValue>,
    ),
    /// Topics that match a regular expression.
    RegularExpression(
        Entry<ConsumerGroupRegularExpressionKey, ConsumerGroupRegularExpressionValue>,
    ),
}

impl ConsumerRecord {
    /// Decodes the key, without its type prefix, and the value. Returns `None` for keys of other
    /// group types.
    pub(super) fn decode(
        key_type: i16,
        key: &Bytes,
        value: Option<&Bytes>,
    ) -> Result<Option<Self>, RecordError> {
        Ok(Some(match key_type {
            GROUP => Self::Group(Entry::decode(key_type, key, value)?),
            PARTITION_METADATA => Self::PartitionMetadata(Entry::decode(key_type, key, value)?),
            MEMBER => Self::Member(Entry::decode(key_type, key, value)?),
            TARGET_METADATA => Self::TargetMetadata(Entry::decode(key_type, key, value)?),
            TARGET_MEMBER => Self::TargetMember(Entry::decode(key_type, key, value)?),
            CURRENT_MEMBER => Self::CurrentMember(Entry::decode(key_type, key, value)?),
            REGULAR_EXPRESSION => Self::RegularExpression(Entry::decode(key_type, key, value)?),
            _ => return Ok(None),
        }))
    }

    pub(super) fn encode(&self) -> Result<(Bytes, Option<Bytes>), EncodeError> {
        match self {
            Self::Group(entry) => entry.encode(GROUP),
            Self::PartitionMetadata(entry) => entry.encode(PARTITION_METADATA),
            Self::Member(entry) => entry.encode(MEMBER),
            Self::TargetMetadata(entry) => entry.encode(TARGET_METADATA),
            Self::TargetMember(entry) => entry.encode(TARGET_MEMBER),
            Self::CurrentMember(entry) => entry.encode(CURRENT_MEMBER),
            Self::RegularExpression(entry) => entry.encode(REGULAR_EXPRESSION),
        }
    }

    /// Returns the ID of the record's group.
    #[must_use]
    pub fn group_id(&self) -> &str {
        match self {
            Self::Group(entry) => &entry.key.group_id,
            Self::PartitionMetadata(entry) => &entry.key.group_id,
            Self::Member(entry) => &entry.key.group_id,
            Self::TargetMetadata(entry) => &entry.key.group_id,
            Self::TargetMember(entry) => &entry.key.group_id,
            Self::CurrentMember(entry) => &entry.key.group_id,
            Self::RegularExpression(entry) => &entry.key.group_id,
        }
    }

    /// Returns true for tombstones.
    #[must_use]
    pub fn is_tombstone(&self) -> bool {
        match self {
            Self::Group(entry) => entry.value.is_none(),
            Self::PartitionMetadata(entry) => entry.value.is_none(),
            Self::Member(entry) => entry.value.is_none(),
            Self::TargetMetadata(entry) => entry.value.is_none(),
            Self::TargetMember(entry) => entry.value.is_none(),
            Self::CurrentMember(entry) => entry.value.is_none(),
            Self::RegularExpression(entry) => entry.value.is_none(),
        }
    }
}
