//! Exponential backoff and rate-limited warnings for repeated failures.

use std::time::Duration;

use ottla_time::ExponentialBackoff;
use tokio::time::{Instant, sleep};

/// Initial backoff, which doubles after each consecutive failure.
const INITIAL_BACKOFF: Duration = Duration::from_millis(50);
/// Interval between warnings while failures continue.
const WARNING_INTERVAL: Duration = Duration::from_secs(5 * 60);

/// Tracks an operation's consecutive failures.
#[derive(Debug)]
pub(super) struct Retries {
    backoff: ExponentialBackoff,
    warned_at: Option<Instant>,
}

impl Retries {
    pub fn new(backoff_max: Duration) -> Self {
        Self { backoff: ExponentialBackoff::new(INITIAL_BACKOFF, backoff_max), warned_at: None }
    }

    /// Returns true for the first failure and then once per warning interval.
    pub fn is_warning_due(&mut self) -> bool {
        let is_due = self.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL);
        if is_due {
            self.warned_at = Some(Instant::now());
        }
        is_due
    }

    /// Sleeps until the next attempt.
    pub async fn back_off(&mut self) {
        sleep(self.backoff.next_delay()).await;
    }

    /// Resets the backoff. Returns true if a warning had been logged.
    pub fn on_success(&mut self) -> bool {
        self.backoff.reset();
        self.warned_at.take().is_some()
    }
}
