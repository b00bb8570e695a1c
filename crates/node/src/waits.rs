//! Logs the reason for long waits during startup and shutdown, so that operators can see why a node
//! is not serving or not exiting.

use std::fmt::Display;
use std::pin::pin;
use std::time::Duration;

/// Delay before a wait is first logged.
const FIRST_MESSAGE_DELAY: Duration = Duration::from_secs(1);

/// Interval between subsequent log messages.
const MESSAGE_INTERVAL: Duration = Duration::from_secs(5);

/// Waits for `work`, logging what is still `missing` every few seconds.
pub(crate) async fn log_while_waiting<T, D: Display>(
    missing: impl Fn() -> D,
    work: impl Future<Output = T>,
) -> T {
    let mut work = pin!(work);
    let mut delay = FIRST_MESSAGE_DELAY;
    loop {
        match tokio::time::timeout(delay, work.as_mut()).await {
            Ok(output) => return output,
            Err(_) => {
                let missing = missing();
                tracing::info!("waiting for {missing}");
            }
        }
        delay = MESSAGE_INTERVAL;
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn long_waits_are_logged() {
        let lines = Cell::new(0);
        let missing = || {
            lines.set(lines.get() + 1);
            "a test"
        };
        for (seconds, expected) in [(0, 0), (2, 1), (17, 5)] {
            let limit = Duration::from_secs(seconds);
            let work = log_while_waiting(
                missing,
                tokio::time::timeout(limit, std::future::pending::<()>()),
            );
            assert!(work.await.is_err());
            assert_eq!(lines.get(), expected, "after {seconds} s");
        }
    }
}
