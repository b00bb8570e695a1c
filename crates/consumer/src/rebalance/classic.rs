//! Rebalancing with the classic protocol.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_client_core::{Error, TopicPartition};
use ottla_wire::ErrorCode;

use crate::assignors::Assignor;
use crate::client::{AbortOnDrop, Consumer, Event};
use crate::commits::as_offsets;
use crate::group::{Heartbeats, JoinResult, RejoinReason, SubscribedJoin, is_removal};
use crate::positions::Lookup;

/// Difference between the owned partitions and a new assignment.
#[derive(Debug, PartialEq, Eq)]
struct AssignmentChange {
    revoked: Vec<TopicPartition>,
    added: Vec<TopicPartition>,
    /// Whether another rebalance is needed, either to give the revoked partitions to their new
    /// owners or because the assignment includes topics that are no longer subscribed.
    must_rejoin: bool,
}

impl AssignmentChange {
    fn between(
        owned: &[TopicPartition],
        assigned: Vec<TopicPartition>,
        is_subscribed: impl Fn(&TopicPartition) -> bool,
    ) -> Self {
        let (subscribed, unsubscribed): (BTreeSet<_>, BTreeSet<_>) =
            assigned.into_iter().partition(|partition| is_subscribed(partition));
        let revoked: Vec<_> =
            owned.iter().filter(|key| !subscribed.contains(key)).cloned().collect();
        let must_rejoin = !unsubscribed.is_empty() || !revoked.is_empty();
        let added = subscribed.into_iter().filter(|key| !owned.contains(key)).collect();
        Self { revoked, added, must_rejoin }
    }
}

impl Consumer {
    /// Joins the group if necessary.
    pub(super) fn step_classic(&mut self) -> Result<(), Error> {
        let (Some(subscribed), Some(membership)) = (&mut self.subscribed, &self.membership) else {
            return Ok(());
        };
        if subscribed.joining.is_some() {
            return Ok(());
        }
        match membership.rejoin_reason() {
            None => {}
            Some(RejoinReason::Rebalance) => subscribed.must_join = true,
            Some(reason) => {
                subscribed.must_join = true;
                self.lose_partitions();
                if reason == RejoinReason::Fenced {
                    let error = Error::from(ErrorCode::FencedInstanceId);
                    self.fatal = Some(error.clone());
                    return Err(error);
                }
            }
        }
        self.begin_join();
        Ok(())
    }

    pub(super) fn lose_partitions(&mut self) {
        let assigned = self.positions.assigned();
        let Some(subscribed) = &mut self.subscribed else { return };
        subscribed.heartbeats = None;
        subscribed.pending_offsets.clear();
        subscribed.generation = -1;
        if !assigned.is_empty() {
            tracing::warn!(partitions = ?assigned, "member removed from the group, partitions lost");
            subscribed.listener.lost(&assigned);
            self.positions.remove(&assigned);
        }
    }

    fn begin_join(&mut self) {
        let (Some(subscribed), Some(membership)) = (&mut self.subscribed, &self.membership) else {
            return;
        };
        let Some(topics) = subscribed.topics.clone().filter(|_| subscribed.must_join) else {
            return;
        };
        subscribed.must_join = false;
        let mut offsets = std::mem::take(&mut subscribed.pending_offsets);
        if self.config.auto_commit.is_some() {
            offsets.extend(as_offsets(self.positions.consumed()));
        }
        let assigned = self.positions.assigned();
        let is_cooperative = match &self.assignor {
            Some(assignor) => assignor.is_cooperative(),
            None => is_cooperative(&self.config.assignors),
        };
        let keeps = |key: &TopicPartition| is_cooperative && subscribed.is_subscribed(key);
        let (owned, revoked): (Vec<_>, Vec<_>) = assigned.iter().cloned().partition(keeps);
        if !revoked.is_empty() {
            offsets.extend(
                self.positions.identify(subscribed.listener.revoked_with_topic_ids(&revoked)),
            );
            self.positions.remove(&revoked);
        }
        if !assigned.is_empty() {
            subscribed.previous = assigned;
        }
        let previous = subscribed.previous.clone();
        let generation = subscribed.generation;
        self.joins += 1;
        let number = self.joins;
        let mut joining = SubscribedJoin {
            cluster: self.cluster.clone(),
            config: self.config.clone(),
            assignor: self.assignor.clone(),
            membership: Arc::clone(membership),
            topics,
            owned,
            previous,
            generation,
            commit: None,
            heartbeats: subscribed.heartbeats.take(),
        };
        joining.commit = self.submit(offsets);
        let event_sender = self.event_sender.clone();
        let task = AbortOnDrop::new(async move {
            let result = joining.join().await;
            // Sending fails only after the consumer was dropped.
            let _ = event_sender.send(Event::Joined(number, result)).await;
        });
        if let Some(subscribed) = &mut self.subscribed {
            subscribed.joining = Some((number, task));
        }
    }

