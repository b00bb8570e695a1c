//! Restores stores from their changelogs: once before an active task starts, and continuously for
//! standby tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future;
use ottla_client::admin::OffsetSpec;
use ottla_client::{Consumer, ConsumerConfig, ConsumerRecord, TopicPartition};
use ottla_streams_core::Result;
use ottla_streams_core::task::TaskId;
use tokio::time::Instant;

use super::tasks::{TaskManager, TaskRole, to_input_record};
use crate::application::Application;
use crate::errors::client_error;
use crate::listeners::SuspendReason;
use crate::state_dir::{LeaderEpochs, Positions};
use crate::{batch_settings, topics};

/// Maximum bytes of restored rows that a task buffers before writing them to disk.
const UNWRITTEN_MAX: usize = 4 * 1024 * 1024;
/// Maximum time that restored rows are buffered before they are written to disk.
const UNWRITTEN_AGE: Duration = Duration::from_secs(10);

/// The changelog range that a store still has to restore.
#[derive(Clone, Debug)]
pub(super) struct Changelog {
    partition: TopicPartition,
    store: Arc<str>,
    start: i64,
    /// Exclusive end offset. `None` for a standby task, which keeps reading.
    end: Option<i64>,
    /// True if the changelog is also one of the task's source topics.
    is_source: bool,
    /// Number of records restored so far.
    records: u64,
}

impl Changelog {
    /// Returns the position at which restoration starts.
    pub fn first_position(&self) -> (TopicPartition, i64) {
        (self.partition.clone(), self.start)
    }

    /// Returns the number of offsets to restore.
    pub fn remaining(&self) -> i64 {
        self.end.map_or(0, |end| end - self.start)
    }
}

/// Reads the changelogs of tasks that are not running.
pub(super) struct Restorer {
    consumer: Consumer,
    changelogs: BTreeMap<TopicPartition, (TaskId, Changelog)>,
    saved_at: Instant,
    /// Time spent on disk writes since the last `take_saving_time`.
    saving_time: Duration,
    application: Arc<Application>,
}

impl Restorer {
    pub fn new(config: ConsumerConfig, application: Arc<Application>) -> Result<Self> {
        let consumer = Consumer::new(config).map_err(|error| client_error(&error))?;
        let changelogs = BTreeMap::new();
        let saved_at = Instant::now();
        let saving_time = Duration::ZERO;
        Ok(Self { consumer, changelogs, saved_at, saving_time, application })
    }

    /// Returns the changelog ranges to restore for stores at `positions`. Returns `None` if a
    /// position is out of range, which means that the local state does not match the changelog.
    ///
    /// `limits` holds the committed offsets of changelogs that are also source topics. Restoration
    /// stops there, because the task has yet to process the later records.
    pub async fn find_ranges(
        &mut self,
        changelogs: &BTreeMap<Arc<str>, TopicPartition>,
        positions: &Positions,
        limits: &Positions,
    ) -> Result<Option<Vec<Changelog>>> {
        let keys: Vec<_> = changelogs.values().cloned().collect();
        if keys.is_empty() {
            return Ok(Some(Vec::new()));
        }
        self.find_leaders(&keys).await?;
        let start_offsets = self.offsets(&keys, OffsetSpec::Earliest).await?;
        let end_offsets = self.offsets(&keys, OffsetSpec::Latest).await?;
        let mut found = Vec::new();
        for (store, partition) in changelogs {
            let first = start_offsets.get(partition).copied().unwrap_or(0);
            let end = end_offsets.get(partition).copied().unwrap_or(0);
            let start = positions.get(partition).copied().unwrap_or(first);
            if start < first || start > end {
                return Ok(None);
            }
            let limit = limits.get(partition).copied();
            let end = Some(limit.unwrap_or(end).max(start));
            let partition = partition.clone();
            let store = Arc::clone(store);
            let is_source = limit.is_some();
            found.push(Changelog { partition, store, start, end, is_source, records: 0 });
        }
        Ok(Some(found))
    }

