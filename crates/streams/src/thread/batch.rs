//! The turn of a thread whose topology has batch stages.
//!
//! A batch can produce much more output and state than a turn of an ordinary task. To bound its
//! memory and the duration of its transactions, the thread sends the output and checks whether to
//! commit after every batch.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use ottla_client::TopicPartition;
use ottla_streams_core::Result;
use ottla_streams_core::task::batch::ReadPosition;
use ottla_streams_core::task::{PartitionCount, TaskId};
use tokio::time::Instant;

use super::tasks::Turn;
use super::worker::Worker;
use crate::completeness::Completeness;

/// Maximum number of batches for each input in one turn. This is enough for the largest poll.
const BATCHES_PER_TURN: usize = 5;
/// Maximum time between the ticks of a stage that has deferred results.
pub(super) const DEFERRED_TICK_INTERVAL: Duration = Duration::from_millis(25);
/// A thread that has had nothing to do for this long is idle.
const IDLE_AFTER: Duration = Duration::from_secs(2);
/// The minimum timeout of an idle thread's polls and fetches. A record ends both at once.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);
/// The same for a thread whose stages report their progress, and so notice timeouts of their inputs.
const IDLE_PROGRESS_TIMEOUT: Duration = Duration::from_secs(1);

/// The state that a thread with batch stages keeps between turns.
#[derive(Default)]
pub(super) struct BatchScheduler {
    /// When each recently paused partition was last seen paused.
    paused_at: HashMap<TopicPartition, Instant>,
    /// True while the tasks wait for a commit that a rebalance delays.
    pub awaits_commit: bool,
    completeness: Completeness,
    /// The first offset that each input has left in its buffer, and since when.
    waiting: HashMap<(TopicPartition, i64), Instant>,
    /// Since when the thread has had no records, and no task has waited for anything.
    quiet_since: Option<Instant>,
}

impl BatchScheduler {
    /// Forgets the thread's tasks, but not the failures of their partitions' leaders.
    pub fn reset(&mut self) {
        let mut completeness = std::mem::take(&mut self.completeness);
        completeness.watch(BTreeSet::new());
        *self = Self { completeness, ..Self::default() };
    }

    /// Ends the thread's idleness.
    pub fn set_busy(&mut self) {
        self.quiet_since = None;
    }
}

