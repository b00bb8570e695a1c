//! Streams group records (KIP-1071), identified by key type.

use bytes::Bytes;
use ottla_wire::codec::EncodeError;
use ottla_wire::messages::{
    StreamsGroupCurrentMemberAssignmentKey, StreamsGroupCurrentMemberAssignmentValue,
    StreamsGroupMemberMetadataKey, StreamsGroupMemberMetadataValue, StreamsGroupMetadataKey,
    StreamsGroupMetadataValue, StreamsGroupTargetAssignmentMemberKey,
    StreamsGroupTargetAssignmentMemberValue, StreamsGroupTargetAssignmentMetadataKey,
    StreamsGroupTargetAssignmentMetadataValue, StreamsGroupTopologyKey, StreamsGroupTopologyValue,
};

use super::{Entry, RecordError};

const GROUP: i16 = 17;
const MEMBER: i16 = 19;
const TARGET_METADATA: i16 = 20;
const TARGET_MEMBER: i16 = 21;
const CURRENT_MEMBER: i16 = 22;
const TOPOLOGY: i16 = 23;

/// A record of a streams group.
#[derive(Clone, Debug, PartialEq)]
pub enum StreamsRecord {
    /// Group epoch, and the epoch of the topology that was validated.
    Group(Entry<StreamsGroupMetadataKey, StreamsGroupMetadataValue>),
    /// A member, with its process ID and client tags.
    Member(Entry<StreamsGroupMemberMetadataKey, StreamsGroupMemberMetadataValue>),
    /// Epoch of the target assignment.
    TargetMetadata(
        Entry<StreamsGroupTargetAssignmentMetadataKey, StreamsGroupTargetAssignmentMetadataValue>,
    ),
    /// Target assignment of a member.
    TargetMember(
        Entry<StreamsGroupTargetAssignmentMemberKey, StreamsGroupTargetAssignmentMemberValue>,
    ),
    /// Current assignment of a member.
    CurrentMember(
        Entry<StreamsGroupCurrentMemberAssignmentKey, StreamsGroupCurrentMemberAssignmentValue>,
    ),
    /// The topology that all members run.
    Topology(Entry<StreamsGroupTopologyKey, StreamsGroupTopologyValue>),
}

impl StreamsRecord {
    /// Decodes the key, without its type prefix, and the value. Returns `None` for keys of other
    /// group types.
    pub(super) fn decode(
        key_type: i16,
        key: &Bytes,
        value: Option<&Bytes>,
    ) -> Result<Option<Self>, RecordError> {
        Ok(Some(match key_type {
            GROUP => Self::Group(Entry::decode(key_type, key, value)?),
            MEMBER => Self::Member(Entry::decode(key_type, key, value)?),
            TARGET_METADATA => Self::TargetMetadata(Entry::decode(key_type, key, value)?),
            TARGET_MEMBER => Self::TargetMember(Entry::decode(key_type, key, value)?),
            CURRENT_MEMBER => Self::CurrentMember(Entry::decode(key_type, key, value)?),
            TOPOLOGY => Self::Topology(Entry::decode(key_type, key, value)?),
            _ => return Ok(None),
        }))
    }

    pub(super) fn encode(&self) -> Result<(Bytes, Option<Bytes>), EncodeError> {
        match self {
            Self::Group(entry) => entry.encode(GROUP),
            Self::Member(entry) => entry.encode(MEMBER),
            Self::TargetMetadata(entry) => entry.encode(TARGET_METADATA),
            Self::TargetMember(entry) => entry.encode(TARGET_MEMBER),
            Self::CurrentMember(entry) => entry.encode(CURRENT_MEMBER),
            Self::Topology(entry) => entry.encode(TOPOLOGY),
        }
    }

    /// Returns the ID of the record's group.
    #[must_use]
    pub fn group_id(&self) -> &str {
        match self {
            Self::Group(entry) => &entry.key.group_id,
            Self::Member(entry) => &entry.key.group_id,
            Self::TargetMetadata(entry) => &entry.key.group_id,
            Self::TargetMember(entry) => &entry.key.group_id,
            Self::CurrentMember(entry) => &entry.key.group_id,
            Self::Topology(entry) => &entry.key.group_id,
        }
    }

    /// Returns true for tombstones.
    #[must_use]
    pub fn is_tombstone(&self) -> bool {
        match self {
            Self::Group(entry) => entry.value.is_none(),
            Self::Member(entry) => entry.value.is_none(),
            Self::TargetMetadata(entry) => entry.value.is_none(),
            Self::TargetMember(entry) => entry.value.is_none(),
            Self::CurrentMember(entry) => entry.value.is_none(),
            Self::Topology(entry) => entry.value.is_none(),
        }
    }
}
