//! Consumer, share and streams group records.
//!
//! All three group types store their members and assignments in the same five kinds of records, but
//! each has its own key types and schemas. `group_records!` generates the code from a table.

use bytes::Bytes;
use ottla_state_machine::Millis;
use ottla_wire::additions::Addition;
use ottla_wire::codec::{DecodeError, EncodeError, Reader, Writer};
use ottla_wire::messages;

use super::{KeyedRecord, Record, RecordError};

/// The value of a target assignment metadata record.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TargetMetadata {
    pub(crate) epoch: i32,
    pub(crate) timestamp: Millis,
    /// When the last member left.
    pub(crate) empty_since: Option<Millis>,
}

/// The tagged field for [`TargetMetadata::empty_since`]. Apache Kafka ignores the field, and drops
/// it when it writes the next assignment.
struct EmptySince(Millis);

impl Addition for EmptySince {
    const TAG: u32 = 0x4f74;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.i64(self.0);
        Ok(())
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.i64().map(Self)
    }
}

/// Creates the records common to all three group types. A value of `None` creates a tombstone.
pub(crate) trait GroupRecord: Into<Record> {
    type GroupValue;
    type MemberValue;
    type TargetValue;
    type CurrentValue;

    fn group(group_id: &str, value: Option<Self::GroupValue>) -> Self;
    fn member(group_id: &str, member_id: &str, value: Option<Self::MemberValue>) -> Self;
    fn target_metadata(group_id: &str, value: Option<TargetMetadata>) -> Self;
    fn target_member(group_id: &str, member_id: &str, value: Option<Self::TargetValue>) -> Self;
    fn current_member(group_id: &str, member_id: &str, value: Option<Self::CurrentValue>) -> Self;
}