    /// Asks several brokers for the current leaders. A stale leader could report too low an end
    /// offset, and the store would then miss the previous owner's last writes.
    async fn find_leaders(&self, changelogs: &[TopicPartition]) -> Result<()> {
        let topics: BTreeSet<&str> = changelogs.iter().map(|changelog| &*changelog.topic).collect();
        let topics: Vec<&str> = topics.into_iter().collect();
        let own = self.application.admin.cluster();
        let reader = self.consumer.cluster();
        let found = future::try_join(
            own.metadata_from_several(&topics),
            reader.metadata_from_several(&topics),
        );
        found.await.map(drop).map_err(|error| client_error(&error))
    }

    /// Lists changelog offsets. The end offset includes open transactions regardless of the
    /// consumer's isolation level. The previous owner's last transaction may still be waiting for
    /// its markers, and reading to this end offset makes the consumer wait for them.
    async fn offsets(&self, changelogs: &[TopicPartition], spec: OffsetSpec) -> Result<Positions> {
        let queries: Vec<_> =
            changelogs.iter().map(|changelog| (changelog.clone(), spec)).collect();
        Ok(topics::offsets(&self.application.admin, &queries).await?.into_iter().collect())
    }

    /// Starts reading a task's changelogs.
    pub async fn register(
        &mut self,
        task: TaskId,
        changelogs: Vec<Changelog>,
        role: TaskRole,
    ) -> Result<()> {
        let mut start_offsets = Vec::new();
        for mut changelog in changelogs {
            match role {
                TaskRole::Standby if changelog.is_source => continue,
                TaskRole::Standby => changelog.end = None,
                _ => {}
            }
            self.notify_start(&changelog);
            if changelog.end == Some(changelog.start) {
                self.notify_end(&changelog);
                continue;
            }
            tracing::info!(%task, ?role, changelog = %changelog.partition, start = changelog.start, end = changelog.end, "restoring a store");
            start_offsets.push((changelog.partition.clone(), changelog.start));
            self.changelogs.insert(changelog.partition.clone(), (task, changelog));
        }
        if start_offsets.is_empty() {
            return Ok(());
        }
        self.assign().await?;
        for (partition, start) in start_offsets {
            self.consumer.seek(&partition, start).map_err(|error| client_error(&error))?;
        }
        Ok(())
    }

    /// Promotes a standby task to active by bounding its changelogs at their current end offsets.
    pub async fn promote(&mut self, task: TaskId) -> Result<()> {
        let own: Vec<_> = self
            .changelogs
            .values()
            .filter(|(owner, _)| *owner == task)
            .map(|(_, changelog)| changelog.partition.clone())
            .collect();
        if own.is_empty() {
            return Ok(());
        }
        self.find_leaders(&own).await?;
        for (partition, end) in self.offsets(&own, OffsetSpec::Latest).await? {
            let Some((_, changelog)) = self.changelogs.get_mut(&partition) else { continue };
            changelog.end = Some(end);
            changelog.records = 0;
            let changelog = changelog.clone();
            self.application.listeners.standby(|listener| {
                listener.on_update_suspended(&partition, &changelog.store, SuspendReason::Promoted);
            });
            self.notify_start(&changelog);
        }
        Ok(())
    }

    fn notify_start(&self, changelog: &Changelog) {
        let Changelog { partition, store, start, end, .. } = changelog;
        let listeners = &self.application.listeners;
        match end {
            Some(end) => listeners
                .restore(|listener| listener.on_restore_start(partition, store, *start, *end)),
            None => {
                listeners.standby(|listener| listener.on_update_start(partition, store, *start));
            }
        }
    }

    fn notify_end(&self, changelog: &Changelog) {
        let Changelog { partition, store, records, .. } = changelog;
        self.application
            .listeners
            .restore(|listener| listener.on_restore_end(partition, store, *records));
    }

