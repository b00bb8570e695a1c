//! Timer for a shard's next deadline.

use std::pin::Pin;
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep};

/// A timer whose deadline changes with every command, almost always to a later time. It is reset
/// only for an earlier deadline, because an occasional early wakeup is cheaper than resetting it
/// every time.
pub(super) struct DeadlineTimer(Pin<Box<Sleep>>);

impl DeadlineTimer {
    pub(super) fn new() -> Self {
        Self(Box::pin(sleep(Duration::ZERO)))
    }

    /// Waits for at most `duration`.
    pub(super) async fn wait_at_most(&mut self, duration: Duration) {
        let deadline = Instant::now() + duration;
        if self.0.is_elapsed() || deadline < self.0.deadline() {
            self.0.as_mut().reset(deadline);
        }
        self.0.as_mut().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn timer_fires_no_later_than_its_deadline() {
        let mut timer = DeadlineTimer::new();
        for seconds in [5, 2, 9, 9, 1] {
            let deadline = Instant::now() + Duration::from_secs(seconds);
            let cancelled =
                tokio::time::timeout(Duration::ZERO, timer.wait_at_most(Duration::from_secs(60)));
            // Another event came first.
            let _ = cancelled.await;
            while Instant::now() < deadline {
                timer.wait_at_most(deadline - Instant::now()).await;
            }
            assert_eq!(Instant::now(), deadline);
        }
    }
}
