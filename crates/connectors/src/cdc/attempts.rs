//! Pauses between the connections of a reader, and its clock.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ottla_connect_api::ConnectError;
use tokio::time::{Instant, sleep};

use super::config::CdcConfig;

/// First pause before another attempt; it doubles.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(500);

/// Time of now in nanoseconds since 1970.
pub fn now_ns() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_nanos()).unwrap_or(i64::MAX)
}

/// Failures that have followed each other.
pub struct Attempts {
    pause: Duration,
    failures: u64,
    begun: Instant,
}

impl Attempts {
    /// The first attempt, which begins now.
    pub fn begin() -> Attempts {
        Attempts { pause: RETRY_PAUSE_MIN, failures: 0, begun: Instant::now() }
    }

    /// Waits for the time of the next attempt.
    ///
    /// # Errors
    /// There is none: the failure that ends the task.
    pub async fn pause(
        &mut self,
        config: &CdcConfig,
        error: ConnectError,
    ) -> Result<(), ConnectError> {
        if self.begun.elapsed() > config.retry_pause {
            *self = Attempts::begin();
        }
        self.failures += 1;
        if !error.is_retriable() {
            return Err(error);
        }
        if config.retries_max.is_some_and(|max| self.failures > max) {
            // The worker would retry a retriable error without end.
            return Err(ConnectError::connect(error.message.clone()).caused_by(error));
        }
        tracing::warn!(connector = config.name, "{error}, will retry");
        sleep(self.pause).await;
        self.pause = (self.pause * 2).min(config.retry_pause.max(RETRY_PAUSE_MIN));
        self.begun = Instant::now();
        Ok(())
    }
}
