//! A working copy of a group for one decision. Each record is applied to the copy as soon as it is
//! written.

use std::cell::OnceCell;

use ottla_state_machine::{Answer, Decision, Millis};
use ottla_time::MonotonicMillis;
use ottla_wire::group_explanation::Cause;

use super::{GroupEpoch, Member, MemberDetails, ModernGroup, Protocol};
use crate::config::Config;
use crate::coordinator::{GroupCoordinator, SoftStateUpdate};
use crate::group::{CauseKind, Metadata, RebalanceEvent};
use crate::record::{GroupRecord, Record, TargetMetadata};
use crate::request::Response;

pub(crate) struct Draft<'a, P: Protocol> {
    pub(crate) config: &'a Config,
    pub(crate) metadata: &'a Metadata,
    /// Monotonic time, used for deadlines.
    pub(crate) now: MonotonicMillis,
    /// Wall-clock time, used in records.
    pub(crate) wall_time: Millis,
    pub(crate) group: ModernGroup<P>,
    pub(crate) records: Vec<Record>,
    pub(crate) replies: Vec<Answer<Response>>,
    /// Causes of a group epoch bump, in this decision or a later one.
    pub(crate) causes: Vec<Cause>,
    /// Group epoch before this decision.
    pub(crate) epoch_before: GroupEpoch,
    /// Resolved on first use, because many decisions do not need the settings.
    settings: OnceCell<P::Settings>,
    /// Number of records when the group's state was last computed.
    state_computed_at: usize,
}

impl<'a, P: Protocol> Draft<'a, P> {
    pub(crate) fn new(
        coordinator: &'a GroupCoordinator,
        now: MonotonicMillis,
        group: ModernGroup<P>,
    ) -> Self {
        Self {
            config: coordinator.config(),
            metadata: coordinator.metadata(),
            now,
            wall_time: coordinator.wall_time(now),
            epoch_before: group.epoch,
            group,
            records: Vec::new(),
            replies: Vec::new(),
            causes: Vec::new(),
            settings: OnceCell::new(),
            state_computed_at: 0,
        }
    }

    pub(crate) fn settings(&self) -> &P::Settings {
        self.settings.get_or_init(|| P::settings(self.metadata, &self.group.id, self.config))
    }

    /// Returns true if this decision has bumped the group epoch.
    pub(crate) fn has_new_epoch(&self) -> bool {
        self.group.epoch > self.epoch_before
    }

    /// Records a rebalance cause attributed to a member.
    pub(crate) fn add_member_cause(
        &mut self,
        kind: CauseKind,
        member: &Member<P::Details>,
        reason: &str,
    ) {
        self.causes.push(kind.with_member(
            &member.id,
            &member.client_id,
            &member.client_host,
            reason,
        ));
    }

    /// Records a rebalance cause that is not attributed to a member.
    pub(crate) fn add_cause(&mut self, kind: CauseKind, reason: &str) {
        self.causes.push(kind.without_member(reason));
    }

    /// Returns the events for the rebalance history. A rebalance lasts from a group epoch bump
    /// until every member has reached its target assignment.
    fn take_events(&mut self) -> Vec<RebalanceEvent> {
        let causes = std::mem::take(&mut self.causes);
        let mut events = Vec::new();
        if self.has_new_epoch() {
            events.push(RebalanceEvent::Started { at: self.now, causes });
        } else {
            events.extend(causes.into_iter().map(RebalanceEvent::Caused));
        }
        if !self.records.is_empty() && !self.is_rebalancing() {
            let generation = self.group.epoch.0;
            let members = self.group.members.len();
            events.push(RebalanceEvent::Ended { at: self.now, generation, members });
        }
        events
    }

    /// Returns true while any member has not reached its target assignment. After a reload, returns
    /// false until the next change.
    pub(crate) fn is_rebalancing(&mut self) -> bool {
        // Computing the state scans every member, so do it only when new records may have changed
        // it.
        if self.records.len() > self.state_computed_at {
            self.state_computed_at = self.records.len();
            self.group.soft.is_rebalancing = P::is_rebalancing(&self.group);
        }
        self.group.soft.is_rebalancing
    }

    /// Converts the draft into a decision with its records, responses and soft state.
    pub(crate) fn into_decision(mut self) -> Decision<GroupCoordinator> {
        let events = if P::HAS_HISTORY { self.take_events() } else { Vec::new() };
        let rebalance = SoftStateUpdate::rebalance(&self.group.id, events);
        let soft = P::soft_state_update(self.group.id, self.group.soft);
        let updates = std::iter::once(soft).chain(rebalance).collect();
        Decision { records: self.records, touches: updates, answers: self.replies }
    }

    pub(crate) fn write(&mut self, record: P::Record) {
        self.group.apply(&record);
        self.records.push(record.into());
    }

    pub(crate) fn write_member(&mut self, member: &Member<P::Details>) {
        let value = P::Details::metadata_record(member);
        self.write(P::Record::member(&self.group.id, &member.id, Some(value)));
    }

    pub(crate) fn write_current(&mut self, member: &Member<P::Details>) {
        let value = P::Details::assignment_record(member);
        self.write(P::Record::current_member(&self.group.id, &member.id, Some(value)));
    }

    pub(crate) fn write_target(&mut self, member_id: &str, target: &P::Target) {
        let value = P::target_record(target);
        self.write(P::Record::target_member(&self.group.id, member_id, Some(value)));
    }

    /// Sets the assignment epoch to the current group epoch.
    pub(crate) fn write_target_epoch(&mut self, timestamp: Millis) {
        let value = TargetMetadata { epoch: self.group.epoch.0, timestamp, empty_since: None };
        self.write(P::Record::target_metadata(&self.group.id, Some(value)));
    }

    /// Deletes a member's records. Kafka can load these tombstones only in this order, which
    /// releases the assignment first.
    pub(super) fn delete_member(&mut self, member_id: &str) {
        self.write(P::Record::current_member(&self.group.id, member_id, None));
        self.write(P::Record::target_member(&self.group.id, member_id, None));
        self.write(P::Record::member(&self.group.id, member_id, None));
    }
}
