//! Tracks the input that already existed when a thread's tasks started. Their tables are stale
//! until this backlog is processed.

use std::time::Duration;

use futures_util::FutureExt as _;
use ottla_client::TopicPartition;
use tokio::time::Instant;

use super::worker::Worker;

/// Idle time after which all records are assumed to have passed through the repartition topics.
const QUIET: Duration = Duration::from_millis(300);

/// Records that a thread has to process before it is up to date.
#[derive(Default)]
pub(super) struct Backlog {
    /// The end offset of each partition at the time its task was assigned.
    ends: Vec<(TopicPartition, i64)>,
    /// When the thread became idle.
    quiet_since: Option<Instant>,
}

impl Worker<'_> {
    /// Records the end offsets of newly assigned partitions.
    pub async fn add_backlog(&mut self, partitions: &[TopicPartition]) {
        let image = self.consumer.cluster().metadata();
        let partitions: Vec<_> = partitions
            .iter()
            .filter(|partition| image.leader(partition).is_ok())
            .cloned()
            .collect();
        if partitions.is_empty() {
            return;
        }
        // Backlog tracking is best effort. The tasks do not depend on it.
        let Ok(ends) = self.consumer.end_offsets(&partitions).await else { return };
        self.backlog.ends.extend(ends);
        self.handle.note_behind(true);
    }

    /// Checks whether the thread has caught up.
    pub fn watch_backlog(&mut self) {
        if self.handle.behind_since().is_none() {
            return;
        }
        let is_idle = self.shared.tasks.lock().are_idle();
        let Backlog { mut ends, quiet_since } = std::mem::take(&mut self.backlog);
        ends.retain(|(partition, end)| match self.consumer.position(partition).now_or_never() {
            Some(Ok(position)) => position < *end,
            // The partition has been reassigned.
            Some(Err(_)) => false,
            None => true,
        });
        let quiet_since = Some(quiet_since.unwrap_or_else(Instant::now)).filter(|_| is_idle);
        let has_own_topics = self.subtopologies.iter().any(|part| !part.repartitions.is_empty());
        let is_quiet = quiet_since.is_some_and(|since| !has_own_topics || since.elapsed() >= QUIET);
        if ends.is_empty() && is_quiet {
            self.handle.note_behind(false);
        }
        self.backlog = Backlog { ends, quiet_since };
    }
}
