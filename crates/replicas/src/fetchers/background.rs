//! Runs the steps that may keep one replica busy for a long time, such as a truncation, while its
//! fetcher continues with the other partitions.

use std::sync::Arc;
use std::time::Duration;

use ottla_world::worker;
use tokio::sync::Semaphore;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, timeout_at};

use super::followed::FollowedPartition;
use crate::partition::FollowerError;

/// Maximum number of threads for one fetcher's steps.
const THREADS_MAX: usize = 8;

/// How long a fetcher waits for new steps, so that a quick step does not miss the next request.
const QUICK_STEP: Duration = Duration::from_millis(10);

/// A replica and the outcome of its step.
pub(super) type Finished = (FollowedPartition, Result<(), FollowerError>);

/// A fetcher's unfinished steps. A partition is paused during its step, which bounds their number.
pub(super) struct BackgroundSteps {
    steps: JoinSet<Finished>,
    threads: Arc<Semaphore>,
    quick_until: Instant,
}

impl BackgroundSteps {
    pub(super) fn new() -> Self {
        Self {
            steps: JoinSet::new(),
            threads: Arc::new(Semaphore::new(THREADS_MAX)),
            quick_until: Instant::now(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// Starts a step, which must check the leader epoch and the log end offset under the lock.
    pub(super) fn spawn(
        &mut self,
        followed: FollowedPartition,
        step: impl FnOnce(&FollowedPartition) -> Result<(), FollowerError> + Send + 'static,
    ) {
        self.quick_until = Instant::now() + QUICK_STEP;
        let threads = Arc::clone(&self.threads);
        self.steps.spawn(async move {
            let _permit = threads.acquire().await;
            let replica = followed.clone();
            let outcome = worker::spawn_blocking(move || step(&replica)).await;
            (followed, outcome.unwrap_or(Err(FollowerError::Cancelled)))
        });
    }

    /// Returns a step that has finished, or that finishes soon after the latest one began.
    pub(super) async fn next_quick(&mut self) -> Option<Finished> {
        if self.is_empty() || Instant::now() >= self.quick_until {
            return finished(self.steps.try_join_next());
        }
        timeout_at(self.quick_until, self.next()).await.ok()?
    }

    /// Waits for a step to finish. Returns `None` if there are no steps.
    pub(super) async fn next(&mut self) -> Option<Finished> {
        finished(self.steps.join_next().await)
    }
}

/// A task fails only when the runtime shuts down, because a panic terminates the process.
fn finished(joined: Option<Result<Finished, JoinError>>) -> Option<Finished> {
    joined?.ok()
}
