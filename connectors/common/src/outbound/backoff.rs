//! Exponential backoff with a retry limit.
//!
//! The worker retries a call that fails with a retriable error, and keeps the task in its consumer
//! group in the meantime. A task therefore needs no retry loop:
//!
//! ```text
//! self.backoff.ready().await?;
//! self.write(records).await.map_err(|failure| self.backoff.failed(failure))?;
//! self.backoff.succeeded();
//! ```

use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_time::ExponentialBackoff;
use tokio::time::{Instant, sleep_until};

use super::AttemptError;

/// The cap on exponential growth, unless the initial backoff is longer.
const EXPONENTIAL_DELAY_MAX: Duration = Duration::from_secs(30);
/// The maximum backoff, regardless of settings or `Retry-After`.
const DELAY_MAX: Duration = Duration::from_secs(3600);
/// The maximum random fraction added to a backoff, so that tasks do not all retry at once.
const JITTER_MAX: f64 = 0.2;
/// The longest that a sink call may sleep, since the task cannot be stopped during the call.
const BLOCKING_MAX: Duration = Duration::from_secs(2);

/// Tracks a task's failures since its last success, and when to try again.
#[derive(Debug)]
pub struct Backoff {
    delays: ExponentialBackoff,
    retries_max: Option<u64>,
    failures: u64,
    /// The end of the current backoff, and the error that caused it.
    paused: Option<(Instant, ConnectError)>,
}

impl Backoff {
    /// Creates a backoff that starts at `initial_backoff` and doubles. It allows `retries_max` retries,
    /// or unlimited retries for `None`.
    pub fn new(initial_backoff: Duration, retries_max: Option<u64>) -> Backoff {
        let delays =
            ExponentialBackoff::new(initial_backoff, EXPONENTIAL_DELAY_MAX.max(initial_backoff));
        Backoff { delays, retries_max, failures: 0, paused: None }
    }

    /// Waits for the backoff to end. Cancel-safe, and meant for sources.
    pub async fn wait(&mut self) {
        if let Some((end, _)) = &self.paused {
            sleep_until(*end).await;
        }
        self.paused = None;
    }

    /// Waits for the backoff to end if it ends soon. Meant for sinks.
    ///
    /// # Errors
    /// If the backoff does not end soon, returns the last error again. The error is retriable and
    /// does not count as an attempt.
    pub async fn ready(&mut self) -> Result<(), ConnectError> {
        if let Some((end, error)) = &self.paused
            && *end > Instant::now() + BLOCKING_MAX
        {
            return Err(error.clone());
        }
        self.wait().await;
        Ok(())
    }

    /// Records a failure and starts a backoff. Returns the error for the worker, which is retriable
    /// if the failure is transient and retries remain.
    pub fn failed(&mut self, failure: impl Into<AttemptError>) -> ConnectError {
        let AttemptError { error, retry_after } = failure.into();
        if !error.is_retriable() {
            return error;
        }
        self.failures += 1;
        if self.retries_max.is_some_and(|max| self.failures > max) {
            let attempts = std::mem::take(&mut self.failures);
            let message = format!("attempt {attempts} was the last one: {}", error.message);
            return ConnectError { cause: error.cause, ..ConnectError::connect(message) };
        }
        let random = RandomState::new().hash_one(self.failures) as f64 / u64::MAX as f64;
        self.paused = Some((Instant::now() + self.delay(retry_after, random), error.clone()));
        error
    }

    /// Resets the backoff.
    pub fn succeeded(&mut self) {
        self.failures = 0;
        self.paused = None;
    }

    /// Computes the backoff after the last failure. `random` is between 0 and 1.
    fn delay(&self, retry_after: Option<Duration>, random: f64) -> Duration {
        let own = self.delays.delay_after(self.failures.try_into().unwrap_or(u32::MAX));
        own.max(retry_after.unwrap_or_default()).min(DELAY_MAX).mul_f64(1.0 + JITTER_MAX * random)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_a_limit_and_honor_retry_after() {
        let seconds = |failures, retry_after: Option<u64>, random| {
            let backoff = Backoff { failures, ..Backoff::new(Duration::from_secs(10), None) };
            backoff.delay(retry_after.map(Duration::from_secs), random).as_secs_f64().round() as u64
        };
        assert_eq!([1, 2, 3, 1000].map(|failures| seconds(failures, None, 0.0)), [10, 20, 30, 30]);
        assert_eq!(
            [1, 99, u64::MAX].map(|retry_after| seconds(1, Some(retry_after), 0.0)),
            [10, 99, 3600]
        );
        assert_eq!(seconds(1, None, 1.0), 12);
    }

    #[tokio::test]
    async fn calls_during_a_backoff_do_not_count_as_attempts() {
        let mut backoff = Backoff::new(Duration::from_secs(600), Some(1));
        let unavailable = || ConnectError::retriable("away");
        for _ in 0..2 {
            assert_eq!(backoff.ready().await, Ok(()));
            assert_eq!(backoff.failed(unavailable()), unavailable());
            assert_eq!(backoff.ready().await, Err(unavailable()));
            backoff.succeeded();
        }
        assert_eq!(backoff.failed(ConnectError::data("bad")), ConnectError::data("bad"));
        assert!(backoff.failed(unavailable()).is_retriable());
        let last = backoff.failed(unavailable());
        assert_eq!(last, ConnectError::connect("attempt 2 was the last one: away"));
    }
}
