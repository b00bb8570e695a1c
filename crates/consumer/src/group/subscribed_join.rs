//! Joins a classic group as a consumer: sends the subscription as member metadata and, on the group
//! leader, assigns the partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use ottla_client_core::cluster::Topics;
use ottla_client_core::members::{self, Subscription};
use ottla_client_core::{ApiError, Cluster, Error, TopicPartition};
use ottla_wire::ErrorCode;
use ottla_wire::messages::DescribeGroupsRequest;

use super::join::{GroupJoin, is_removal};
use super::{
    AssignedPartitions, AssignorMember, BoxFuture, GroupMetadata, GroupPeer, GroupProtocolHandler,
    Membership, PartitionAssignor, RejoinReason,
};
use crate::assignors::{AssignedTopics, Assignor, Member};
use crate::client::AbortOnDrop;
use crate::commits::Commit;
use crate::config::ConsumerConfig;

/// The protocol type for consumer groups.
const PROTOCOL_TYPE: &str = "consumer";

/// The state that a consumer needs to join.
pub(crate) struct SubscribedJoin {
    pub(crate) cluster: Cluster,
    pub(crate) config: ConsumerConfig,
    /// A custom assignor that replaces the assignors in `config`.
    pub(crate) assignor: Option<Arc<dyn PartitionAssignor>>,
    pub(crate) membership: Arc<Membership>,
    pub(crate) topics: BTreeSet<String>,
    /// The partitions that the consumer keeps during a cooperative rebalance.
    pub(crate) owned: Vec<TopicPartition>,
    /// The previous assignment, for the eager sticky assignor.
    pub(crate) previous: Vec<TopicPartition>,
    /// Generation of that assignment.
    pub(crate) generation: i32,
    /// Offset commit to wait for before the join request.
    pub(crate) commit: Option<Commit>,
    /// The previous generation's heartbeat task. It stops when JoinGroup is sent, because the
    /// coordinator expects no heartbeats from a member waiting for that response.
    pub(crate) heartbeats: Option<AbortOnDrop>,
}

/// Result of a consumer's join.
#[derive(Debug)]
pub(crate) struct JoinResult {
    pub(crate) metadata: GroupMetadata,
    pub(crate) assigned: AssignedPartitions,
    /// The topics that this member assigned. Set only on the group leader.
    pub(crate) assigned_topics: Option<AssignedTopics>,
    /// Whether partitions were added while this member, a static leader, was away.
    pub(crate) has_unassigned: bool,
}

impl SubscribedJoin {
    /// Joins the group, with retries. Fails only on a non-retriable error, or if the coordinator
    /// has [removed](is_removal) a member that owns partitions.
    pub(crate) async fn join(mut self) -> Result<JoinResult, Error> {
        if let Some(commit) = self.commit.take()
            && let Err(error) = commit.await
        {
            tracing::warn!(%error, "offset commit before the rebalance failed");
        }
        drop(self.heartbeats.take());
        let reason = self.membership.rejoin_reason();
        let is_removed = reason.is_some_and(|reason| reason != RejoinReason::Rebalance);
        if is_removed && !self.owned.is_empty() {
            return Err(ErrorCode::UnknownMemberId.into());
        }
        let joining = GroupJoin {
            cluster: self.cluster.clone(),
            membership: Arc::clone(&self.membership),
            protocol_type: PROTOCOL_TYPE.to_owned(),
            timing: self.config.group_timing(),
            reason: None,
        };
        let mut handler =
            SubscriptionHandler { join: self, assigned_topics: None, has_unassigned: false };
        let joined = loop {
            match joining.join(&mut handler).await {
                Err(error) if is_removal(&error) && handler.join.owned.is_empty() => {}
                result => break result?,
            }
        };
        let assigned = members::assignment_with_data(&joined.assignment);
        let (partitions, user_data) = assigned.ok_or_else(|| Error::Misuse {
            detail: format!(
                "the group's leader sent an invalid assignment for protocol {}",
                joined.protocol
            ),
        })?;
        Ok(JoinResult {
            metadata: joined.metadata,
            assigned: AssignedPartitions { partitions, user_data },
            assigned_topics: handler.assigned_topics,
            has_unassigned: handler.has_unassigned,
        })
    }

    fn subscription(&self, user_data: Option<Bytes>) -> Bytes {
        members::encode_subscription(&Subscription {
            topics: self.topics.iter().cloned().collect(),
            user_data,
            owned: self.owned.clone(),
            generation: Some(self.generation).filter(|generation| *generation >= 0),
            rack_id: Some(self.config.client.rack.clone()).filter(|rack| !rack.is_empty()),
        })
    }
}

/// The consumer's implementation of the group protocol.
struct SubscriptionHandler {
    join: SubscribedJoin,
    /// The topics that this member assigned as group leader.
    assigned_topics: Option<AssignedTopics>,
    has_unassigned: bool,
}

