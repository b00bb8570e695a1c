//! The traits that capture the differences between consumer, share and streams groups.

use std::collections::BTreeSet;
use std::fmt::Debug;

use ottla_metadata::config::{BrokerSetting, GroupSetting};

use super::{GroupEpoch, Member, ModernGroup, SoftState};
use crate::config::Config;
use crate::coordinator::SoftStateUpdate;
use crate::group::{Group, GroupSettings, Metadata};
use crate::record::GroupRecord;

/// A group type. The implementing struct holds the hard state specific to this type.
pub(crate) trait Protocol: Clone + Default {
    /// The name of the group type in error messages.
    const NAME: &str;
    const SESSION_TIMEOUT: GroupSetting<i64>;
    const HEARTBEAT_INTERVAL: GroupSetting<i64>;
    const ASSIGNMENT_INTERVAL: GroupSetting<i64>;
    /// The default for [`Self::ASSIGNMENT_INTERVAL`].
    const BROKER_ASSIGNMENT_INTERVAL: BrokerSetting<i64>;
    /// The term that the rebalance history uses for the resources assigned to members.
    const RESOURCES: &str = "partitions";
    /// Whether rebalances are recorded in the group's history.
    const HAS_HISTORY: bool = true;
    /// Whether the group has committed offsets.
    const HAS_OFFSETS: bool = true;
    /// Whether Kafka's error message for a stale member epoch includes the previous epoch.
    const REPORTS_PREVIOUS_EPOCH: bool = false;

    type Details: MemberDetails;
    /// A member's target assignment.
    type Target: Clone + Debug + Default + PartialEq;
    /// Soft state specific to this group type.
    type Soft: Clone + Debug + Default + PartialEq;
    type Settings: AsRef<GroupSettings>;
    type Record: GroupRecord<
            MemberValue = <Self::Details as MemberDetails>::MetadataValue,
            CurrentValue = <Self::Details as MemberDetails>::AssignmentValue,
        >;

    /// Returns the group if it has this type.
    fn downcast(group: &Group) -> Option<&ModernGroup<Self>>;

    /// Returns the touch that replaces a group's soft state.
    fn soft_state_update(group_id: String, soft: SoftState<Self>) -> SoftStateUpdate;

    /// Returns a group's effective configuration.
    fn settings(metadata: &Metadata, group_id: &str, config: &Config) -> Self::Settings;

    /// Returns true unless the group is stable or empty.
    fn is_rebalancing(group: &ModernGroup<Self>) -> bool;

    /// Applies a record to its group. Returns true if the record deletes the group.
    fn apply(group: &mut ModernGroup<Self>, record: &Self::Record) -> bool;

    fn target_record(target: &Self::Target) -> <Self::Record as GroupRecord>::TargetValue;

    /// Adds a member to the group's indexes, after it has been created or modified.
    fn index(&mut self, _member: &Member<Self::Details>) {}

    /// Removes a member from the group's indexes, before it is modified or deleted.
    fn unindex(&mut self, _member: &Member<Self::Details>) {}
}

/// A group type whose members subscribe to topics directly, rather than through a topology.
pub(crate) trait TopicProtocol: Protocol {
    /// Returns the topics that at least one member subscribes to.
    fn subscribed_topics(group: &ModernGroup<Self>) -> BTreeSet<&str>;

    fn group_record(
        epoch: GroupEpoch,
        metadata_hash: i64,
    ) -> <Self::Record as GroupRecord>::GroupValue;
}

/// Member metadata specific to a group type, and the format of that type's member records.
pub(crate) trait MemberDetails: Clone + Debug + Default + PartialEq {
    /// A new member's previous epoch.
    const INITIAL_PREVIOUS_EPOCH: GroupEpoch = GroupEpoch::NONE;

    /// The partitions or tasks that a member owns.
    type Owned: Clone + Debug + Default + PartialEq;
    /// The value of the member metadata record.
    type MetadataValue;
    /// The value of the current assignment record.
    type AssignmentValue;

    fn read_metadata(member: &mut Member<Self>, value: &Self::MetadataValue);

    fn read_assignment(member: &mut Member<Self>, value: &Self::AssignmentValue);

    fn metadata_record(member: &Member<Self>) -> Self::MetadataValue;

    fn assignment_record(member: &Member<Self>) -> Self::AssignmentValue;

    /// Returns true for a classic member. Only consumer groups can have classic members.
    fn uses_classic_protocol(&self) -> bool {
        false
    }
}
