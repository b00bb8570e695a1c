//! Online migration between the group protocols. A classic group is upgraded when the first member
//! that uses the consumer protocol joins. A consumer group is downgraded when the last such member
//! leaves and classic members remain.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use ottla_state_machine::Decision;
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::consumer_group_member_metadata_value::{
    ClassicMemberMetadata, ClassicProtocol,
};
use ottla_wire::messages::{ConsumerProtocolAssignment, ConsumerProtocolSubscription};

use super::embedded;
use crate::classic::{self, ClassicGroup};
use crate::consumer::state::{
    Consumer, ConsumerDetails, ConsumerGroup, ConsumerGroupState, Draft, Member,
};
use crate::coordinator::GroupCoordinator;
use crate::group::CauseKind;
use crate::modern::{Assignment, GroupEpoch, GroupError, TopicProtocol};
use crate::record::Record;

impl GroupCoordinator {
    /// Upgrades a classic group. Members keep their partitions, but any member with a pending join
    /// or sync must rejoin.
    pub(in crate::consumer) fn upgrade(
        &self,
        classic: &ClassicGroup,
        now: MonotonicMillis,
    ) -> Result<Draft<'_>, GroupError> {
        let mut draft = Draft::new(self, now, ConsumerGroup::new(classic.id.clone()));
        draft.records.push(Record::group_tombstone(&classic.id));
        if classic.is_empty() {
            return Ok(draft);
        }
        self.check_upgrade(classic)?;
        let reason = "a member using the consumer protocol joined a classic group";
        draft.add_cause(CauseKind::Upgraded, reason);
        let generation = GroupEpoch(classic.generation());
        let mut members = Vec::new();
        for member in classic.members() {
            members.push(draft.upgraded(classic, member)?);
        }
        for (member, _) in &members {
            draft.write_member(member);
        }
        let hash = self.assigned_topics_hash(&draft.group, &members);
        draft.write_epoch(generation, hash);
        for (member, target) in &members {
            draft.write_target(&member.id, target);
        }
        draft.write_target_epoch(0);
        for (member, _) in &members {
            draft.write_current(member);
            let session_ms =
                member.details.classic.as_ref().map_or(0, |classic| classic.session_timeout_ms);
            let session = draft.deadline_after(session_ms);
            draft.group.soft.set(&member.id, |timers| timers.session = Some(session));
        }
        draft.replies.extend(classic.fail_pending(ErrorCode::RebalanceInProgress));
        Ok(draft)
    }

    /// Returns the metadata hash for the classic assignment. If the leader was unaware of new
    /// partitions, returns a hash that matches no metadata, which forces a new assignment.
    fn assigned_topics_hash(&self, group: &ConsumerGroup, members: &[(Member, Assignment)]) -> i64 {
        let metadata = self.metadata();
        let topics = Consumer::subscribed_topics(group);
        let is_complete = topics.iter().filter_map(|topic| metadata.id_of(topic)).all(|topic| {
            let assigned: BTreeSet<i32> = members
                .iter()
                .filter_map(|(_, target)| target.get(&topic))
                .flatten()
                .copied()
                .collect();
            (0..metadata.partition_count(topic)).all(|partition| assigned.contains(&partition))
        });
        if is_complete { metadata.hash_of(&topics) } else { 0 }
    }

    fn check_upgrade(&self, classic: &ClassicGroup) -> Result<(), GroupError> {
        let config = &self.config().consumer;
        let size_max = usize::try_from(config.max_size).unwrap_or(0);
        let reason = if !config.migration.upgrades() {
            "online upgrade is disabled"
        } else if !classic.uses_consumer_protocol() {
            "the group does not use the consumer embedded protocol"
        } else if classic.members().count() > size_max {
            "the group size exceeds the consumer group maximum size"
        } else {
            return Ok(());
        };
        Err(cannot_upgrade(&classic.id, reason))
    }
}

fn cannot_upgrade(group_id: &str, reason: &str) -> GroupError {
    let message =
        format!("Cannot upgrade classic group {group_id} to consumer group because {reason}.");
    GroupError::new(ErrorCode::GroupIdNotFound, message)
}

