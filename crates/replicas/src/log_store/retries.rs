//! Pauses and log lines after failures.

use std::time::Duration;

use tokio::time::{Instant, sleep};

/// Pause after the first failure of a series. Each further one doubles it.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
/// Time after which a series of failures is worth another warning.
const WARNING_INTERVAL: Duration = Duration::from_secs(5 * 60);

/// A series of failures of one kind of work.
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

    /// True for the first failure of a series, and again from time to time.
    pub fn is_warning_due(&mut self) -> bool {
        let is_due = self.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL);
        if is_due {
            self.warned_at = Some(Instant::now());
        }
        is_due
    }

    /// Waits until the next try is due.
    pub async fn pause(&mut self) {
        let pause = self.next_pause;
        self.next_pause = (2 * pause).min(self.pause_max);
        sleep(pause).await;
    }

    /// Ends the series. Returns true if there was a warning about it.
    pub fn succeeded(&mut self) -> bool {
        self.next_pause = FIRST_PAUSE;
        self.warned_at.take().is_some()
    }
}
