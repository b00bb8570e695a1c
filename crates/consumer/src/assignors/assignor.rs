//! The built-in client-side assignors for the classic protocol. Performs no I/O.

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_client_core::TopicPartition;
use ottla_client_core::members::Subscription;

use super::ownership::Owners;
use super::topics::{AssignedTopics, Racks, Topics};
use super::{ownership, range, round_robin, sticky};

/// A client-side assignor (`partition.assignment.strategy`). With `client.rack`, all but
/// [`RoundRobin`](Self::RoundRobin) prefer partitions that have a replica in the member's rack, as
/// long as the assignment stays balanced (KIP-881).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    /// Assigns each member a contiguous range of each topic's partitions.
    Range,
    /// Assigns the partitions of all topics to the members in turn.
    RoundRobin,
    /// Balances partitions while moving as few as possible. Rebalancing is eager: members revoke
    /// all partitions first.
    Sticky,
    /// Like [`Sticky`](Self::Sticky), but cooperative: members keep consuming during a rebalance
    /// (KIP-429).
    CooperativeSticky,
}

/// A member, as seen by the group leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The member ID.
    pub id: String,
    /// `group.instance.id`, for static members.
    pub instance_id: Option<String>,
    /// The subscription from the member's JoinGroup request.
    pub subscription: Subscription,
}

impl Member {
    /// Returns the sort key. Static members come first, ordered by instance ID, so that the order
    /// survives restarts.
    fn rank(&self) -> (bool, &str) {
        match &self.instance_id {
            Some(instance_id) => (false, instance_id),
            None => (true, &self.id),
        }
    }

    /// Returns the member's `client.rack`, if set.
    pub(super) fn rack(&self) -> Option<&String> {
        self.subscription.rack_id.as_ref().filter(|rack| !rack.is_empty())
    }

    /// Returns whether the member's rack is in `racks`.
    pub(super) fn is_in_racks(&self, racks: &Racks) -> bool {
        self.rack().is_some_and(|rack| racks.contains(rack))
    }

    /// Returns whether the member has a rack that is not in `racks`.
    pub(super) fn is_outside_racks(&self, racks: &Racks) -> bool {
        self.rack().is_some_and(|rack| !racks.contains(rack))
    }
}

/// Assigned partitions by member ID.
pub type Assignment = BTreeMap<String, Vec<TopicPartition>>;

impl Assignor {
    /// All assignors.
    pub const ALL: [Assignor; 4] =
        [Self::Range, Self::RoundRobin, Self::Sticky, Self::CooperativeSticky];

    /// Returns the protocol name used in JoinGroup.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Range => "range",
            Self::RoundRobin => "roundrobin",
            Self::Sticky => "sticky",
            Self::CooperativeSticky => "cooperative-sticky",
        }
    }

    /// Returns the unqualified Java class name used in `partition.assignment.strategy`.
    pub const fn class(self) -> &'static str {
        match self {
            Self::Range => "RangeAssignor",
            Self::RoundRobin => "RoundRobinAssignor",
            Self::Sticky => "StickyAssignor",
            Self::CooperativeSticky => "CooperativeStickyAssignor",
        }
    }

    /// Returns whether members keep their partitions during a rebalance.
    pub const fn is_cooperative(self) -> bool {
        matches!(self, Self::CooperativeSticky)
    }

    /// Returns the user data that the assignor adds to a member's subscription, if any.
    pub fn user_data(self, owned: &[TopicPartition], generation: i32) -> Option<Bytes> {
        match self {
            Self::Range | Self::RoundRobin => None,
            Self::Sticky => ownership::previous_assignment(owned, generation),
            Self::CooperativeSticky => Some(Bytes::copy_from_slice(&generation.to_be_bytes())),
        }
    }

    /// Assigns the partitions of all topics in `partition_counts`, without regard to racks.
    pub fn assign(
        self,
        members: &[Member],
        partition_counts: &BTreeMap<String, i32>,
    ) -> Assignment {
        let racks = |count: &i32| vec![Racks::new(); usize::try_from(*count).unwrap_or(0)];
        let topics = partition_counts.iter().map(|(name, count)| (name.clone(), racks(count)));
        self.assign_partitions(members, &topics.collect())
    }

    /// Assigns the partitions of `topics`.
    pub(crate) fn assign_topics(self, members: &[Member], topics: &AssignedTopics) -> Assignment {
        self.assign_partitions(members, &topics.topics())
    }

    pub(super) fn assign_partitions(self, members: &[Member], topics: &Topics) -> Assignment {
        let mut members: Vec<&Member> = members.iter().collect();
        members.sort_by(|left, right| left.rank().cmp(&right.rank()));
        let mut assignment = match self {
            Self::Range => range::assign(&members, topics),
            Self::RoundRobin => round_robin::assign(&members, topics),
            Self::Sticky => {
                let owners = ownership::owners(&members, topics, ownership::owned_by_user_data);
                sticky::assign(&members, topics, &owners)
            }
            Self::CooperativeSticky => {
                let owners = ownership::owners(&members, topics, ownership::owned_by_subscription);
                let mut target = sticky::assign(&members, topics, &owners);
                withhold_moved_partitions(&mut target, &owners);
                target
            }
        };
        for partitions in assignment.values_mut() {
            partitions.sort();
        }
        assignment
    }
}

/// Withholds partitions from their new owners until the old ones have revoked them; the next rebalance assigns them.
fn withhold_moved_partitions(assignment: &mut Assignment, owners: &Owners<'_>) {
    for (id, partitions) in assignment {
        partitions.retain(|partition| owners.get(partition).is_none_or(|owner| owner == id));
    }
}

/// Returns the members that subscribe to `topic`, preserving their order.
pub(super) fn subscribers<'a>(members: &[&'a Member], topic: &str) -> Vec<&'a Member> {
    let is_subscribed =
        |member: &&Member| member.subscription.topics.iter().any(|known| known == topic);
    members.iter().copied().filter(is_subscribed).collect()
}

pub(super) fn empty_assignment(members: &[&Member]) -> Assignment {
    members.iter().map(|member| (member.id.clone(), Vec::new())).collect()
}
