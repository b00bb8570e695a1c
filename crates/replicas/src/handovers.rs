//! Shortens followers' fetch waits after this broker becomes a leader or deletes records.
//!
//! Nothing commits until the in-sync followers have fetched from a new leader, but their fetchers
//! may be blocked in a long poll here for other partitions. Those fetches are completed
//! immediately, so that the next request includes the new partitions. The same mechanism speeds up
//! DeleteRecords, which must reach all replicas before it completes.

use std::time::Duration;

use ottla_time::MonotonicTime;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Time within which every follower is expected to learn of a change.
const SETTLING_PERIOD: Duration = Duration::from_secs(1);

/// Maximum wait for a follower fetch during that period.
const SETTLING_WAIT: Duration = Duration::from_millis(20);

#[derive(Debug, Default)]
pub(crate) struct Handovers {
    /// The monotonic time at which the settling period ends.
    settled_at: Mutex<MonotonicTime>,
    began: Notify,
}

impl Handovers {
    /// Starts a settling period because this broker became the leader of a replicated partition or
    /// deleted records from it.
    pub fn begin_settling(&self, now: MonotonicTime) {
        *self.settled_at.lock() = now + SETTLING_PERIOD;
    }

    /// Completes pending follower fetches during a settling period.
    pub fn announce(&self, now: MonotonicTime) {
        if self.is_settling(now) {
            self.began.notify_waiters();
        }
    }

    /// Waits for the next announcement.
    pub async fn announced(&self) {
        self.began.notified().await;
    }

    /// Returns the limit on a follower's fetch wait, or `None` if the requested wait applies.
    pub fn wait_max(&self, now: MonotonicTime) -> Option<Duration> {
        self.is_settling(now).then_some(SETTLING_WAIT)
    }

    fn is_settling(&self, now: MonotonicTime) -> bool {
        now < *self.settled_at.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fetch_wait_is_capped_after_a_handover() {
        let handovers = Handovers::default();
        let at = MonotonicTime(Duration::from_secs(5));
        assert_eq!(handovers.wait_max(at), None);
        handovers.begin_settling(at);
        assert_eq!(handovers.wait_max(at), Some(SETTLING_WAIT));
        assert_eq!(handovers.wait_max(at + SETTLING_PERIOD), None);
    }
}
