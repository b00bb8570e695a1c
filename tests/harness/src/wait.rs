//! Waiting for conditions.

use std::thread;
use std::time::{Duration, Instant};

/// The timeout for all waits, which is long enough for a busy machine.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// The shortest delay between checks of a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Polls until `check` returns a value.
#[track_caller]
pub fn until<T>(what: &str, mut check: impl FnMut() -> Option<T>) -> T {
    match within(WAIT_TIMEOUT, || check().ok_or(())) {
        Ok(seen) => seen,
        Err(()) => panic!("timed out after {WAIT_TIMEOUT:?} waiting for: {what}"),
    }
}

/// Polls until `check` succeeds. The checks slow down as the wait gets longer.
///
/// # Errors
/// Returns the last error of `check` after the timeout.
pub fn within<T, E>(timeout: Duration, mut check: impl FnMut() -> Result<T, E>) -> Result<T, E> {
    let started_at = Instant::now();
    loop {
        let outcome = check();
        let elapsed = started_at.elapsed();
        if outcome.is_ok() || elapsed >= timeout {
            return outcome;
        }
        thread::park_timeout(POLL_INTERVAL.max(elapsed / 100));
    }
}

/// Polls until `check` returns true.
#[track_caller]
pub fn until_true(what: &str, mut check: impl FnMut() -> bool) {
    until(what, || check().then_some(()));
}