/// Defines the record enum for a group type. Each row has the form
/// `key type => Variant(Key, Value)`. The five common records come first, in the order that
/// `impl_group_record!` expects.
macro_rules! group_records {
    (
        $(#[$doc:meta])*
        Record::$wrapper:ident($name:ident) {
            $($(#[$row_doc:meta])* $key_type:literal => $variant:ident($key:ident, $value:ident),)+
        }
    ) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq)]
        pub enum $name {
            $($(#[$row_doc])* $variant(KeyedRecord<messages::$key, messages::$value>),)+
        }

        impl $name {
            /// Decodes the key, without its type prefix, and the value. Returns `None` for keys of
            /// other group types.
            pub(super) fn decode(
                key_type: i16,
                key: &Bytes,
                value: Option<&Bytes>,
            ) -> Result<Option<Self>, RecordError> {
                match key_type {
                    $($key_type => Ok(Some(Self::$variant(KeyedRecord::decode(key_type, key, value)?))),)+
                    _ => Ok(None),
                }
            }

            pub(super) fn encode(&self) -> Result<(Bytes, Option<Bytes>), EncodeError> {
                match self {
                    $(Self::$variant(entry) => entry.encode($key_type),)+
                }
            }

            /// Returns the record's group ID.
            #[must_use]
            pub fn group_id(&self) -> &str {
                match self {
                    $(Self::$variant(entry) => &entry.key.group_id,)+
                }
            }

            /// Returns true for tombstones.
            #[must_use]
            pub fn is_tombstone(&self) -> bool {
                match self {
                    $(Self::$variant(entry) => entry.value.is_none(),)+
                }
            }
        }

        impl From<$name> for Record {
            fn from(record: $name) -> Self {
                Self::$wrapper(record)
            }
        }

        impl_group_record!($name, $($variant($key, $value),)+);
    };
}

macro_rules! impl_group_record {
    (
        $name:ident,
        Group($group_key:ident, $group_value:ident),
        Member($member_key:ident, $member_value:ident),
        TargetMetadata($metadata_key:ident, $metadata_value:ident),
        TargetMember($target_key:ident, $target_value:ident),
        CurrentMember($current_key:ident, $current_value:ident),
        $($specific:tt)*
    ) => {
        impl GroupRecord for $name {
            type GroupValue = messages::$group_value;
            type MemberValue = messages::$member_value;
            type TargetValue = messages::$target_value;
            type CurrentValue = messages::$current_value;

            fn group(group_id: &str, value: Option<Self::GroupValue>) -> Self {
                let key = messages::$group_key { group_id: group_id.into() };
                Self::Group(KeyedRecord { key, value })
            }

            fn member(group_id: &str, member_id: &str, value: Option<Self::MemberValue>) -> Self {
                let group_id = group_id.to_owned();
                let member_id = member_id.to_owned();
                let key = messages::$member_key { group_id, member_id };
                Self::Member(KeyedRecord { key, value })
            }

            fn target_metadata(group_id: &str, value: Option<TargetMetadata>) -> Self {
                let key = messages::$metadata_key { group_id: group_id.into() };
                let value =
                    value.map(|value| messages::$metadata_value {
                        assignment_epoch: value.epoch,
                        assignment_timestamp: value.timestamp,
                        unknown_tagged_fields: Vec::from_iter(value.empty_since.map(|at| {
                            EmptySince(at).field().expect("a number has no length limit")
                        })),
                    });
                Self::TargetMetadata(KeyedRecord { key, value })
            }

            fn target_member(
                group_id: &str,
                member_id: &str,
                value: Option<Self::TargetValue>,
            ) -> Self {
                let group_id = group_id.to_owned();
                let member_id = member_id.to_owned();
                let key = messages::$target_key { group_id, member_id };
                Self::TargetMember(KeyedRecord { key, value })
            }

            fn current_member(
                group_id: &str,
                member_id: &str,
                value: Option<Self::CurrentValue>,
            ) -> Self {
                let group_id = group_id.to_owned();
                let member_id = member_id.to_owned();
                let key = messages::$current_key { group_id, member_id };
                Self::CurrentMember(KeyedRecord { key, value })
            }
        }

        impl From<&messages::$metadata_value> for TargetMetadata {
            fn from(value: &messages::$metadata_value) -> Self {
                let empty_since = EmptySince::find(&value.unknown_tagged_fields).ok().flatten();
                Self {
                    epoch: value.assignment_epoch,
                    timestamp: value.assignment_timestamp,
                    empty_since: empty_since.map(|EmptySince(at)| at),
                }
            }
        }
    };
}

group_records! {
    /// A consumer group record (KIP-848).
    Record::Consumer(ConsumerRecord) {
        /// Group epoch, and the hash of the subscribed topics.
        3 => Group(ConsumerGroupMetadataKey, ConsumerGroupMetadataValue),
        /// A member and its subscription.
        5 => Member(ConsumerGroupMemberMetadataKey, ConsumerGroupMemberMetadataValue),
        /// The target assignment epoch.
        6 => TargetMetadata(
            ConsumerGroupTargetAssignmentMetadataKey,
            ConsumerGroupTargetAssignmentMetadataValue
        ),
        /// A member's target assignment.
        7 => TargetMember(
            ConsumerGroupTargetAssignmentMemberKey,
            ConsumerGroupTargetAssignmentMemberValue
        ),
        /// A member's current assignment.
        8 => CurrentMember(
            ConsumerGroupCurrentMemberAssignmentKey,
            ConsumerGroupCurrentMemberAssignmentValue
        ),
        /// Written by Kafka before 4.1 and since replaced by the metadata hash.
        4 => PartitionMetadata(
            ConsumerGroupPartitionMetadataKey,
            ConsumerGroupPartitionMetadataValue
        ),
        /// Topics that match a regular expression.
        16 => RegularExpression(
            ConsumerGroupRegularExpressionKey,
            ConsumerGroupRegularExpressionValue
        ),
    }
}

group_records! {
    /// A share group record (KIP-932).
    Record::Share(ShareRecord) {
        /// Group epoch, and the hash of the subscribed topics.
        11 => Group(ShareGroupMetadataKey, ShareGroupMetadataValue),
        /// A member and its subscription.
        10 => Member(ShareGroupMemberMetadataKey, ShareGroupMemberMetadataValue),
        /// The target assignment epoch.
        12 => TargetMetadata(
            ShareGroupTargetAssignmentMetadataKey,
            ShareGroupTargetAssignmentMetadataValue
        ),
        /// A member's target assignment.
        13 => TargetMember(
            ShareGroupTargetAssignmentMemberKey,
            ShareGroupTargetAssignmentMemberValue
        ),
        /// A member's current assignment.
        14 => CurrentMember(
            ShareGroupCurrentMemberAssignmentKey,
            ShareGroupCurrentMemberAssignmentValue
        ),
        /// Partitions whose share state is initialized, being initialized or being deleted.
        15 => StatePartitions(
            ShareGroupStatePartitionMetadataKey,
            ShareGroupStatePartitionMetadataValue
        ),
    }
}

group_records! {
    /// A streams group record (KIP-1071).
    Record::Streams(StreamsRecord) {
        /// The group epoch and the validated topology epoch.
        17 => Group(StreamsGroupMetadataKey, StreamsGroupMetadataValue),
        /// A member, with its process ID and client tags.
        19 => Member(StreamsGroupMemberMetadataKey, StreamsGroupMemberMetadataValue),
        /// The target assignment epoch.
        20 => TargetMetadata(
            StreamsGroupTargetAssignmentMetadataKey,
            StreamsGroupTargetAssignmentMetadataValue
        ),
        /// A member's target assignment.
        21 => TargetMember(
            StreamsGroupTargetAssignmentMemberKey,
            StreamsGroupTargetAssignmentMemberValue
        ),
        /// A member's current assignment.
        22 => CurrentMember(
            StreamsGroupCurrentMemberAssignmentKey,
            StreamsGroupCurrentMemberAssignmentValue
        ),
        /// The topology that all members run.
        23 => Topology(StreamsGroupTopologyKey, StreamsGroupTopologyValue),
    }
}
