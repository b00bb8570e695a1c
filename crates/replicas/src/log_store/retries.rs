//! Exponential backoff and rate-limited warnings for repeated failures.

use std::time::Duration;

use tokio::time::{Instant, sleep};

/// Initial backoff, which doubles after each consecutive failure.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
/// Interval between warnings while failures continue.
const WARNING_INTERVAL: Duration = Duration::from_secs(5 * 60);

/// Tracks consecutive failures of one operation.
#[derive(Debug)]
pub(super) struct Retries {
    pause_max: Duration,
    next_pause: Duration,
    warned_at: Option<Instant>,
}

impl Retries {
    pub fn new(pause_max: Duration) -> Self {
        Self { pause_max, next_pause: FIRST_PAUSE, warned_at: None }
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
    pub async fn pause(&mut self) {
        let pause = self.next_pause;
        self.next_pause = (2 * pause).min(self.pause_max);
        sleep(pause).await;
    }

    /// Resets the backoff. Returns true if a warning had been logged.
    pub fn succeeded(&mut self) -> bool {
        self.next_pause = FIRST_PAUSE;
        self.warned_at.take().is_some()
    }
}
