//! A group's soft state: member deadlines and scheduled work.

use imbl::OrdMap;
use ottla_time::MonotonicMillis;

use super::{GroupEpoch, Protocol};

/// Deadlines at which a member is removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Timers {
    /// The session deadline, which each heartbeat extends.
    pub(crate) session: Option<MonotonicMillis>,
    /// The deadline for revoking partitions or tasks, and the member epoch that it applies to.
    pub(crate) revocation: Option<(MonotonicMillis, GroupEpoch)>,
    /// The deadline for a classic member to rejoin, set from its rebalance timeout.
    pub(crate) join: Option<MonotonicMillis>,
    /// The deadline for a classic member to sync, set from its rebalance timeout.
    pub(crate) sync: Option<MonotonicMillis>,
}

impl Timers {
    fn first(&self) -> Option<MonotonicMillis> {
        let revocation = self.revocation.map(|(at, _)| at);
        [self.session, revocation, self.join, self.sync].into_iter().flatten().min()
    }
}

#[derive(Clone, Debug, Default)]
#[cfg_attr(test, derive(PartialEq))]
pub(crate) struct SoftState<P: Protocol> {
    timers: OrdMap<String, Timers>,
    /// Lower bound on all deadlines. It is recomputed when it expires, not when a deadline is
    /// extended.
    wake_at: Option<MonotonicMillis>,
    /// The metadata version and group epoch at which the topic hash was last checked.
    pub(super) metadata_checked: Option<(i64, GroupEpoch)>,
    /// When the group's deferred work is due. A consumer group then resolves its regular
    /// expressions, and a streams group ends its initial rebalance delay.
    pub(crate) scheduled_at: Option<MonotonicMillis>,
    /// Set if a member had not reached its target assignment when the group last changed.
    pub(super) is_rebalancing: bool,
    /// Soft state specific to this group type.
    pub(crate) details: P::Soft,
}

impl<P: Protocol> SoftState<P> {
    pub(crate) fn wake_at(&self) -> Option<MonotonicMillis> {
        self.wake_at
    }

    pub(crate) fn timers(&self, member_id: &str) -> Timers {
        self.timers.get(member_id).copied().unwrap_or_default()
    }

    /// Returns the members with an expired deadline.
    pub(crate) fn due(&self, now: MonotonicMillis) -> impl Iterator<Item = (&String, &Timers)> {
        self.timers.iter().filter(move |(_, timers)| timers.first().is_some_and(|at| at <= now))
    }

    pub(crate) fn set(&mut self, member_id: &str, change: impl FnOnce(&mut Timers)) {
        let mut timers = self.timers(member_id);
        change(&mut timers);
        self.wake_by(timers.first());
        self.timers.insert(member_id.to_owned(), timers);
    }

    pub(crate) fn forget(&mut self, member_id: &str) {
        self.timers.remove(member_id);
    }

    /// Schedules the group's deferred work, unless it is already scheduled.
    pub(crate) fn schedule(&mut self, at: MonotonicMillis) {
        let at = *self.scheduled_at.get_or_insert(at);
        self.wake_by(Some(at));
    }

    /// Returns true, and clears the schedule, if the deferred work is due.
    pub(crate) fn take_scheduled(&mut self, now: MonotonicMillis) -> bool {
        self.scheduled_at.take_if(|at| *at <= now).is_some()
    }

    /// Computes the group's next deadline.
    pub(crate) fn recompute_deadline(&mut self) {
        let timers = self.timers.values().filter_map(Timers::first);
        self.wake_at = timers.chain(self.scheduled_at).min();
    }

    fn wake_by(&mut self, deadline: Option<MonotonicMillis>) {
        self.wake_at = match (self.wake_at, deadline) {
            (Some(wake_at), Some(deadline)) => Some(wake_at.min(deadline)),
            (wake_at, deadline) => wake_at.or(deadline),
        };
    }
}