impl Worker<'_> {
    /// Returns the timeout for the next poll, and gives the consumer's fetches a matching timeout.
    pub fn adapt_timeouts(&mut self) -> Duration {
        let settings = &self.application.settings;
        let is_idle = self.batch.quiet_since.is_some_and(|since| since.elapsed() >= IDLE_AFTER);
        let reports_progress = is_idle && self.shared.tasks.lock().need_completeness();
        let idle_timeout = if reports_progress { IDLE_PROGRESS_TIMEOUT } else { IDLE_TIMEOUT };
        let minimum = if is_idle { idle_timeout } else { Duration::ZERO };
        // A fetch must return well before its request times out.
        let fetch_minimum = minimum.min(settings.consumer.client.request_timeout / 2);
        self.consumer.set_fetch_wait_max(settings.consumer.fetch_wait_max.max(fetch_minimum));
        if settings.threads > 1 && reports_progress {
            // Another thread's records can make this thread's progress awaited.
            return settings.poll_timeout;
        }
        settings.poll_timeout.max(minimum)
    }

    /// Gives each task a turn and sends the output to the producer.
    pub async fn process_batches(&mut self) -> Result<()> {
        self.set_batch_lags();
        self.set_fetched();
        self.confirm_completeness();
        let running = self.shared.tasks.lock().running_ids();
        for id in running {
            for _ in 0..BATCHES_PER_TURN {
                if !self.commit_if_urgent().await? {
                    return Ok(());
                }
                if !self.step(id).await? {
                    break;
                }
            }
        }
        self.track_blocked_inputs();
        // A long poll could make an open transaction time out.
        let is_in_transaction = self.shared.output.lock().await.is_in_transaction();
        self.track_idleness(is_in_transaction);
        Ok(())
    }

    fn set_fetched(&mut self) {
        let consumer = &mut self.consumer;
        self.shared.tasks.lock().set_fetched(|partition| {
            let offset = consumer.position(partition).now_or_never()?.ok()?;
            let topic_id = consumer.topic_id(partition).filter(|id| !id.is_zero());
            Some(ReadPosition {
                offset,
                end: consumer.lag(partition).map(|lag| offset + lag),
                compaction_horizon: consumer.compaction_horizon(partition),
                topic_id: topic_id.map(|id| u128::from_be_bytes(*id.as_bytes())),
            })
        });
    }

    /// Tells the stages that need it up to which time they have read their inputs.
    fn confirm_completeness(&mut self) {
        let mut tasks = self.shared.tasks.lock();
        let completeness = &mut self.batch.completeness;
        completeness.watch(tasks.partitions_to_confirm());
        let application = self.application;
        completeness.refresh(&application.admin, self.consumer.cluster(), &application.runtime);
        let confirmations = completeness.confirm(|partition| {
            let position = self.consumer.position(partition).now_or_never()?.ok()?;
            Some(tasks.next_batch_offset(partition).unwrap_or(position))
        });
        for (partition, confirmation) in confirmations {
            tasks.confirm(&partition, confirmation);
        }
    }

    fn track_idleness(&mut self, is_in_transaction: bool) {
        let mut tasks = self.shared.tasks.lock();
        let is_quiet = self.is_assigned
            && !is_in_transaction
            && !self.waits_for_state
            && !self.consumer.is_rebalancing()
            && self.handle.lagging_since().is_none()
            && tasks.are_idle()
            && !tasks.have_deferred()
            && tasks.partitions_to_confirm().is_empty();
        let since = self.batch.quiet_since.unwrap_or_else(Instant::now);
        self.batch.quiet_since = is_quiet.then_some(since);
    }

    fn track_blocked_inputs(&mut self) {
        let earlier = std::mem::take(&mut self.batch.waiting);
        let mut tasks = self.shared.tasks.lock();
        for partition in self.consumer.assignment() {
            if let Some(offset) = tasks.next_batch_offset(&partition) {
                let record = (partition, offset);
                let since = earlier.get(&record).copied().unwrap_or_else(Instant::now);
                self.batch.waiting.insert(record, since);
            }
        }
        *self.handle.blocked_since.lock() = self.batch.waiting.values().min().copied();
    }

    /// Returns a function that looks up an input's partition count without blocking. It uses the
    /// consumer's metadata, because the number of tasks follows that metadata.
    pub fn input_partition_count(&self) -> PartitionCount {
        let cluster = self.consumer.cluster().clone();
        Arc::new(move |topic| {
            let count = cluster.metadata().topic(topic).map_or(0, |topic| topic.partitions.len());
            Ok(i32::try_from(count).expect("partition numbers have 32 bits"))
        })
    }

    /// Passes the consumer's lags to the tasks. The end offset of a paused partition is out of date
    /// until the pending fetch and the next fetch have returned, so a lag of 0 means nothing.
    fn set_batch_lags(&mut self) {
        let now = Instant::now();
        let stale_for = 3 * self.application.settings.consumer.fetch_wait_max;
        let paused_at = &mut self.batch.paused_at;
        paused_at.retain(|_, time| now - *time < stale_for);
        paused_at.extend(self.consumer.paused().into_iter().map(|partition| (partition, now)));
        // A partition that has never been fetched has no end offset that could be out of date.
        paused_at.retain(|partition, _| self.consumer.lag(partition).is_some());
        self.shared.tasks.lock().set_lags(|partition| {
            self.consumer
                .lag(partition)
                .filter(|lag| *lag > 0 || !paused_at.contains_key(partition))
        });
    }

    /// Commits if the unwritten changes exceed their limit, or if the transaction could time out.
    /// Returns false if the changes still exceed their limit.
    async fn commit_if_urgent(&mut self) -> Result<bool> {
        let limit = self.application.settings.unwritten_bytes;
        let is_full = self.shared.tasks.lock().unwritten_bytes() > limit;
        let must_commit = self.must_commit() && (is_full || self.is_transaction_old());
        self.batch.awaits_commit = is_full && !must_commit;
        if must_commit {
            self.advance_idle_partitions().await?;
            self.commit().await?;
        }
        Ok(!self.batch.awaits_commit)
    }

    /// Processes one batch of each of a task's inputs, and ticks. Returns true if work remains.
    async fn step(&mut self, id: TaskId) -> Result<bool> {
        let started_at = Instant::now();
        let mut turn = Turn::default();
        let has_work = {
            let mut tasks = self.shared.tasks.lock();
            let Some(local) = tasks.get_mut(id) else { return Ok(false) };
            local.task.set_time(self.now());
            turn.run(&mut local.task, &mut self.spare_buffers)?;
            self.backlog.has_new_data |= local.task.has_deferred();
            local.task.has_work()
        };
        self.finish_turn(turn, started_at).await?;
        Ok(has_work)
    }
}