    /// Applies the result of join attempt `number`.
    pub(crate) fn complete_join(
        &mut self,
        number: u64,
        result: Result<JoinResult, Error>,
    ) -> Result<(), Error> {
        let (Some(subscribed), Some(membership)) = (&mut self.subscribed, &self.membership) else {
            return Ok(());
        };
        if subscribed.joining.as_ref().is_none_or(|(known, _)| *known != number) {
            return Ok(());
        }
        subscribed.joining = None;
        let joined = match result {
            Ok(joined) => joined,
            Err(error) => {
                subscribed.must_join = true;
                if !is_removal(&error) {
                    return Err(error);
                }
                // Other members may have owned the partitions in the meantime.
                self.lose_partitions();
                return Ok(());
            }
        };
        tracing::info!(
            generation = joined.metadata.generation,
            member = %joined.metadata.member_id,
            partitions = ?joined.assigned.partitions,
            "joined the group"
        );
        let owned = self.positions.assigned();
        let assigned = joined.assigned.partitions.clone();
        let change =
            AssignmentChange::between(&owned, assigned, |key| subscribed.is_subscribed(key));
        subscribed.generation = joined.metadata.generation;
        subscribed.assigned_topics = joined.assigned_topics;
        subscribed.must_join |= change.must_rejoin || joined.has_unassigned;
        let heartbeats = Heartbeats {
            cluster: self.cluster.clone(),
            membership: Arc::clone(membership),
            timing: self.config.group_timing(),
            poll_interval_max: Some(self.config.poll_interval_max),
        };
        let events = self.event_sender.clone();
        subscribed.heartbeats = Some(AbortOnDrop::new(heartbeats.run(move || {
            // Wake a waiting poll. If the queue is full, the events already in it will do so.
            let _ = events.try_send(Event::GroupChanged);
        })));
        if let Some(assignor) = &self.assignor {
            assignor.on_assignment(&joined.assigned, &joined.metadata);
        }
        if !change.revoked.is_empty() {
            let consumed = self.positions.consumed().into_iter();
            let gone = consumed.filter(|(key, _)| change.revoked.contains(key)).collect();
            if self.config.auto_commit.is_some() {
                subscribed.pending_offsets.extend(as_offsets(gone));
            }
            let offsets = subscribed.listener.revoked_with_topic_ids(&change.revoked);
            subscribed.pending_offsets.extend(self.positions.identify(offsets));
            self.positions.remove(&change.revoked);
        }
        self.positions.add(&change.added, Lookup::Committed);
        for (key, offset) in subscribed.listener.assigned(&change.added) {
            self.positions.seek_to_offset(&key, offset);
        }
        // Topics may have changed while the leader computed the assignment.
        let image = self.cluster.metadata();
        self.topics_changed(&image);
        Ok(())
    }
}

/// Members keep their partitions during a rebalance only if all configured assignors are cooperative.
fn is_cooperative(assignors: &[Assignor]) -> bool {
    assignors.iter().all(|assignor| assignor.is_cooperative())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(text: &str) -> Vec<TopicPartition> {
        let key = |entry: &str| {
            let (topic, partition) = entry.split_once('-').expect("topic-partition");
            TopicPartition::new(topic, partition.parse().expect("a number"))
        };
        text.split_whitespace().map(key).collect()
    }

    #[test]
    fn assignments_revoke_and_add_partitions() {
        // owned, assigned, revoked, added, must rejoin
        let cases = [
            ("", "a-0 a-1", "", "a-0 a-1", false),
            ("a-0 a-1", "a-0 a-1", "", "", false),
            ("a-0 a-1", "a-1 a-2", "a-0", "a-2", true),
            ("a-0", "", "a-0", "", true),
            ("", "a-0 z-0", "", "a-0", true),
            ("", "", "", "", false),
        ];
        for (owned, assigned, revoked, added, must_rejoin) in cases {
            let is_subscribed = |key: &TopicPartition| &*key.topic == "a";
            let found = AssignmentChange::between(&keys(owned), keys(assigned), is_subscribed);
            let expected =
                AssignmentChange { revoked: keys(revoked), added: keys(added), must_rejoin };
            assert_eq!(found, expected, "{owned} -> {assigned}");
        }
    }

    #[test]
    fn one_eager_assignor_makes_the_group_eager() {
        assert!(is_cooperative(&[Assignor::CooperativeSticky]));
        assert!(!is_cooperative(&[Assignor::Range, Assignor::CooperativeSticky]));
    }
}
