//! Rebalancing with the consumer protocol (KIP-848), in which the coordinator computes a target
//! assignment and the member reconciles with it.
//!
//! The member first stops reading the revoked partitions and commits their offsets. Only after that
//! commit has finished does it acknowledge the assignment and start reading the added partitions.
//! The coordinator does not reassign a partition before the acknowledgement, so the next owner sees
//! the commit. Reconciliation runs inside the caller's polls, while heartbeats run in a separate
//! task.

use std::sync::Arc;

use ottla_client_core::Error;
use ottla_wire::Uuid;

use crate::client::{AbortOnDrop, Consumer, Event};
use crate::commits::{Offsets, as_offsets};
use crate::group::consumer_protocol::{
    HeartbeatTask, MemberHandle, MembershipEnd, OwnedPartitions, Reconciliation,
};
use crate::positions::Lookup;

/// Brings the owned partitions in line with the coordinator's target assignment.
pub(crate) struct Reconciler {
    member: Arc<MemberHandle>,
    _heartbeats: AbortOnDrop,
    owned: OwnedPartitions,
    /// Whether the listener has been notified of the first assignment.
    is_assigned: bool,
    /// Assigned topics whose names are not in the metadata yet.
    unresolved: Vec<Uuid>,
    /// The number and result of the reconciliation that is waiting for its revoked partitions'
    /// offsets to be committed.
    reconciling: Option<(u64, Reconciliation, AbortOnDrop)>,
}

impl Consumer {
    /// Joins the group, and reconciles the assignment.
    pub(super) fn step_consumer_protocol(&mut self) -> Result<(), Error> {
        let Some(subscribed) = &mut self.subscribed else { return Ok(()) };
        let reconciler = subscribed.reconciler.as_ref();
        if let Some(ended) = reconciler.and_then(|reconciler| reconciler.member.ended()) {
            subscribed.reconciler = None;
            if let Some(membership) = &self.membership {
                membership.mark_left();
            }
            self.lose_partitions();
            if let MembershipEnd::Rejected(error) = ended {
                self.fatal = Some(error.clone());
                return Err(error);
            }
        }
        self.update_subscription();
        self.begin_reconciling();
        Ok(())
    }

    /// Passes the subscription to the heartbeat task, starting the task on the first call.
    fn update_subscription(&mut self) {
        let (Some(subscribed), Some(membership)) = (&mut self.subscribed, &self.membership) else {
            return;
        };
        let Some(topics) = subscribed.topic_selection() else { return };
        if let Some(reconciler) = &subscribed.reconciler {
            reconciler.member.subscribe(topics);
            return;
        }
        let member = Arc::new(MemberHandle::new(topics));
        let heartbeats = HeartbeatTask {
            cluster: self.cluster.clone(),
            config: self.config.clone(),
            membership: Arc::clone(membership),
            member: Arc::clone(&member),
            events: self.event_sender.clone(),
        };
        subscribed.reconciler = Some(Reconciler {
            member,
            _heartbeats: AbortOnDrop::new(heartbeats.run()),
            owned: OwnedPartitions::default(),
            is_assigned: false,
            unresolved: Vec::new(),
            reconciling: None,
        });
    }

    /// Revokes partitions that are not in the target assignment, and commits their offsets.
    fn begin_reconciling(&mut self) {
        let Some(subscribed) = &mut self.subscribed else { return };
        let Some(reconciler) =
            subscribed.reconciler.as_mut().filter(|reconciler| reconciler.reconciling.is_none())
        else {
            return;
        };
        let Some(target) = reconciler.member.target() else {
            reconciler.unresolved.clear();
            return;
        };
        let image = self.cluster.metadata();
        let change = reconciler.owned.reconcile_with(&target, |id| {
            let topic = image.topics.values().find(|topic| topic.topic_id == *id);
            topic.map(|topic| Arc::clone(&topic.name))
        });
        reconciler.unresolved.clone_from(&change.unresolved);
        if change.revoked.is_empty() && change.added.is_empty() && !change.unresolved.is_empty() {
            return;
        }
        let mut offsets = Offsets::new();
        if !change.revoked.is_empty() {
            if self.config.auto_commit.is_some() {
                offsets.extend(as_offsets(self.positions.consumed()));
            }
            let revoked = subscribed.listener.revoked_with_topic_ids(&change.revoked);
            offsets.extend(self.positions.identify(revoked));
            self.positions.remove(&change.revoked);
        }
        let Some(commit) = self.submit(offsets) else {
            self.finish_reconciling(change);
            return;
        };
        self.joins += 1;
        let number = self.joins;
        let event_sender = self.event_sender.clone();
        let task = AbortOnDrop::new(async move {
            // A failed commit is logged, and does not delay the revocation.
            let _ = commit.await;
            // Sending fails only after the consumer was dropped.
            let _ = event_sender.send(Event::Reconciled(number)).await;
        });
        if let Some(reconciler) = self.subscribed.as_mut().and_then(|own| own.reconciler.as_mut()) {
            reconciler.reconciling = Some((number, change, task));
        }
    }

    /// Continues the reconciliation with this number after its offset commit.
    pub(crate) fn continue_reconciliation(&mut self, number: u64) {
        let reconciler = self.subscribed.as_mut().and_then(|own| own.reconciler.as_mut());
        let reconciling = reconciler.map(|reconciler| &mut reconciler.reconciling);
        let waits = |waiting: &mut (u64, Reconciliation, AbortOnDrop)| waiting.0 == number;
        if let Some((_, change, _)) = reconciling.and_then(|waiting| waiting.take_if(waits)) {
            self.finish_reconciling(change);
        }
    }

    /// Starts reading the added partitions and acknowledges the assignment.
    fn finish_reconciling(&mut self, change: Reconciliation) {
        let Some(subscribed) = &mut self.subscribed else { return };
        let Some(reconciler) = &mut subscribed.reconciler else { return };
        tracing::info!(revoked = ?change.revoked, added = ?change.added, "assignment reconciled");
        self.positions.add(&change.added, Lookup::Committed);
        // As in the Java client, notify the listener of the first assignment even if it is empty.
        let is_first = !std::mem::replace(&mut reconciler.is_assigned, true);
        if is_first || !change.added.is_empty() || !change.revoked.is_empty() {
            for (key, offset) in subscribed.listener.assigned(&change.added) {
                self.positions.seek_to_offset(&key, offset);
            }
        }
        reconciler.owned = change.owned;
        reconciler.member.set_owned(reconciler.owned.partitions());
    }

    /// Returns the assigned topics whose names are not in the metadata yet.
    pub(crate) fn unresolved_topics(&self) -> Vec<Uuid> {
        let reconciler = self.subscribed.as_ref().and_then(|own| own.reconciler.as_ref());
        reconciler.map(|reconciler| reconciler.unresolved.clone()).unwrap_or_default()
    }
}
