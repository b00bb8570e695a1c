//! A partition's part in detecting a stalled directory, and how requests avoid waiting for
//! one. `replica_manager/directories/stalls` defines a stall.

use std::sync::atomic::Ordering;

use super::Partition;
use crate::waiters::{Waiter, WakeCondition};

impl Partition {
    /// Returns true if the replica is out of service because its disk does not respond. It then
    /// neither serves requests nor follows its leader.
    #[must_use]
    pub fn is_stalled(&self) -> bool {
        self.is_stalled.load(Ordering::Acquire)
    }

    /// Takes the replica out of service, or returns it. Returns true if this is a change.
    pub(crate) fn set_stalled(&self, is_stalled: bool) -> bool {
        let has_changed = self.is_stalled.swap(is_stalled, Ordering::AcqRel) != is_stalled;
        if has_changed {
            self.waiters.changed();
        }
        has_changed
    }

    /// Returns the offset from which writes wait for the lock or for a sync, if any do.
    pub(crate) fn blocked_write(&self) -> Option<i64> {
        let Some(state) = self.state.lock_unless_stuck() else {
            let summary = self.summary();
            let log_end = summary.offsets.ok()?.log_end;
            return summary.durable_end.filter(|end| *end < log_end || self.state.has_writer());
        };
        let log = state.log().ok().filter(|log| !log.is_disk_full())?;
        if log.durable_end() < log.log_end_offset() {
            return Some(log.durable_end());
        }
        let unflushed = log.log_end_offset() - log.recovery_point();
        let is_leader = state.leadership.is_leader(self.identity.broker_id);
        (is_leader && unflushed >= log.config().flush_messages).then(|| log.recovery_point())
    }

    /// Returns true if an append would block its thread, or overtake a deferred metadata update.
    #[must_use]
    pub fn delays_appends(&self) -> bool {
        (self.state.is_known_stuck() || self.is_outdated()) && !self.is_replaced()
    }

    /// Returns true if clients belong on another broker, whatever role the locked state still has.
    #[must_use]
    pub fn is_replaced(&self) -> bool {
        self.is_stalled()
            || self.unapplied_leader().is_some_and(|(leader, _)| leader != self.identity.broker_id)
    }

    /// Waits while [`Partition::delays_appends`] is true, without occupying a thread.
    pub async fn ready_for_append(&self) {
        loop {
            let waiter = Waiter::for_commit();
            let _registration = self.waiters.register(&waiter, WakeCondition::Committed(i64::MAX));
            if !self.delays_appends() {
                return;
            }
            self.state.announce_writer();
            waiter.woken().await;
        }
    }
}
