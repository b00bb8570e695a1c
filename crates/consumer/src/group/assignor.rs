//! Custom client-side assignors, as an alternative to the built-in ones selected by
//! `partition.assignment.strategy`.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ottla_client_core::{Cluster, Error, TopicPartition};

use super::{BoxFuture, GroupMetadata};

/// A custom client-side assignor, equivalent to Kafka's `ConsumerPartitionAssignor`.
///
/// Pass it to [`Consumer::with_assignor`](crate::Consumer::with_assignor). All members of the group
/// must use an assignor with the same name.
pub trait PartitionAssignor: Send + Sync {
    /// Returns the protocol name used in JoinGroup.
    fn name(&self) -> &str;

    /// Returns whether members keep their partitions during a rebalance (KIP-429). If so, the
    /// assignor must withhold a partition that another member owns until the rebalance that follows
    /// its revocation.
    fn is_cooperative(&self) -> bool;

    /// Returns the user data for the member's subscription, if any. Called on every join attempt.
    fn subscription_user_data(&self, topics: &BTreeSet<String>) -> Option<Bytes>;

    /// Computes the assignment for each member ID. Called only on the group leader, when `cluster`
    /// has fresh metadata for all subscribed topics. The group waits up to `max.poll.interval.ms`
    /// for the result.
    fn assign<'a>(
        &'a self,
        cluster: &'a Cluster,
        members: Vec<AssignorMember>,
    ) -> BoxFuture<'a, Result<BTreeMap<String, AssignedPartitions>, Error>>;

    /// Receives this member's assignment. Called before any partitions are revoked or assigned,
    /// because a listener that commits in a transaction needs the new group metadata.
    fn on_assignment(&self, assignment: &AssignedPartitions, group: &GroupMetadata);
}

/// A group member, as seen by an assignor.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AssignorMember {
    /// The member ID.
    pub member_id: String,
    /// `group.instance.id`, for static members.
    pub instance_id: Option<String>,
    /// `client.rack`.
    pub rack: Option<String>,
    /// The subscribed topics.
    pub topics: Vec<String>,
    /// The partitions that the member owns. An eager member has already revoked its partitions.
    pub owned: Vec<TopicPartition>,
    /// The generation in which the owned partitions were assigned, if any.
    pub generation: Option<i32>,
    /// The user data from the member's assignor.
    pub user_data: Option<Bytes>,
}

/// Partitions that an assignor gives to a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AssignedPartitions {
    /// The partitions. The member receives them sorted by topic and index.
    pub partitions: Vec<TopicPartition>,
    /// Data for the member's assignor.
    pub user_data: Option<Bytes>,
}
