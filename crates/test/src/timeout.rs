//! A timeout in real time.
//!
//! A test can pause tokio's clock, which then jumps to the next timer whenever the runtime is idle.
//! The cluster is another process and needs real time, so this crate uses no tokio timers.

use std::sync::mpsc;
use std::time::Duration;

use tokio::task::spawn_blocking;

/// The future did not complete in time.
#[derive(Debug, thiserror::Error)]
#[error("timed out after {0:?}")]
pub(crate) struct TimedOut(Duration);

/// Waits for `future` for at most `limit` of real time.
pub(crate) async fn timeout<F: Future>(limit: Duration, future: F) -> Result<F::Output, TimedOut> {
    // Dropping the sender ends the timer early. While a blocking task runs, tokio also does not
    // advance a paused clock, so the wait does not trigger the test's own timers.
    let (_sender, receiver) = mpsc::channel::<()>();
    let timer = spawn_blocking(move || receiver.recv_timeout(limit));
    tokio::select! {
        biased;
        output = future => Ok(output),
        _ = timer => Err(TimedOut(limit)),
    }
}
