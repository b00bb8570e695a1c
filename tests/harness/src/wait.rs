//! Waiting for conditions.

use std::fmt::Display;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

/// The timeout for all waits, which is long enough for a busy machine.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// The shortest delay between checks of a condition.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The delay between attempts that are expensive, such as running a program.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Polls until `check` returns a value.
#[track_caller]
pub fn until<T>(what: &str, mut check: impl FnMut() -> Option<T>) -> T {
    match within(WAIT_TIMEOUT, || check().ok_or(())) {
        Ok(seen) => seen,
        Err(()) => panic!("timed out after {WAIT_TIMEOUT:?} waiting for: {what}"),
    }
}

/// Polls until `check` succeeds. The checks slow down as the wait gets longer, and a check that
/// takes long, such as one that runs a program, is followed by a longer pause.
///
/// # Errors
/// Returns the last error of `check` after the timeout.
pub fn within<T, E>(timeout: Duration, mut check: impl FnMut() -> Result<T, E>) -> Result<T, E> {
    let started_at = Instant::now();
    loop {
        let checked_at = Instant::now();
        let outcome = check();
        let elapsed = started_at.elapsed();
        if outcome.is_ok() || elapsed >= timeout {
            return outcome;
        }
        let pause = checked_at.elapsed().clamp(POLL_INTERVAL, RETRY_INTERVAL);
        thread::sleep(pause.max(elapsed / 100));
    }
}

/// Polls until `check` returns true.
#[track_caller]
pub fn until_true(what: &str, mut check: impl FnMut() -> bool) {
    until(what, || check().then_some(()));
}

/// Repeats an expensive attempt until it succeeds. Panics with its last error after the timeout.
#[track_caller]
pub fn retry<T, E: Display>(timeout: Duration, mut attempt: impl FnMut() -> Result<T, E>) -> T {
    match within(timeout, || attempt().inspect_err(|_| thread::sleep(RETRY_INTERVAL))) {
        Ok(value) => value,
        Err(error) => panic!("timed out after {timeout:?}: {error}"),
    }
}

/// Like [`retry`], for an asynchronous attempt.
#[cfg(feature = "full")]
pub async fn retry_async<T, E: Display>(
    timeout: Duration,
    mut attempt: impl AsyncFnMut() -> Result<T, E>,
) -> T {
    let deadline = Instant::now() + timeout;
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(error) => {
                assert!(Instant::now() < deadline, "timed out after {timeout:?}: {error}")
            }
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// Polls until `check` returns a value. The interval is fixed, so a benchmark can time the wait.
///
/// # Errors
/// Fails as soon as `check` fails, or after the timeout.
pub fn poll<T>(
    what: &str,
    timeout: Duration,
    interval: Duration,
    mut check: impl FnMut() -> Result<Option<T>>,
) -> Result<T> {
    let deadline = Instant::now() + timeout;
    loop {
        if let Some(value) = check()? {
            return Ok(value);
        }
        ensure!(Instant::now() < deadline, "timed out after {timeout:?} waiting for {what}");
        thread::sleep(interval);
    }
}
