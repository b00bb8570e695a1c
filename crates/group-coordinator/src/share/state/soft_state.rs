//! The soft state of a share group: member sessions and partition initialization attempts.

use imbl::OrdMap;
use ottla_time::MonotonicMillis;
use ottla_wire::Uuid;

#[derive(Clone, Debug, Default)]
#[cfg_attr(test, derive(PartialEq))]
pub(crate) struct SoftState {
    /// The session deadline of each member.
    sessions: OrdMap<String, MonotonicMillis>,
    /// Lower bound on all deadlines. It is recomputed when it expires, not when a deadline is
    /// extended.
    wake_at: Option<MonotonicMillis>,
    /// The metadata version and group epoch at which the topic hash was last checked.
    pub(in crate::share) compared: Option<(i64, i32)>,
    /// Time of the last initialization attempt for each topic.
    pub(in crate::share) attempts: OrdMap<Uuid, MonotonicMillis>,
}

impl SoftState {
    pub(in crate::share) fn wake_at(&self) -> Option<MonotonicMillis> {
        self.wake_at
    }

    /// Returns the members whose sessions have expired.
    pub(in crate::share) fn expired(&self, now: MonotonicMillis) -> impl Iterator<Item = &String> {
        self.sessions.iter().filter(move |(_, end)| **end <= now).map(|(member_id, _)| member_id)
    }

    pub(in crate::share) fn renew(&mut self, member_id: &str, end: MonotonicMillis) {
        self.wake_at = Some(self.wake_at.map_or(end, |wake_at| wake_at.min(end)));
        self.sessions.insert(member_id.to_owned(), end);
    }

    pub(in crate::share) fn forget(&mut self, member_id: &str) {
        self.sessions.remove(member_id);
    }

    /// Computes the group's next deadline.
    pub(in crate::share) fn find_wake(&mut self) {
        self.wake_at = self.sessions.values().min().copied();
    }
}
