//! Pauses between connections, and their end after `max.retry.time.ms`.

use std::time::Duration;

use ottla_connect_api::ConnectError;
use tokio::time::Instant;

use crate::outbound::Backoff;

/// Pause after the first failure.
const FIRST_PAUSE: Duration = Duration::from_millis(100);

/// Failures since the last success.
pub struct Retries {
    pub backoff: Backoff,
    time_max: Option<Duration>,
    first_failed_at: Option<Instant>,
}

impl Retries {
    /// Attempts for `time_max` from the first failure on; `None` is without end.
    pub fn new(time_max: Option<Duration>) -> Retries {
        Retries { backoff: Backoff::new(FIRST_PAUSE, None), time_max, first_failed_at: None }
    }

    /// Begins a pause. The returned error is retriable if the failure may pass and time is left.
    pub fn failed(&mut self, error: ConnectError) -> ConnectError {
        let failing = self.first_failed_at.get_or_insert_with(Instant::now).elapsed();
        if error.is_retriable() && self.time_max.is_some_and(|max| failing >= max) {
            return ConnectError::connect(format!("max.retry.time.ms is over: {error}"));
        }
        self.backoff.failed(error)
    }

    /// Forgets the failures.
    pub fn succeeded(&mut self) {
        self.backoff.succeeded();
        self.first_failed_at = None;
    }
}
