//! Tracks the input that already existed when a thread's tasks started. Their tables are stale
//! until this backlog is processed.

use std::time::Duration;

use futures_util::FutureExt as _;
use ottla_client::TopicPartition;
use ottla_client::admin::OffsetSpec;
use ottla_streams_core::Result;
use tokio::time::Instant;

use super::worker::Worker;
use crate::topics;

/// Idle time after which all records are assumed to have passed through the repartition topics.
const IDLE_PERIOD: Duration = Duration::from_millis(300);
/// The number of times that the backlog is followed through the repartition topics of batch stages.
/// The limit is only reached while new input keeps arriving.
const PASSES_MAX: usize = 16;

/// Records that a thread has to process before it is up to date.
#[derive(Default)]
pub(super) struct Backlog {
    /// The end offset of each partition at the time its task was assigned.
    end_offsets: Vec<(TopicPartition, i64)>,
    /// When the thread became idle.
    idle_since: Option<Instant>,
    /// True if a batch stage has processed data since the current pass began.
    pub has_new_data: bool,
    passes: usize,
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
        self.backlog.has_new_data = true;
        self.backlog.passes = 0;
        self.handle.set_lagging(true);
    }

    /// Checks whether the thread has caught up.
    pub fn check_backlog(&mut self) {
        if self.handle.lagging_since().is_none() {
            return;
        }
        let is_idle = self.shared.tasks.lock().are_idle();
        let has_reached_ends = self.has_reached_end_offsets();
        let idle_since = is_idle.then(|| self.backlog.idle_since.unwrap_or_else(Instant::now));
        let has_repartition_topics =
            self.subtopologies.iter().any(|subtopology| !subtopology.repartitions.is_empty());
        let is_quiet = idle_since
            .is_some_and(|since| !has_repartition_topics || since.elapsed() >= IDLE_PERIOD);
        if has_reached_ends && is_quiet {
            self.handle.set_lagging(false);
        }
        self.backlog.idle_since = idle_since;
    }

    /// Checks whether a thread with batch stages has caught up.
    ///
    /// Such a thread is never idle, because of heartbeats, and its stages defer results until a
    /// commit. It therefore follows the backlog in passes: it reaches the end offsets, commits, and
    /// looks up the new end offsets of the repartition topics, until a pass has no data.
    pub async fn check_batch_backlog(&mut self) -> Result<()> {
        if self.handle.lagging_since().is_none() || self.consumer.is_rebalancing() {
            return Ok(());
        }
        let are_all_running = self.shared.tasks.lock().are_all_running();
        if !are_all_running || !self.has_reached_end_offsets() {
            return Ok(());
        }
        if self.backlog.has_new_data {
            self.begin_pass().await?;
        }
        let is_quiet = self.backlog.end_offsets.is_empty()
            && self.backlog.idle_since.get_or_insert_with(Instant::now).elapsed() >= IDLE_PERIOD;
        if is_quiet || self.backlog.passes > PASSES_MAX || self.shared.repartition_topics.is_empty()
        {
            self.handle.set_lagging(false);
        }
        Ok(())
    }

    async fn begin_pass(&mut self) -> Result<()> {
        self.commit().await?;
        let partitions = self.consumer.assignment().into_iter();
        let queries: Vec<_> = partitions
            .filter(|partition| self.is_repartition_topic(&partition.topic))
            .map(|partition| (partition, OffsetSpec::Latest))
            .collect();
        // These offsets include a transaction whose markers have not been written yet.
        let end_offsets = topics::offsets(&self.application.admin, &queries).await;
        self.backlog = Backlog {
            end_offsets: end_offsets.unwrap_or_default(),
            passes: self.backlog.passes + 1,
            ..Backlog::default()
        };
        Ok(())
    }

    /// Removes the end offsets that have been reached. Returns true if none remains.
    fn has_reached_end_offsets(&mut self) -> bool {
        self.backlog.end_offsets.retain(|(partition, end)| {
            let buffered = self.shared.tasks.lock().next_batch_offset(partition);
            match self.consumer.position(partition).now_or_never() {
                Some(Ok(position)) => buffered.unwrap_or(position) < *end,
                // The partition has been reassigned.
                Some(Err(_)) => false,
                None => true,
            }
        });
        self.backlog.end_offsets.is_empty()
    }
}