impl Draft<'_> {
    fn upgraded(
        &self,
        classic: &ClassicGroup,
        member: &classic::Member,
    ) -> Result<(Member, Assignment), GroupError> {
        let malformed =
            |_| cannot_upgrade(&classic.id, "the embedded consumer protocol is malformed");
        let generation = GroupEpoch(classic.generation());
        let target = if member.assignment.is_empty() {
            Assignment::new()
        } else {
            let assignment: ConsumerProtocolAssignment =
                embedded::read(&member.assignment).map_err(malformed)?;
            if assignment.user_data.as_ref().is_some_and(|data| !data.is_empty()) {
                return Err(cannot_upgrade(
                    &classic.id,
                    "an unsupported custom assignor is in use. Please refer to the documentation or switch to a \
                     default assignor before re-attempting the upgrade",
                ));
            }
            embedded::partitions_of(&assignment, self.metadata)
        };
        let metadata = match classic.protocol() {
            Some(protocol) => member.metadata(Some(protocol)),
            None => {
                member.protocols.first().map(|first| first.metadata.clone()).unwrap_or_default()
            }
        };
        let subscription: ConsumerProtocolSubscription =
            embedded::read(&metadata).map_err(malformed)?;
        let owned = target.iter().map(|(topic, partitions)| {
            (*topic, partitions.iter().map(|partition| (*partition, generation)).collect())
        });
        let protocols = member.protocols.iter().map(|protocol| ClassicProtocol {
            name: protocol.name.clone(),
            metadata: protocol.metadata.clone(),
            ..ClassicProtocol::default()
        });
        let details = ConsumerDetails {
            topics: subscription.topics.into_iter().collect(),
            classic: Some(ClassicMemberMetadata {
                session_timeout_ms: member.session_timeout_ms,
                supported_protocols: protocols.collect(),
                ..ClassicMemberMetadata::default()
            }),
            ..ConsumerDetails::default()
        };
        let upgraded = Member {
            instance_id: member.instance_id.clone(),
            rack_id: subscription.rack_id.filter(|rack_id| !rack_id.is_empty()),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            details,
            epoch: generation,
            previous_epoch: generation,
            assigned: owned.collect(),
            ..Member::new(member.id.clone())
        };
        Ok((upgraded, target))
    }

    /// Returns true if the group can be downgraded once these members have left.
    pub(in crate::consumer) fn may_downgrade(&self, leaving: &BTreeSet<String>) -> bool {
        let mut staying =
            self.group.members.values().filter(|member| !leaving.contains(&member.id));
        let count = self.group.members.len() - leaving.len();
        count > 0
            && staying.all(|member| member.uses_classic_protocol())
            && self.config.consumer.migration.downgrades()
            && count <= self.config.members_max()
    }

    /// Returns the decision that removes `leaving` and downgrades the group. The remaining members
    /// must rejoin.
    pub(in crate::consumer) fn downgrade_without(
        self,
        leaving: &BTreeSet<String>,
    ) -> Decision<GroupCoordinator> {
        self.downgrade_to(leaving, true)
    }

    /// Returns the decision that downgrades the group with all its members. They must rejoin unless
    /// each has exactly its target assignment, because a member could otherwise receive partitions
    /// that another has not yet revoked.
    pub(in crate::consumer) fn downgrade(self) -> Decision<GroupCoordinator> {
        let must_rebalance = self.group.state() != ConsumerGroupState::Stable;
        self.downgrade_to(&BTreeSet::new(), must_rebalance)
    }

    fn downgrade_to(
        mut self,
        leaving: &BTreeSet<String>,
        must_rebalance: bool,
    ) -> Decision<GroupCoordinator> {
        let staying = self.group.members.values().filter(|member| !leaving.contains(&member.id));
        let members: Vec<Arc<Member>> = staying.cloned().collect();
        let downgraded = members.iter().map(|member| self.downgraded(member));
        // Use the epoch from before this decision, so that members still at that epoch are told to
        // rejoin rather than fenced.
        let mut classic = ClassicGroup::downgraded(
            self.group.id.clone(),
            self.epoch_before.0,
            downgraded.collect(),
            self.wall_time,
        );
        for member in &members {
            let metadata = classic.metadata_of(&member.id);
            // Members keep their partitions until they rejoin, in case the group is upgraded again
            // in the meantime.
            let partitions = if must_rebalance {
                member.owned_by_topic()
            } else {
                Assignment::clone(&self.group.target_of(&member.id))
            };
            let topics = partitions.iter().map(|(topic, partitions)| (*topic, partitions.iter()));
            // A member with unreadable metadata gets an empty assignment.
            let assignment =
                embedded::write(topics, &metadata, self.metadata).unwrap_or_else(|_| Bytes::new());
            classic.assign(&member.id, assignment);
        }
        self.records.extend(self.group.tombstones());
        let mut draft = classic::Draft::new(self.config, self.now, self.wall_time, classic);
        self.causes.into_iter().for_each(|cause| draft.add_cause(cause));
        draft.add_cause(
            CauseKind::Downgraded.without_member("only members using the classic protocol remain"),
        );
        if must_rebalance {
            draft.prepare_rebalance();
        } else {
            draft.end_rebalance();
        }
        draft.write_group();
        let mut decision =
            Decision { records: self.records, touches: Vec::new(), answers: self.replies };
        decision.extend(draft.into_decision());
        decision
    }

    fn downgraded(&self, member: &Member) -> classic::Member {
        let classic = member.details.classic.as_ref();
        let protocols = classic.into_iter().flat_map(|classic| &classic.supported_protocols);
        let session_timeout_ms = classic.map_or(0, |classic| classic.session_timeout_ms);
        classic::Member {
            id: member.id.clone(),
            instance_id: member.instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            session_timeout_ms,
            protocols: protocols
                .map(|protocol| classic::Protocol {
                    name: protocol.name.clone(),
                    metadata: protocol.metadata.clone(),
                })
                .collect(),
            assignment: Bytes::new(),
            is_new: false,
            session_deadline: Some(self.deadline_after(session_timeout_ms)),
            awaiting_join: None,
            awaiting_sync: None,
        }
    }
}
