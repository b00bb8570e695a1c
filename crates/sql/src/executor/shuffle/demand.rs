//! Decides whether a source task's heartbeats are awaited, so that an idle query writes nothing.
//!
//! An operator only ever waits until its inputs are complete as of some sender's
//! [`known_at`](crate::executor::progress::Progress::known_at). A sender announces each new value in a
//! heartbeat, and every task of the main stage receives all heartbeats. Any such task therefore knows
//! the latest time that is awaited anywhere, and tells the source tasks in its process. These repeat
//! their heartbeats until they are complete as of that time.
//!
//! A receiver does not store heartbeats, so it sends a request to all receivers when it starts.
//! If a process has no receiver that is up to date, its source tasks never stop their heartbeats.

use std::sync::atomic::{AtomicI64, Ordering};

/// Heartbeats continue for this long after the awaited time, so a busy query never has to wait for
/// the news that they are needed.
const LINGER_MS: i64 = 1000;
/// A receiver that has not been up to date for this long may have missed an announcement.
const RECEIVER_TIMEOUT_MS: i64 = 3000;
/// A query counts as active for this long after it has read a record.
const ACTIVITY_MS: i64 = 10_000;

/// The wall-clock times that a query's tasks in one process share.
pub(in crate::executor) struct Demand {
    awaited_at: AtomicI64,
    /// When a receiver last had no backlog.
    observed_at: AtomicI64,
    /// When a source task last had a backlog.
    backlog_at: AtomicI64,
}

impl Default for Demand {
    fn default() -> Self {
        let never = || AtomicI64::new(i64::MIN);
        Self { awaited_at: never(), observed_at: never(), backlog_at: never() }
    }
}

impl Demand {
    /// Asks all source tasks to report that they are complete as of this time.
    pub fn raise(&self, time: i64) {
        self.awaited_at.fetch_max(time, Ordering::Relaxed);
    }

    /// Notes that a receiver has passed on everything that it was sent.
    pub fn set_observed(&self, now: i64) {
        self.observed_at.store(now, Ordering::Relaxed);
    }

    /// Notes that a source task has many records left to read.
    pub fn set_backlog(&self, now: i64) {
        self.backlog_at.store(now, Ordering::Relaxed);
    }

    /// Returns how long ago a source task last had a backlog.
    pub fn ms_since_backlog(&self, now: i64) -> u64 {
        now.abs_diff(self.backlog_at.load(Ordering::Relaxed))
    }

    /// Returns true if a receiver may be waiting for more than this completeness.
    pub fn exceeds(&self, complete_at: i64, now: i64) -> bool {
        complete_at < self.awaited_at.load(Ordering::Relaxed).saturating_add(LINGER_MS)
            || !self.is_observed(now)
    }

    /// Returns true if any source task may have read a record recently.
    pub fn is_active(&self, now: i64) -> bool {
        self.exceeds(now - ACTIVITY_MS, now)
    }

    fn is_observed(&self, now: i64) -> bool {
        now.abs_diff(self.observed_at.load(Ordering::Relaxed)) < RECEIVER_TIMEOUT_MS.unsigned_abs()
    }
}
