//! Waiting for conditions.

use std::thread;
use std::time::{Duration, Instant};

/// The timeout for all waits, which is long enough for a busy machine.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Delay between checks of a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Polls until `check` returns a value.
#[track_caller]
pub fn until<T>(what: &str, mut check: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        if let Some(seen) = check() {
            return seen;
        }
        assert!(Instant::now() < deadline, "timed out after {WAIT_TIMEOUT:?} waiting for: {what}");
        thread::park_timeout(POLL_INTERVAL);
    }
}

/// Polls until `check` returns true.
#[track_caller]
pub fn until_true(what: &str, mut check: impl FnMut() -> bool) {
    until(what, || check().then_some(()));
}
