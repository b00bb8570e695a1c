//! Hedged requests: if clients are waiting on a slow request, it is resent while the first attempt
//! continues.
//!
//! Object stores respond very slowly to a small fraction of requests, and a second attempt on
//! another connection usually succeeds immediately. Only requests that are safe to duplicate are
//! hedged: reads, and conditional writes whose caller compares an existing object with its own
//! bytes.
use std::pin::pin;
use std::time::Duration;

use tokio::time::sleep;

use crate::error::Result;

/// The delay before a small request's second attempt, as Amazon recommends for S3.
const FIRST_DELAY: Duration = Duration::from_secs(2);
/// The number of bytes that adds one second to the delay. This avoids doubling the load on a slow
/// network.
const BYTES_PER_SECOND: usize = 512 << 10;

/// Makes up to three overlapping attempts at a request that transfers `bytes`. Returns the first
/// attempt's outcome, unless a later one succeeds sooner.
pub(crate) async fn hedged<T, F>(bytes: usize, attempt: impl Fn() -> F) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    let delay = FIRST_DELAY + Duration::from_secs((bytes / BYTES_PER_SECOND) as u64);
    let attempt = &attempt;
    let attempt_after = |delay| async move {
        sleep(delay).await;
        Box::pin(attempt()).await
    };
    let first = pin!(attempt());
    tokio::select! {
        biased;
        outcome = first => outcome,
        Ok(value) = attempt_after(delay) => Ok(value),
        Ok(value) = attempt_after(3 * delay) => Ok(value),
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::time::Instant;

    use super::*;
    use crate::error::Error;

    /// Runs attempts with the given durations (in seconds) and outcomes. Returns the successful
    /// attempt and the total time.
    async fn run(bytes: usize, attempts: &[(u64, bool)]) -> (Option<usize>, u64) {
        let started = Instant::now();
        let count = Cell::new(0);
        let attempt = || {
            let index = count.replace(count.get() + 1);
            let (seconds, succeeds) = attempts[index];
            async move {
                sleep(Duration::from_secs(seconds)).await;
                if succeeds { Ok(index) } else { Err(Error::Conflict) }
            }
        };
        let outcome = hedged(bytes, attempt).await;
        (outcome.ok(), started.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn slow_request_is_overtaken_by_a_later_attempt() {
        assert_eq!(run(0, &[(30, false), (1, true)]).await, (Some(1), 3));
        assert_eq!(run(0, &[(30, false), (1, false), (1, true)]).await, (Some(2), 7));
        assert_eq!(run(0, &[(30, false), (1, false), (1, false)]).await, (None, 30));
    }

    #[tokio::test(start_paused = true)]
    async fn request_that_ends_in_time_is_sent_once() {
        assert_eq!(run(0, &[(1, true)]).await, (Some(0), 1));
        assert_eq!(run(0, &[(1, false)]).await, (None, 1));
        assert_eq!(run(8 << 20, &[(15, true)]).await, (Some(0), 15));
    }
}
