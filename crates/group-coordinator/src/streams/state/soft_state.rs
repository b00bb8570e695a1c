//! The soft state of a streams group: deadlines, the configured topology, and member reports that
//! are not persisted.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;
use ottla_time::MonotonicMillis;

use crate::streams::tasks::TaskId;
use crate::streams::topology::Configured;

/// Deadlines at which a member is removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::streams) struct Timers {
    /// The session deadline, which each heartbeat extends.
    pub(in crate::streams) session: Option<MonotonicMillis>,
    /// The deadline for revoking tasks, and the member epoch that it applies to.
    pub(in crate::streams) revocation: Option<(MonotonicMillis, i32)>,
}

impl Timers {
    fn first(&self) -> Option<MonotonicMillis> {
        let revocation = self.revocation.map(|(at, _)| at);
        [self.session, revocation].into_iter().flatten().min()
    }
}

/// The offsets of a member's local state and the end offsets of its changelogs.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::streams) struct TaskOffsets {
    pub(in crate::streams) offsets: BTreeMap<TaskId, i64>,
    pub(in crate::streams) end_offsets: BTreeMap<TaskId, i64>,
}

#[derive(Clone, Debug, Default)]
#[cfg_attr(test, derive(PartialEq))]
pub(crate) struct SoftState {
    timers: OrdMap<String, Timers>,
    /// Lower bound on all deadlines. It is recomputed when it expires, not when a deadline is
    /// extended.
    wake_at: Option<MonotonicMillis>,
    /// When the initial rebalance delay ends for a group that was empty.
    pub(in crate::streams) first_assignment_at: Option<MonotonicMillis>,
    /// The metadata version that the topology was last checked against.
    pub(in crate::streams) compared: Option<i64>,
    pub(in crate::streams) configured: Option<Arc<Configured>>,
    /// When internal topics were first found to be missing.
    pub(in crate::streams) missing_since: Option<MonotonicMillis>,
    pub(in crate::streams) task_offsets: OrdMap<String, Arc<TaskOffsets>>,
    /// Member that has asked all others to shut down.
    pub(in crate::streams) shutdown_by: Option<String>,
    /// Incremented whenever the mapping of endpoints to partitions changes.
    pub(in crate::streams) endpoint_epoch: i32,
}

impl SoftState {
    pub(in crate::streams) fn wake_at(&self) -> Option<MonotonicMillis> {
        self.wake_at
    }

    pub(in crate::streams) fn timers(&self, member_id: &str) -> Timers {
        self.timers.get(member_id).copied().unwrap_or_default()
    }

    /// Returns the members with an expired deadline.
    pub(in crate::streams) fn due(
        &self,
        now: MonotonicMillis,
    ) -> impl Iterator<Item = (&String, &Timers)> {
        self.timers.iter().filter(move |(_, timers)| timers.first().is_some_and(|at| at <= now))
    }

    pub(in crate::streams) fn set(&mut self, member_id: &str, change: impl FnOnce(&mut Timers)) {
        let mut timers = self.timers(member_id);
        change(&mut timers);
        self.wake_by(timers.first());
        self.timers.insert(member_id.to_owned(), timers);
    }

    pub(in crate::streams) fn forget(&mut self, member_id: &str) {
        self.timers.remove(member_id);
        self.task_offsets.remove(member_id);
    }

    /// Delays the first assignment, unless a delay is already running.
    pub(in crate::streams) fn delay_first_assignment(&mut self, until: MonotonicMillis) {
        let at = *self.first_assignment_at.get_or_insert(until);
        self.wake_by(Some(at));
    }

    /// Computes the group's next deadline.
    pub(in crate::streams) fn find_wake(&mut self) {
        let timers = self.timers.values().filter_map(Timers::first);
        self.wake_at = timers.chain(self.first_assignment_at).min();
    }

    fn wake_by(&mut self, deadline: Option<MonotonicMillis>) {
        self.wake_at = match (self.wake_at, deadline) {
            (Some(wake_at), Some(deadline)) => Some(wake_at.min(deadline)),
            (wake_at, deadline) => wake_at.or(deadline),
        };
    }
}
