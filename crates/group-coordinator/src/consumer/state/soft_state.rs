//! The soft state of a consumer group: member deadlines and scheduled work.

use imbl::OrdMap;
use ottla_time::MonotonicMillis;

use crate::request::VisibleTopics;

/// Deadlines at which a member is removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::consumer) struct Timers {
    /// The session deadline, which each heartbeat extends.
    pub(in crate::consumer) session: Option<MonotonicMillis>,
    /// The deadline for revoking partitions, and the member epoch that it applies to.
    pub(in crate::consumer) revocation: Option<(MonotonicMillis, i32)>,
    /// The deadline for a classic member to rejoin, set from its rebalance timeout.
    pub(in crate::consumer) join: Option<MonotonicMillis>,
    /// The deadline for a classic member to sync, set from its rebalance timeout.
    pub(in crate::consumer) sync: Option<MonotonicMillis>,
}

impl Timers {
    pub(in crate::consumer) fn first(&self) -> Option<MonotonicMillis> {
        let revocation = self.revocation.map(|(at, _)| at);
        [self.session, revocation, self.join, self.sync].into_iter().flatten().min()
    }
}

#[derive(Clone, Debug, Default)]
#[cfg_attr(test, derive(PartialEq))]
pub(crate) struct SoftState {
    timers: OrdMap<String, Timers>,
    /// Lower bound on all deadlines. It is recomputed when it expires, not when a deadline is
    /// extended.
    wake_at: Option<MonotonicMillis>,
    /// The metadata version and group epoch at which the topic hash was last checked.
    pub(in crate::consumer) compared: Option<(i64, i32)>,
    /// When to resolve regular expressions against the cluster's topics.
    pub(in crate::consumer) resolve_at: Option<MonotonicMillis>,
    /// The topics that the sender of the last heartbeat is authorized to describe. Regular
    /// expressions match only these topics.
    pub(in crate::consumer) visible_topics: VisibleTopics,
    /// Set if a member had not reached its target assignment when the group last changed.
    pub(in crate::consumer) is_rebalancing: bool,
}

impl SoftState {
    pub(in crate::consumer) fn wake_at(&self) -> Option<MonotonicMillis> {
        self.wake_at
    }

    pub(in crate::consumer) fn timers(&self, member_id: &str) -> Timers {
        self.timers.get(member_id).copied().unwrap_or_default()
    }

    /// Returns the members with an expired deadline.
    pub(in crate::consumer) fn due(
        &self,
        now: MonotonicMillis,
    ) -> impl Iterator<Item = (&String, &Timers)> {
        self.timers.iter().filter(move |(_, timers)| timers.first().is_some_and(|at| at <= now))
    }

    pub(in crate::consumer) fn set(&mut self, member_id: &str, change: impl FnOnce(&mut Timers)) {
        let mut timers = self.timers(member_id);
        change(&mut timers);
        self.wake_by(timers.first());
        self.timers.insert(member_id.to_owned(), timers);
    }

    pub(in crate::consumer) fn forget(&mut self, member_id: &str) {
        self.timers.remove(member_id);
    }

    pub(in crate::consumer) fn resolve_by(&mut self, at: MonotonicMillis) {
        self.resolve_at = Some(at);
        self.wake_by(Some(at));
    }

    /// Computes the group's next deadline.
    pub(in crate::consumer) fn find_wake(&mut self) {
        let timers = self.timers.values().filter_map(Timers::first);
        self.wake_at = timers.chain(self.resolve_at).min();
    }

    fn wake_by(&mut self, deadline: Option<MonotonicMillis>) {
        self.wake_at = match (self.wake_at, deadline) {
            (Some(wake_at), Some(deadline)) => Some(wake_at.min(deadline)),
            (wake_at, deadline) => wake_at.or(deadline),
        };
    }
}
