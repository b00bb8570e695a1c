//! Reconnect backoff, limited by `max.retry.time.ms`.

use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connectors_common::outbound::Backoff;
use tokio::time::Instant;

/// Backoff after the first failure.
const INITIAL_BACKOFF: Duration = Duration::from_millis(100);

/// Failures since the last success.
pub struct Retries {
    pub backoff: Backoff,
    time_max: Option<Duration>,
    first_failed_at: Option<Instant>,
}

impl Retries {
    /// Allows retries for `time_max` after the first failure, or indefinitely if it is `None`.
    pub fn new(time_max: Option<Duration>) -> Retries {
        Retries { backoff: Backoff::new(INITIAL_BACKOFF, None), time_max, first_failed_at: None }
    }

    /// Starts a backoff. The returned error is retriable if the failure is transient and time
    /// remains.
    pub fn failed(&mut self, error: ConnectError) -> ConnectError {
        let failing = self.first_failed_at.get_or_insert_with(Instant::now).elapsed();
        if error.is_retriable() && self.time_max.is_some_and(|max| failing >= max) {
            return ConnectError::connect(format!("max.retry.time.ms has expired: {error}"));
        }
        self.backoff.failed(error)
    }

    /// Resets the backoff.
    pub fn succeeded(&mut self) {
        self.backoff.succeeded();
        self.first_failed_at = None;
    }
}
