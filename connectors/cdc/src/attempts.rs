//! Retry backoff between a reader's connection attempts, and the reader's wall clock.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ottla_connect_api::ConnectError;
use ottla_time::ExponentialBackoff;
use tokio::time::{Instant, sleep};

use crate::config::CdcConfig;

/// Initial retry backoff, which doubles after each failure.
const RETRY_BACKOFF_MIN: Duration = Duration::from_millis(500);

/// Number of consecutive snapshots that may fail with the same error before the task fails.
const SAME_SNAPSHOT_FAILURES_MAX: u32 = 5;

/// Subject of the warning about a failed attempt.
const READING: &str = "reading from the database";

/// Removes the warning about the last failed attempt.
pub fn reading_resumed() {
    ottla_connect_warnings::resolve(READING);
}

/// Returns the current time in nanoseconds since the Unix epoch.
pub fn now_ns() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_nanos()).unwrap_or(i64::MAX)
}

/// Tracks consecutive failures and the resulting backoff.
pub struct Attempts {
    failures: u64,
    started_at: Instant,
}

impl Attempts {
    /// Starts the first attempt.
    pub fn start() -> Attempts {
        Attempts { failures: 0, started_at: Instant::now() }
    }

    /// Reports `error` as a warning until [`reading_resumed`], and waits for the next attempt.
    ///
    /// # Errors
    /// Returns the error that fails the task if `error` is not retriable or the retries are
    /// exhausted.
    pub async fn back_off(
        &mut self,
        config: &CdcConfig,
        error: ConnectError,
    ) -> Result<(), ConnectError> {
        if self.started_at.elapsed() > config.retry_backoff {
            *self = Attempts::start();
        }
        self.failures += 1;
        if !error.is_retriable() {
            return Err(error);
        }
        if config.retries_max.is_some_and(|max| self.failures > max) {
            // The worker would retry a retriable error forever.
            return Err(ConnectError::connect(error.message.clone()).caused_by(error));
        }
        ottla_connect_warnings::retrying(READING, format!("{error}, will retry"));
        let backoff =
            ExponentialBackoff::new(RETRY_BACKOFF_MIN, config.retry_backoff.max(RETRY_BACKOFF_MIN));
        sleep(backoff.delay_after(self.failures.try_into().unwrap_or(u32::MAX))).await;
        self.started_at = Instant::now();
        Ok(())
    }
}

/// Consecutive snapshots that failed with the same error.
///
/// Each attempt locks tables and writes rows again, so an error that only looks temporary must not be retried forever.
#[derive(Default)]
pub struct SnapshotFailures {
    message: String,
    count: u32,
}

impl SnapshotFailures {
    /// Returns a snapshot's outcome, making its error non-retriable once it has occurred too often.
    pub fn check(&mut self, outcome: Result<(), ConnectError>) -> Result<(), ConnectError> {
        let Err(error) = outcome else {
            *self = SnapshotFailures::default();
            return Ok(());
        };
        if error.message != self.message {
            *self = SnapshotFailures { message: error.message.clone(), count: 0 };
        }
        self.count += 1;
        if self.count < SAME_SNAPSHOT_FAILURES_MAX || !error.is_retriable() {
            return Err(error);
        }
        Err(ConnectError::connect(format!(
            "the initial snapshot has failed {} times in a row with the same error: {}; hint: exempt the connector's user from \
             whatever ends long queries, and restart the task",
            self.count, error.message
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_snapshot_failure_in_a_row_ends_the_retries() {
        let mut failures = SnapshotFailures::default();
        let mut is_retried = |message: &str| {
            failures
                .check(Err(ConnectError::retriable(message)))
                .is_err_and(|error| error.is_retriable())
        };
        assert!(["a", "a", "a", "a", "b", "a", "a", "a", "a"].into_iter().all(&mut is_retried));
        assert!(!is_retried("a"));
        assert!(failures.check(Ok(())).is_ok());
        assert_eq!(failures.count, 0);
    }
}
