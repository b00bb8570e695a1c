//! Reports writes to Kafka that make no progress. A task's producers retry indefinitely, so such a
//! write never returns an error.

use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt as _;
use ottla_connect_warnings::{resolve, retrying};
use tokio::time::{Instant, timeout_at};

/// How long a write may wait before each warning.
pub const STALL_INTERVAL: Duration = Duration::from_secs(5);

/// Watches one write at a time.
pub struct StallWatch {
    /// A description of the written data, such as `records`.
    what: &'static str,
    /// When to warn next, if the current write has had to wait.
    deadline: Option<Instant>,
}

impl StallWatch {
    /// Creates a watch for writes of `what`.
    pub fn new(what: &'static str) -> Self {
        Self { what, deadline: None }
    }

    /// Waits for a write. If the call is canceled, the next call continues to measure the same wait.
    pub async fn wait<F: Future>(&mut self, write: F) -> F::Output {
        let mut write = pin!(write);
        // A completed write must not cost a timer.
        let mut output = write.as_mut().now_or_never();
        loop {
            if let Some(output) = output {
                self.completed();
                return output;
            }
            let deadline = *self.deadline.get_or_insert_with(|| Instant::now() + STALL_INTERVAL);
            output = timeout_at(deadline, &mut write).await.ok();
            if output.is_none() {
                self.deadline = Some(Instant::now() + STALL_INTERVAL);
                let message = format!(
                    "the brokers have not acknowledged {}; hint: check that the topic's partitions \
                     have leaders and enough in-sync replicas",
                    self.what
                );
                retrying(self.what, message);
            }
        }
    }

    /// Records that the current write has completed.
    pub fn completed(&mut self) {
        if self.deadline.take().is_some() {
            resolve(self.what);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use ottla_connect_warnings::Warnings;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_stall_is_reported_across_canceled_waits_until_the_write_completes() {
        let warnings = Warnings::new("task");
        let mut watch = StallWatch::new("records");
        for expected in [0, 1] {
            let waiting = timeout(STALL_INTERVAL * 2 / 3, watch.wait(pending::<()>()));
            warnings.scope(waiting).await.unwrap_err();
            assert_eq!(warnings.list().len(), expected);
        }
        warnings.scope(watch.wait(ready(()))).await;
        assert!(warnings.list().is_empty());
    }
}