impl GroupProtocolHandler for SubscriptionHandler {
    fn protocols(&mut self) -> Vec<(String, Bytes)> {
        self.assigned_topics = None;
        self.has_unassigned = false;
        let join = &self.join;
        if let Some(assignor) = &join.assignor {
            let user_data = assignor.subscription_user_data(&join.topics);
            return vec![(assignor.name().to_owned(), join.subscription(user_data))];
        }
        let known = if join.owned.is_empty() { &join.previous } else { &join.owned };
        let protocol = |assignor: &Assignor| {
            let user_data = assignor.user_data(known, join.generation);
            (assignor.name().to_owned(), join.subscription(user_data))
        };
        join.config.assignors.iter().map(protocol).collect()
    }

    fn assign(
        &mut self,
        protocol: &str,
        _leader_id: &str,
        members: Vec<GroupPeer>,
    ) -> BoxFuture<'_, Result<BTreeMap<String, Bytes>, Error>> {
        let assignor = Assignor::ALL.into_iter().find(|known| known.name() == protocol);
        Box::pin(async move {
            let members: Vec<Member> = members
                .into_iter()
                .map(|member| Member {
                    id: member.member_id,
                    instance_id: member.instance_id,
                    subscription: members::subscription(&member.metadata).unwrap_or_default(),
                })
                .collect();
            let topics: BTreeSet<String> =
                members.iter().flat_map(|member| member.subscription.topics.clone()).collect();
            if let Some(own) = self.join.assignor.clone() {
                return self.assign_with(&*own, members, topics).await;
            }
            let assignor = assignor.ok_or(ErrorCode::InconsistentGroupProtocol)?;
            let topics = self.metadata_of(&topics).await?;
            let assignment = assignor.assign_topics(&members, &topics);
            self.assigned_topics = Some(topics);
            let encoded = assignment.into_iter();
            Ok(encoded.map(|(id, keys)| (id, members::encode_assignment(&keys))).collect())
        })
    }

    fn resume_leadership(&mut self, members: Vec<GroupPeer>) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let subscriptions =
                members.iter().filter_map(|one| members::subscription(&one.metadata));
            let topics = subscriptions.flat_map(|subscription| subscription.topics).collect();
            self.assigned_topics = Some(self.metadata_of(&topics).await?);
            let image = self.join.cluster.metadata();
            match self.group_assignment().await {
                Ok(assigned) => {
                    let mut partitions = topics.iter().flat_map(|topic| image.partitions_of(topic));
                    self.has_unassigned = partitions.any(|key| !assigned.contains(&key));
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot check whether all partitions are assigned; rebalancing");
                    self.has_unassigned = true;
                }
            }
            Ok(())
        })
    }
}

impl SubscriptionHandler {
    /// Fetches the partitions that are assigned to any member of the group.
    async fn group_assignment(&self) -> Result<BTreeSet<TopicPartition>, Error> {
        let membership = &self.join.membership;
        let groups = vec![membership.metadata().group_id];
        let request = DescribeGroupsRequest { groups, ..DescribeGroupsRequest::default() };
        let response = self.join.cluster.send(&membership.target(), &request).await?;
        let group = response.groups.first().ok_or(ErrorCode::UnknownServerError)?;
        ApiError::check(group.error_code, None)?;
        let assignments = group.members.iter().map(|member| &member.member_assignment);
        Ok(assignments.filter_map(members::assignment).flatten().collect())
    }

    async fn assign_with(
        &mut self,
        assignor: &dyn PartitionAssignor,
        members: Vec<Member>,
        mut topics: BTreeSet<String>,
    ) -> Result<BTreeMap<String, Bytes>, Error> {
        let mut assigned_topics = self.metadata_of(&topics).await?;
        let members = members.into_iter().map(|member| AssignorMember {
            member_id: member.id,
            instance_id: member.instance_id,
            rack: member.subscription.rack_id,
            topics: member.subscription.topics,
            owned: member.subscription.owned,
            generation: member.subscription.generation,
            user_data: member.subscription.user_data,
        });
        let assignment = assignor.assign(&self.join.cluster, members.collect()).await?;
        // A topic that the assignor has created and assigned must not cause a rebalance. Any other
        // partition that has appeared in the meantime must, because no member reads it.
        let assigned = assignment.values().flat_map(|assigned| &assigned.partitions);
        let assigned: BTreeSet<_> = assigned.map(|key| (&*key.topic, key.partition)).collect();
        topics.extend(assigned.iter().map(|(topic, _)| (*topic).to_owned()));
        assigned_topics.add_assigned(self.metadata_of(&topics).await?, &assigned);
        self.assigned_topics = Some(assigned_topics);
        let encoded = assignment.into_iter().map(|(id, assigned)| {
            let bytes =
                members::encode_assignment_with_data(&assigned.partitions, assigned.user_data);
            (id, bytes)
        });
        Ok(encoded.collect())
    }

    async fn metadata_of(&self, topics: &BTreeSet<String>) -> Result<AssignedTopics, Error> {
        let names: Vec<&str> = topics.iter().map(String::as_str).collect();
        let create = self.join.config.create_topics;
        let image = self.join.cluster.refresh(Topics::Named { names: &names, create }).await?;
        Ok(AssignedTopics::new(&image, names))
    }
}
