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

    /// Waits for at most `pause`.
    pub(super) async fn wait_at_most(&mut self, pause: Duration) {
        let wanted = Instant::now() + pause;
        if self.0.is_elapsed() || wanted < self.0.deadline() {
            self.0.as_mut().reset(wanted);
        }
        self.0.as_mut().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn timer_fires_at_latest_when_asked() {
        let mut timer = DeadlineTimer::new();
        for seconds in [5, 2, 9, 9, 1] {
            let wanted = Instant::now() + Duration::from_secs(seconds);
            let given_up =
                tokio::time::timeout(Duration::ZERO, timer.wait_at_most(Duration::from_secs(60)));
            // Another event came first.
            let _ = given_up.await;
            while Instant::now() < wanted {
                timer.wait_at_most(wanted - Instant::now()).await;
            }
            assert_eq!(Instant::now(), wanted);
        }
    }
}
