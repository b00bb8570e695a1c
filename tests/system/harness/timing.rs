//! Upper limits on wall-clock time, for tests that have no condition to wait for instead.
//!
//! Code that wrongly waits for a fixed timeout is slow in every attempt, whereas a busy machine
//! delays only some attempts. Each attempt must create the situation again, because the timeout may
//! have expired during the previous attempt. A panic fails the test without another attempt.

use std::time::Duration;

const ATTEMPTS_MAX: usize = 3;

/// Asserts that one of a few attempts returns a duration below `limit`.
#[track_caller]
pub fn assert_fastest_below(limit: Duration, mut attempt: impl FnMut() -> Duration) {
    repeat_if_slow(|| {
        let elapsed = attempt();
        if elapsed < limit { Ok(()) } else { Err(format!("took {elapsed:?}, limit {limit:?}")) }
    });
}

/// Asserts that one of a few attempts meets its time limits. An error describes an exceeded limit.
#[track_caller]
pub fn repeat_if_slow(mut attempt: impl FnMut() -> Result<(), String>) {
    let mut errors = Vec::new();
    for _ in 0..ATTEMPTS_MAX {
        let Err(error) = attempt() else { return };
        println!("the attempt was too slow: {error}");
        errors.push(error);
    }
    panic!("every attempt was too slow: {errors:?}");
}