    /// Notifies the listeners that a changelog is no longer being read.
    fn notify_suspended(&self, changelog: &Changelog) {
        let Changelog { partition, store, end, records, .. } = changelog;
        let listeners = &self.application.listeners;
        match end {
            Some(_) => listeners
                .restore(|listener| listener.on_restore_suspended(partition, store, *records)),
            None => listeners.standby(|listener| {
                listener.on_update_suspended(partition, store, SuspendReason::Migrated);
            }),
        }
    }

    /// Stops restoring all tasks that are not in `tasks`.
    pub async fn retain(&mut self, tasks: &BTreeSet<TaskId>) -> Result<()> {
        let is_gone =
            |_: &TopicPartition, changelog: &mut (TaskId, Changelog)| !tasks.contains(&changelog.0);
        let gone: Vec<_> = self.changelogs.extract_if(.., is_gone).collect();
        gone.iter().for_each(|(_, (_, changelog))| self.notify_suspended(changelog));
        if gone.is_empty() { Ok(()) } else { self.assign().await }
    }

    async fn assign(&mut self) -> Result<()> {
        let partitions: Vec<_> = self.changelogs.keys().cloned().collect();
        self.consumer.assign(&partitions).await.map_err(|error| client_error(&error))
    }

    /// Returns true while any of the task's changelogs is being read.
    pub fn is_restoring(&self, task: TaskId) -> bool {
        self.changelogs.values().any(|(owner, _)| *owner == task)
    }

    /// Returns the task's total changelog lag, or `None` if it is unknown or the changelogs are not
    /// being read.
    pub fn lag(&self, task: TaskId) -> Option<i64> {
        let own = self.changelogs.iter().filter(|(_, (owner, _))| *owner == task);
        let lags = own.map(|(partition, _)| self.consumer.lag(partition));
        lags.sum::<Option<i64>>().filter(|_| self.is_restoring(task))
    }

    /// Returns true while an active task is restoring.
    pub fn is_restoring_active(&self) -> bool {
        self.changelogs.values().any(|(_, changelog)| changelog.end.is_some())
    }

    /// True if there is nothing to read.
    pub fn is_idle(&self) -> bool {
        self.changelogs.is_empty()
    }

    /// Returns the time spent on disk writes since the last call.
    pub fn take_saving_time(&mut self) -> Duration {
        std::mem::take(&mut self.saving_time)
    }

    /// Polls the changelogs once and applies the records. Returns the number of records.
    pub async fn step(&mut self, tasks: &parking_lot::Mutex<TaskManager>) -> Result<u64> {
        if self.is_idle() {
            return Ok(0);
        }
        let timeout =
            if self.is_restoring_active() { Duration::from_millis(10) } else { Duration::ZERO };
        let records = self.consumer.poll(timeout).await.map_err(|error| client_error(&error))?;
        let mut positions = Positions::new();
        for partition in self.changelogs.keys() {
            let position =
                self.consumer.position(partition).await.map_err(|error| client_error(&error))?;
            positions.insert(partition.clone(), position);
        }
        let read = records.len() as u64;
        self.apply_records(records, &mut positions, &mut tasks.lock())?;
        if self.changelogs.len() != positions.len() {
            self.assign().await?;
        }
        Ok(read)
    }

