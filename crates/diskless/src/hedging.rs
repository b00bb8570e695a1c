//! Hedged requests: a slow request that clients wait for is sent again while the first attempt continues.
//!
//! Object stores answer a small share of requests very late, and a second attempt on another connection usually
//! succeeds at once. Only requests that may arrive twice are hedged: reads, and conditional writes whose caller compares
//! an existing object with its own bytes.
use std::pin::pin;
use std::time::Duration;

use tokio::time::sleep;

use crate::error::Result;

/// Wait before the second attempt of a small request, as Amazon recommends for S3.
const FIRST_DELAY: Duration = Duration::from_secs(2);
/// The delay grows by one second per this many bytes, to avoid doubling the load on a slow network.
const BYTES_PER_SECOND: usize = 512 << 10;

/// Runs up to three overlapping attempts of a request that transfers `bytes`. Returns the outcome of the first attempt,
/// unless a later one succeeds sooner.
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

    /// Runs attempts with these durations in seconds and outcomes. Returns the successful attempt and the total time.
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
