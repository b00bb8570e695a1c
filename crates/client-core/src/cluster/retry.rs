//! Retry limits and backoff.

use std::sync::Arc;
use std::time::Duration;

use ottla_clock::Random;
use ottla_time::{ExponentialBackoff, with_jitter};
use tokio::time::Instant;

use super::BoxedFuture;
use crate::error::Error;

/// Exponential backoff with 20% jitter (KIP-580).
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    first: Duration,
    limit: Duration,
}

impl Backoff {
    /// Creates a backoff that starts at `first` and is capped at `limit`.
    pub fn new(first: Duration, limit: Duration) -> Self {
        Self { first: first.min(limit), limit }
    }

    /// Returns the delay after `failures` failures. `random` is a random number that determines the
    /// jitter.
    pub fn after(&self, failures: u32, random: u64) -> Duration {
        let delay = ExponentialBackoff::new(self.first, self.limit).delay_after(failures);
        with_jitter(delay, random).min(self.limit)
    }
}

/// The retry state for an operation.
pub struct Retry {
    operation: String,
    started: Instant,
    limit: Duration,
    left: u32,
    failures: u32,
    backoff: Backoff,
    random: Arc<dyn Random>,
}

impl Retry {
    pub(super) fn new(
        operation: &str,
        limit: Duration,
        retries: u32,
        backoff: Backoff,
        random: Arc<dyn Random>,
    ) -> Self {
        let operation = operation.to_owned();
        Self {
            operation,
            started: Instant::now(),
            limit,
            left: retries,
            failures: 0,
            backoff,
            random,
        }
    }

    /// Returns the time left until the operation times out.
    pub fn remaining(&self) -> Duration {
        self.limit.saturating_sub(self.started.elapsed())
    }

    /// Backs off before the next attempt. Returns an error if `error` is not retriable, or if the
    /// retries or the time have run out.
    pub async fn again(&mut self, error: Error) -> Result<(), Error> {
        if error.is_retriable() { self.pause(error).await } else { Err(error) }
    }

    /// Like [`again`](Self::again), for an error that the caller knows is transient.
    pub async fn pause(&mut self, error: Error) -> Result<(), Error> {
        self.wait_after(error).await
    }

    fn wait_after(&mut self, error: Error) -> BoxedFuture<'_, ()> {
        Box::pin(async move { self.wait(error).await })
    }

    async fn wait(&mut self, error: Error) -> Result<(), Error> {
        if self.left == 0 {
            return Err(error);
        }
        self.left -= 1;
        self.failures += 1;
        let pause = self.backoff.after(self.failures, self.random.next_u64());
        if pause >= self.remaining() {
            return Err(Error::Timeout {
                operation: self.operation.clone(),
                timeout_ms: u64::try_from(self.limit.as_millis()).unwrap_or(u64::MAX),
                last: Some(Box::new(error)),
            });
        }
        // Do not warn about a broker that is merely starting. Warn occasionally if it stays
        // unreachable or closes every connection, as it does when it expects TLS or SASL.
        let is_unreachable = matches!(
            error,
            Error::Connect { .. } | Error::ConnectTimeout { .. } | Error::Disconnected { .. }
        );
        if is_unreachable && self.failures >= 4 && self.failures.is_power_of_two() {
            tracing::warn!(operation = %self.operation, "{error}; trying again");
        }
        tracing::debug!(operation = %self.operation, %error, ?pause, "trying again");
        tokio::time::sleep(pause).await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_up_to_the_limit() {
        let backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(1));
        // failures, chance, milliseconds
        let cases = [
            (1, 200, 100),
            (2, 200, 200),
            (3, 0, 320),
            (3, 400, 480),
            (5, 200, 1000),
            (99, 400, 1000),
        ];
        for (failures, random, millis) in cases {
            assert_eq!(backoff.after(failures, random), Duration::from_millis(millis));
        }
    }
}