    /// Applies changelog records to the stores.
    fn apply_records(
        &mut self,
        records: Vec<ConsumerRecord>,
        positions: &mut Positions,
        tasks: &mut TaskManager,
    ) -> Result<()> {
        let mut applied: Vec<(TopicPartition, u64)> = Vec::new();
        let mut records = records.into_iter().peekable();
        // Records from the same partition are contiguous.
        while let Some(partition) = records.peek().map(ConsumerRecord::topic_partition) {
            let is_next = |record: &ConsumerRecord| {
                record.partition == partition.partition && record.topic == partition.topic
            };
            let found = self.changelogs.get(&partition);
            let mut task = found.and_then(|(owner, _)| tasks.get_mut(*owner));
            let mut count = 0;
            while let Some(record) = records.next_if(is_next) {
                let Some((_, changelog)) = found else { continue };
                if changelog.end.is_some_and(|end| record.offset >= end) {
                    continue;
                }
                count += 1;
                if let Some(task) = &mut task {
                    task.task.restore(&changelog.store, &to_input_record(record))?;
                }
            }
            if count > 0 {
                applied.push((partition, count));
            }
        }
        for (partition, position) in &mut *positions {
            // Records at or after the end offset were skipped.
            let end = self.changelogs.get(partition).and_then(|(_, changelog)| changelog.end);
            *position = end.map_or(*position, |end| end.min(*position));
        }
        let owner =
            |(partition, _): &(TopicPartition, u64)| Some(self.changelogs.get(partition)?.0);
        let received: BTreeSet<_> = applied.iter().filter_map(owner).collect();
        for (partition, records) in applied {
            let next = positions.get(&partition).copied().unwrap_or_default();
            self.notify_batch(&partition, next, records);
        }
        self.save(tasks, positions, &received)
    }

    /// Notifies the listeners of a restored batch.
    fn notify_batch(&mut self, partition: &TopicPartition, next: i64, records: u64) {
        let Some((_, changelog)) = self.changelogs.get_mut(partition) else { return };
        changelog.records += records;
        let store = &changelog.store;
        let listeners = &self.application.listeners;
        match changelog.end {
            Some(_) => listeners
                .restore(|listener| listener.on_batch_restored(partition, store, next, records)),
            None => listeners
                .standby(|listener| listener.on_batch_loaded(partition, store, next, records)),
        }
    }

    /// Finishes fully restored changelogs. Writes a task's buffered rows to disk if it is done or a
    /// size or age limit is reached. `received` has the tasks that have new records.
    fn save(
        &mut self,
        tasks: &mut TaskManager,
        positions: &Positions,
        received: &BTreeSet<TaskId>,
    ) -> Result<()> {
        let owners: BTreeSet<_> = self.changelogs.values().map(|(owner, _)| *owner).collect();
        let is_done = |partition: &TopicPartition, (_, changelog): &mut (TaskId, Changelog)| {
            changelog.end.is_some_and(|end| positions[partition] >= end)
        };
        let done: Vec<_> = self.changelogs.extract_if(.., is_done).collect();
        done.iter().for_each(|(_, (_, changelog))| self.notify_end(changelog));
        let is_due = self.saved_at.elapsed() >= UNWRITTEN_AGE;
        if is_due {
            self.saved_at = Instant::now();
        }
        let unwritten_max = if self.application.has_batch_stages() {
            batch_settings::RESTORED_BYTES
                / (owners.len() * self.application.settings.threads).max(1)
        } else {
            UNWRITTEN_MAX
        };
        for owner in owners {
            let is_restored = !self.is_restoring(owner);
            let Some(task) = tasks.get_mut(owner) else { continue };
            if task.role == TaskRole::Standby
                && received.contains(&owner)
                && self.lag(owner) == Some(0)
            {
                // A lag of 0 can be outdated, unless records have just arrived.
                task.current_at = Some(self.consumer.cluster().now_ms());
            }
            let own = self.changelogs.values().filter(|(id, _)| *id == owner);
            let left = own.filter_map(|(_, changelog)| {
                Some(changelog.end? - positions[&changelog.partition])
            });
            task.records_to_restore = left.sum();
            if is_due || is_restored || task.task.unwritten_bytes() > unwritten_max {
                let started_at = Instant::now();
                task.save(positions, &LeaderEpochs::known_to([self.consumer.cluster()]))?;
                self.saving_time += started_at.elapsed();
            } else {
                task.advance(positions);
            }
        }
        Ok(())
    }
}
