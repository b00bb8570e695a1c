//! Tracks the input that already existed when a thread's tasks started. Their tables are stale
//! until this backlog is processed.

use std::time::Duration;

use futures_util::FutureExt as _;
use ottla_client::TopicPartition;
use tokio::time::Instant;

use super::worker::Worker;

/// Idle time after which all records are assumed to have passed through the repartition topics.
const IDLE_PERIOD: Duration = Duration::from_millis(300);

/// Records that a thread has to process before it is up to date.
#[derive(Default)]
pub(super) struct Backlog {
    /// The end offset of each partition at the time its task was assigned.
    end_offsets: Vec<(TopicPartition, i64)>,
    /// When the thread became idle.
    idle_since: Option<Instant>,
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
        let Ok(end_offsets) = self.consumer.end_offsets(&partitions).await else { return };
        self.backlog.end_offsets.extend(end_offsets);
        self.handle.set_lagging(true);
    }

    /// Checks whether the thread has caught up.
    pub fn check_backlog(&mut self) {
        if self.handle.lagging_since().is_none() {
            return;
        }
        let is_idle = self.shared.tasks.lock().are_idle();
        let Backlog { mut end_offsets, idle_since } = std::mem::take(&mut self.backlog);
        end_offsets.retain(|(partition, end)| {
            match self.consumer.position(partition).now_or_never() {
                Some(Ok(position)) => position < *end,
                // The partition has been reassigned.
                Some(Err(_)) => false,
                None => true,
            }
        });
        let idle_since = Some(idle_since.unwrap_or_else(Instant::now)).filter(|_| is_idle);
        let has_repartition_topics =
            self.subtopologies.iter().any(|subtopology| !subtopology.repartitions.is_empty());
        let is_quiet = idle_since
            .is_some_and(|since| !has_repartition_topics || since.elapsed() >= IDLE_PERIOD);
        if end_offsets.is_empty() && is_quiet {
            self.handle.set_lagging(false);
        }
        self.backlog = Backlog { end_offsets, idle_since };
    }
}
