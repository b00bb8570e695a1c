//! A thread's tasks, with their input partitions, offsets and local state.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ottla_client::admin::{OffsetAndMetadata, TopicOffset};
use ottla_client::{ConsumerRecord, TopicPartition, Uuid};
use ottla_streams_core::metrics::number;
use ottla_streams_core::task::batch::{Confirmation, OutputEnds, ReadPosition};
use ottla_streams_core::task::{
    InputRecord, ObservedTimes, ProducerRecord, PunctuationType, Task, TaskId,
};
use ottla_streams_core::{Metric, Result};

use super::offset_metadata::OffsetMetadata;
use super::output::CommitOffsets;
use crate::progress::{Entry, LastCommit};
use crate::state_dir::{LeaderEpochs, Positions, TaskState};

/// Maximum number of records that a task processes before other tasks run and its output is sent.
pub(super) const RECORDS_PER_TURN: usize = 250;

/// The role in which a thread holds a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TaskRole {
    /// Keeps the stores up to date for failover.
    Standby,
    /// Active, but still restoring its stores.
    Restoring,
    /// Active and processing records.
    Running,
}

/// The counters and output of one turn, in which every task runs once.
#[derive(Default)]
pub(crate) struct Turn {
    pub processed: u64,
    pub punctuated: u64,
    pub punctuation_time: Duration,
    /// Output records, grouped by task.
    pub produced: Vec<Vec<ProducerRecord>>,
}

impl Turn {
    /// Processes a task's records, runs its punctuations and collects its output. `spare` supplies
    /// reusable output buffers.
    pub fn run(&mut self, task: &mut Task, spare: &mut Vec<Vec<ProducerRecord>>) -> Result<()> {
        self.process(task)?;
        self.punctuate(task)?;
        let mut produced = spare.pop().unwrap_or_default();
        task.exchange_produced(&mut produced);
        self.produced.push(produced);
        Ok(())
    }

    /// Processes up to `RECORDS_PER_TURN` records for a task, or one batch of each input.
    pub fn process(&mut self, task: &mut Task) -> Result<()> {
        if task.has_batch_stages() {
            self.processed += task.process_batches()? as u64;
            return Ok(());
        }
        for _ in 0..RECORDS_PER_TURN {
            if !task.process()? {
                break;
            }
            self.processed += 1;
        }
        Ok(())
    }

    /// Runs any of the task's punctuations that are due.
    pub fn punctuate(&mut self, task: &mut Task) -> Result<()> {
        let before = task.punctuations();
        let started_at = Instant::now();
        task.punctuate(PunctuationType::StreamTime)?;
        task.punctuate(PunctuationType::WallClockTime)?;
        let punctuated = task.punctuations() - before;
        if punctuated > 0 {
            self.punctuated += punctuated;
            self.punctuation_time += started_at.elapsed();
        }
        Ok(())
    }
}

/// A task that hosts a replica of a queried store.
pub(crate) struct StoreReplica<'a> {
    pub id: TaskId,
    pub role: TaskRole,
    pub task: &'a mut Task,
}

/// A task assigned to this thread.
pub(crate) struct LocalTask {
    pub task: Task,
    pub partitions: BTreeSet<TopicPartition>,
    pub role: TaskRole,
    /// The ID of the topic that each partition's offsets refer to.
    topic_ids: BTreeMap<TopicPartition, Uuid>,
    /// Offsets of processed but uncommitted records.
    offsets: BTreeMap<TopicPartition, i64>,
    /// The consumer's positions in partitions without buffered records, for the next commit.
    idle_positions: BTreeMap<TopicPartition, i64>,
    /// Last known committed offsets.
    committed: BTreeMap<TopicPartition, i64>,
    /// The processor and operator times that were committed with every offset in `committed`.
    committed_times: (BTreeMap<String, i64>, ObservedTimes),
    /// The entries that this task has last written to the progress topic.
    stored_progress: BTreeMap<TopicPartition, LastCommit>,
    /// Changelog partitions by store.
    changelogs: BTreeMap<Arc<str>, TopicPartition>,
    /// The changelog positions that the stores reflect.
    positions: Positions,
    /// On-disk stores, if the task has any.
    state: Option<TaskState>,
    /// Number of changelog records left to restore.
    pub records_to_restore: i64,
    /// When the stores were last known to have all records of their changelogs, apart from those
    /// that an active task is restoring.
    pub current_at: Option<i64>,
    /// The wall-clock time and the instant at which the local state was opened.
    opened_at: Option<(i64, Instant)>,
}

impl LocalTask {
    pub fn new(
        task: Task,
        partitions: BTreeSet<TopicPartition>,
        role: TaskRole,
        changelogs: BTreeMap<Arc<str>, TopicPartition>,
        state: Option<TaskState>,
        positions: Positions,
    ) -> Self {
        let mut local = Self {
            task,
            partitions: BTreeSet::new(),
            role,
            topic_ids: BTreeMap::new(),
            offsets: BTreeMap::new(),
            committed: BTreeMap::new(),
            committed_times: Default::default(),
            idle_positions: BTreeMap::new(),
            stored_progress: BTreeMap::new(),
            changelogs,
            positions,
            state,
            records_to_restore: 0,
            current_at: None,
            opened_at: None,
        };
        local.set_partitions(partitions);
        local
    }

    /// Notes that the local state was opened at this wall-clock time. An active task restores
    /// everything that existed then.
    pub fn set_opened_at(&mut self, time_ms: i64) {
        self.opened_at = Some((time_ms, Instant::now()));
        self.current_at = (self.role != TaskRole::Standby).then_some(time_ms);
    }

    /// Replaces the task's input partitions.
    fn set_partitions(&mut self, partitions: BTreeSet<TopicPartition>) {
        let topics = partitions.iter().map(|partition| Arc::clone(&partition.topic)).collect();
        self.task.read_topics(&topics);
        if self.task.has_batch_stages() {
            topics.iter().for_each(|topic| self.task.set_lag(topic, None));
        }
        self.topic_ids.retain(|partition, _| partitions.contains(partition));
        self.offsets.retain(|partition, _| partitions.contains(partition));
        self.committed.retain(|partition, _| partitions.contains(partition));
        self.stored_progress.retain(|partition, _| partitions.contains(partition));
        self.idle_positions.clear();
        // Recommit the times, in case only a removed partition carried them.
        self.committed_times = Default::default();
        self.partitions = partitions;
    }

    /// Continues a partition at the start of a new topic of the same name. The old topic's buffered
    /// records are discarded, but time does not go back.
    fn restart_partition(&mut self, partition: &TopicPartition, topic_id: Uuid) {
        let time = self.task.partition_time(&partition.topic);
        let all = self.partitions.clone();
        self.set_partitions(all.iter().filter(|other| *other != partition).cloned().collect());
        self.set_partitions(all);
        self.task.set_partition_time(&partition.topic, time);
        self.set_start_offset(partition.clone(), topic_id, 0);
    }

    /// Resumes from the offsets and times of the last commit.
    pub fn resume_from(&mut self, committed: &[TopicOffset]) {
        for TopicOffset { partition, topic_id, offset } in committed {
            self.resume_times(partition, &offset.metadata);
            self.task.set_position(&partition.topic, partition.partition, offset.offset);
            self.topic_ids.insert(partition.clone(), *topic_id);
            self.committed.insert(partition.clone(), offset.offset);
        }
    }

    fn resume_times(&mut self, partition: &TopicPartition, metadata: &str) {
        let metadata = OffsetMetadata::decode(metadata);
        self.task.set_partition_time(&partition.topic, metadata.partition_time);
        self.task.add_processor_metadata(&metadata.processors);
        self.task.add_observed_times(&metadata.observed);
    }

    /// Sets a partition's starting offset and marks it as needing a commit.
    fn set_start_offset(&mut self, partition: TopicPartition, topic_id: Uuid, offset: i64) {
        self.task.set_position(&partition.topic, partition.partition, offset);
        self.topic_ids.insert(partition.clone(), topic_id);
        self.offsets.insert(partition, offset);
    }

    /// Takes over the consumer's position if the task has processed all records before it.
    fn advance_if_idle(&mut self, partition: TopicPartition, topic_id: Uuid, offset: i64) {
        let known_id = self.topic_ids.entry(partition.clone()).or_insert(Uuid::ZERO);
        if *known_id == Uuid::ZERO {
            *known_id = topic_id;
        }
        if *known_id == topic_id && self.task.waiting_records(&partition.topic) == 0 {
            self.idle_positions.insert(partition, offset);
        }
    }

    fn times(&self) -> (BTreeMap<String, i64>, ObservedTimes) {
        (self.task.processor_metadata().clone(), self.task.observed_times())
    }

    fn metadata(&self, partition: &TopicPartition) -> String {
        let (processors, observed) = self.times();
        let partition_time = self.task.partition_time(&partition.topic);
        OffsetMetadata { partition_time, processors, observed }.encode()
    }

    /// Returns the offsets to commit, with their metadata. Changed times are committed on every
    /// partition, because any single partition may disappear.
    fn offsets_to_commit(&self) -> CommitOffsets {
        let mut offsets = self.offsets.clone();
        if self.times() != self.committed_times {
            for (partition, offset) in &self.committed {
                offsets.entry(partition.clone()).or_insert(*offset);
            }
        }
        offsets.into_iter().map(|(partition, offset)| self.with_times(partition, offset)).collect()
    }

    fn with_times(&self, partition: TopicPartition, offset: i64) -> TopicOffset {
        let metadata = self.metadata(&partition);
        let topic_id = self.topic_ids.get(&partition).copied().unwrap_or(Uuid::ZERO);
        let offset = OffsetAndMetadata { offset, leader_epoch: None, metadata };
        TopicOffset { partition, topic_id, offset }
    }

    /// Returns the entries for the progress topic that have changed since the last call.
    fn take_progress(&mut self) -> Vec<Entry> {
        let mut entries = Vec::new();
        for (partition, topic_id) in &self.topic_ids {
            let offset = self.offsets.get(partition).or_else(|| self.committed.get(partition));
            let Some(&offset) = offset else { continue };
            let metadata = self.metadata(partition);
            let commit = LastCommit { topic_id: *topic_id, offset, metadata };
            if self.stored_progress.get(partition) != Some(&commit) {
                self.stored_progress.insert(partition.clone(), commit.clone());
                entries.push(Entry::Partition(partition.clone(), commit));
            }
        }
        entries
    }

    /// Records the changelog positions that the stores have reached.
    pub fn advance(&mut self, positions: &Positions) {
        for changelog in self.changelogs.values() {
            // A source topic may double as a changelog.
            let position = self.offsets.get(changelog).or_else(|| positions.get(changelog));
            self.positions.extend(position.map(|position| (changelog.clone(), *position)));
        }
    }

    /// Writes the persistent stores' changes together with their changelog positions. Positions are
    /// not saved for in-memory stores, because those stores are empty after a restart.
    pub fn save(&mut self, positions: &Positions, epochs: &LeaderEpochs) -> Result<()> {
        self.advance(positions);
        let Some(state) = &self.state else { return Ok(()) };
        let mut changes = Vec::new();
        let mut written = Positions::new();
        for store in self.task.stores_on_disk() {
            let changed = self.task.take_changes(&store)?;
            let position =
                self.changelogs.get(&store).and_then(|key| self.positions.get_key_value(key));
            written.extend(position.map(|(changelog, position)| (changelog.clone(), *position)));
            if !changed.is_empty() {
                changes.push((store, changed));
            }
        }
        if self.role == TaskRole::Running && !changes.is_empty() {
            // A commit without changes does not prove that the task still belongs to this thread.
            self.current_at = self.opened_at.map(|(time_ms, instant)| {
                time_ms + i64::try_from(instant.elapsed().as_millis()).unwrap_or(0)
            });
        }
        state.write(changes, &written, epochs)?;
        match self.current_at {
            Some(time_ms) if self.role != TaskRole::Restoring => state.set_current_at(time_ms),
            _ => Ok(()),
        }
    }
}

/// A thread's tasks, indexed by task ID and by input partition.
#[derive(Default)]
pub(crate) struct TaskManager {
    tasks: BTreeMap<TaskId, LocalTask>,
    owners: HashMap<TopicPartition, TaskId>,
    /// Offsets committed since the last `take_committed`.
    committed: BTreeMap<TopicPartition, i64>,
}

impl TaskManager {
    pub fn add(&mut self, id: TaskId, task: LocalTask) {
        self.owners.extend(task.partitions.iter().map(|partition| (partition.clone(), id)));
        self.tasks.insert(id, task);
    }

    /// Closes a task.
    pub fn remove(&mut self, id: TaskId) {
        if let Some(mut removed) = self.tasks.remove(&id) {
            if removed.role == TaskRole::Running {
                removed.task.close();
            }
            self.owners.retain(|_, owner| *owner != id);
        }
    }

    /// Divides the cache budget evenly among ordinary tasks. Of batch tasks, the stateless tasks
    /// share a quarter, and the active stateful tasks share the rest.
    pub fn limit_caches(&mut self, bytes: usize) {
        let count = self.tasks.len();
        let stateless = self.tasks.values().filter(|task| task.changelogs.is_empty()).count();
        let stateful = self.by_role().0.len().saturating_sub(stateless);
        for LocalTask { task, changelogs, .. } in self.tasks.values_mut() {
            let share = if !task.has_batch_stages() {
                bytes / count
            } else if changelogs.is_empty() {
                bytes / 4 / stateless
            } else {
                bytes / 4 * 3 / stateful.max(1)
            };
            task.limit_caches(share);
        }
    }

    pub fn ids(&self) -> BTreeSet<TaskId> {
        self.tasks.keys().copied().collect()
    }

    pub fn roles(&self) -> BTreeMap<TaskId, TaskRole> {
        self.tasks.iter().map(|(id, task)| (*id, task.role)).collect()
    }

    pub fn get_mut(&mut self, id: TaskId) -> Option<&mut LocalTask> {
        self.tasks.get_mut(&id)
    }

    /// Returns the tasks that read any of the partitions.
    fn owners_of(&self, partitions: &[TopicPartition]) -> BTreeSet<TaskId> {
        partitions.iter().filter_map(|partition| self.owners.get(partition)).copied().collect()
    }

    fn running(&mut self) -> impl Iterator<Item = &mut LocalTask> {
        self.tasks.values_mut().filter(|task| task.role == TaskRole::Running)
    }

    /// Returns a subtopology's tasks, regardless of role.
    pub fn in_subtopology(&mut self, subtopology: i32) -> impl Iterator<Item = &mut LocalTask> {
        let ids = TaskId::new(subtopology, 0)..=TaskId::new(subtopology, i32::MAX);
        self.tasks.range_mut(ids).map(|(_, task)| task)
    }

    /// Returns true if no active task is restoring.
    pub fn are_all_running(&self) -> bool {
        self.tasks.values().all(|task| task.role != TaskRole::Restoring)
    }

    /// Sets a task's input partitions. Returns the partitions that were added.
    pub fn assign(
        &mut self,
        id: TaskId,
        partitions: BTreeSet<TopicPartition>,
    ) -> Vec<TopicPartition> {
        let Some(task) = self.tasks.get_mut(&id) else { return Vec::new() };
        if task.partitions == partitions {
            return Vec::new();
        }
        self.owners.retain(|_, owner| *owner != id);
        self.owners.extend(partitions.iter().map(|partition| (partition.clone(), id)));
        let added = partitions.difference(&task.partitions).cloned().collect();
        task.set_partitions(partitions);
        added
    }

    fn owner_mut(&mut self, partition: &TopicPartition) -> Option<&mut LocalTask> {
        self.tasks.get_mut(self.owners.get(partition)?)
    }

    /// Continues a partition at the start of a new topic of the same name. Returns true if the old
    /// topic was also the changelog of a store.
    pub fn restart_partition(&mut self, partition: &TopicPartition, topic_id: Uuid) -> bool {
        let Some(task) = self.owner_mut(partition) else { return false };
        task.restart_partition(partition, topic_id);
        task.changelogs.values().any(|changelog| changelog == partition)
    }

    /// Resumes the times that a task had at a commit that the group no longer has.
    pub fn resume_times(&mut self, partition: &TopicPartition, commit: &LastCommit) {
        if let Some(task) = self.owner_mut(partition) {
            task.resume_times(partition, &commit.metadata);
        }
    }

    /// Sets the topic IDs and starting offsets for partitions that have no committed offset. Returns
    /// the offsets to commit.
    pub fn set_start_offsets(
        &mut self,
        offsets: Vec<(TopicPartition, Uuid, i64)>,
    ) -> CommitOffsets {
        let new: Vec<_> = offsets.iter().map(|(partition, ..)| partition.clone()).collect();
        for (partition, topic_id, offset) in offsets {
            if let Some(task) = self.owner_mut(&partition) {
                task.set_start_offset(partition, topic_id, offset);
            }
        }
        let owners = self.owners_of(&new);
        let to_commit = owners.iter().flat_map(|owner| self.tasks[owner].offsets_to_commit());
        to_commit.filter(|offset| new.contains(&offset.partition)).collect()
    }

    /// Passes the consumer's positions to the running tasks, directly before a commit.
    pub fn advance_idle_partitions(&mut self, positions: Vec<(TopicPartition, Uuid, i64)>) {
        for (partition, topic_id, offset) in positions {
            let task = self.owner_mut(&partition).filter(|task| task.role == TaskRole::Running);
            if let Some(task) = task {
                task.advance_if_idle(partition, topic_id, offset);
            }
        }
    }

    /// Removes partitions from their tasks, and closes any task that has no partitions left.
    pub fn revoke(&mut self, partitions: &[TopicPartition]) {
        for id in self.owners_of(partitions) {
            let own = self.tasks.get(&id).map(|task| task.partitions.clone()).unwrap_or_default();
            let left: BTreeSet<_> =
                own.into_iter().filter(|partition| !partitions.contains(partition)).collect();
            if left.is_empty() {
                self.remove(id);
            } else {
                self.assign(id, left);
            }
        }
    }

    /// Closes all tasks.
    pub fn clear(&mut self) {
        self.ids().into_iter().for_each(|id| self.remove(id));
    }

    /// Buffers records in their tasks. Returns the first offset of each partition that has no task.
    pub fn add_records(
        &mut self,
        records: Vec<ConsumerRecord>,
    ) -> Result<Vec<(TopicPartition, i64)>> {
        let mut unread: Vec<(TopicPartition, i64)> = Vec::new();
        let mut records = records.into_iter();
        while let Some(first) = records.as_slice().first() {
            let partition = first.topic_partition();
            let offset = first.offset;
            let is_same = |record: &&ConsumerRecord| {
                record.partition == first.partition
                    && (Arc::ptr_eq(&record.topic, &first.topic) || record.topic == first.topic)
            };
            let count = records.as_slice().iter().take_while(is_same).count();
            let run = records.by_ref().take(count);
            match self.owner_mut(&partition) {
                Some(task) => task.task.add_records(run.map(to_input_record))?,
                None => {
                    run.for_each(drop);
                    unread.push((partition, offset));
                }
            }
        }
        Ok(unread)
    }

    /// Returns the input partitions of the active tasks that match a predicate.
    pub fn partitions_of(&self, predicate: impl Fn(&TaskId) -> bool) -> Vec<TopicPartition> {
        let tasks =
            self.tasks.iter().filter(|(id, task)| task.role != TaskRole::Standby && predicate(id));
        tasks.flat_map(|(_, task)| task.partitions.iter().cloned()).collect()
    }

    /// Returns true if no task is restoring or has buffered records.
    pub fn are_idle(&self) -> bool {
        self.are_all_running() && self.tasks.values().all(|task| !task.task.has_records())
    }

    /// Returns true if any task is ready to process a record.
    pub fn have_work(&mut self) -> bool {
        self.running().any(|task| task.task.has_work())
    }

    /// Returns true if a batch stage has results that may not have left its task.
    pub fn have_deferred(&mut self) -> bool {
        self.running().any(|task| task.task.has_deferred())
    }

    /// Returns the offset of the first record of a partition that a batch stage has not consumed yet.
    pub fn next_batch_offset(&mut self, partition: &TopicPartition) -> Option<i64> {
        let task = &self.owner_mut(partition)?.task;
        task.next_batch_offset(&partition.topic).filter(|_| task.has_batch_stages())
    }

    /// Returns true if any running task ever needs to know how complete its input is.
    pub fn need_completeness(&mut self) -> bool {
        self.running().any(|task| task.task.needs_completeness())
    }

    /// Returns the partitions of the running tasks that are waiting to know how complete their input is.
    pub fn partitions_to_confirm(&mut self) -> BTreeSet<TopicPartition> {
        let tasks = self.running().filter(|task| task.task.awaits_completeness());
        tasks.flat_map(|task| task.partitions.iter().cloned()).collect()
    }

    /// Tells a partition's task how much of the partition it has read.
    pub fn confirm(&mut self, partition: &TopicPartition, confirmation: Confirmation) {
        if let Some(task) = self.owner_mut(partition) {
            task.task.confirm(&partition.topic, confirmation);
        }
    }

    /// Passes the consumer's positions to the tasks that run a batch stage.
    pub fn set_fetched(
        &mut self,
        mut position: impl FnMut(&TopicPartition) -> Option<ReadPosition>,
    ) {
        for LocalTask { task, partitions, .. } in self.batch_tasks() {
            partitions.iter().for_each(|key| task.set_fetched(&key.topic, position(key)));
        }
    }

    /// Returns a topic whose end offsets a batch stage needs with the next commit.
    pub fn topic_to_list(&mut self) -> Option<Arc<str>> {
        self.batch_tasks().find_map(|local| local.task.topic_to_list())
    }

    /// Returns any one offset that a batch stage has committed.
    pub fn committed_batch_offset(&mut self) -> Option<TopicOffset> {
        self.batch_tasks().find_map(|local| {
            let (partition, offset) = local.committed.first_key_value()?;
            Some(local.with_times(partition.clone(), *offset))
        })
    }

    /// Tells the batch stages that a transaction was committed.
    pub fn on_transaction(&mut self, ends: impl FnOnce() -> OutputEnds) -> Result<()> {
        let mut tasks = self.batch_tasks().peekable();
        if tasks.peek().is_none() {
            return Ok(());
        }
        let ends = ends();
        tasks.try_for_each(|local| local.task.committed(&ends))
    }

    fn batch_tasks(&mut self) -> impl Iterator<Item = &mut LocalTask> {
        self.running().filter(|local| local.task.has_batch_stages())
    }

    /// Returns the active and standby task IDs.
    pub fn by_role(&self) -> (BTreeSet<TaskId>, BTreeSet<TaskId>) {
        self.tasks.keys().partition(|id| self.tasks[id].role != TaskRole::Standby)
    }

    /// Returns each store with its changelog and position. The position is `None` for running
    /// tasks, which are caught up.
    pub fn store_positions(&self) -> Vec<(Arc<str>, TopicPartition, Option<i64>)> {
        let mut positions = Vec::new();
        for task in self.tasks.values() {
            for (store, changelog) in &task.changelogs {
                let position = task.positions.get(changelog).copied().unwrap_or(0);
                let position = (task.role != TaskRole::Running).then_some(position);
                positions.push((Arc::clone(store), changelog.clone(), position));
            }
        }
        positions
    }

    /// Returns the sum of each task's changelog positions, or `None` for a running task, which is
    /// caught up.
    pub fn offset_sums(&self) -> Vec<(TaskId, Option<i64>)> {
        let sum = |task: &LocalTask| {
            (task.role != TaskRole::Running).then(|| task.positions.values().sum())
        };
        self.tasks.iter().map(|(id, task)| (*id, sum(task))).collect()
    }

    /// Returns the approximate size of each running task's persistent stores.
    pub fn state_sizes(&self) -> Vec<(TaskId, u64)> {
        let running = self.tasks.iter().filter(|(_, task)| task.role == TaskRole::Running);
        running
            .filter_map(|(id, task)| Some((*id, task.state.as_ref()?.approximate_bytes())))
            .collect()
    }

    /// Returns the metrics for all tasks, with the thread's tags prepended.
    pub fn metrics(&mut self, thread: &[(&'static str, String)]) -> Vec<Metric> {
        let mut metrics = Vec::new();
        for (id, task) in &mut self.tasks {
            metrics.append(&mut task.task.metrics(thread.to_vec()));
            if task.role != TaskRole::Standby {
                let tags = [thread, &[("task-id", id.to_string())]].concat();
                let name = "restore-remaining-records-total";
                let left = number(u64::try_from(task.records_to_restore).unwrap_or_default());
                metrics.push(Metric::number("stream-task-metrics", name, &tags, left));
            }
        }
        metrics
    }

    /// Gives each running task a turn. `spare` supplies reusable output buffers.
    pub fn process(&mut self, now: i64, spare: &mut Vec<Vec<ProducerRecord>>) -> Result<Turn> {
        let mut turn = Turn::default();
        for LocalTask { task, .. } in self.running() {
            task.set_time(now);
            turn.run(task, spare)?;
        }
        Ok(turn)
    }

    /// Calls `visit` for each task that hosts `store`.
    pub fn for_each_replica(&mut self, store: &str, mut visit: impl FnMut(StoreReplica<'_>)) {
        for (id, LocalTask { task, role, .. }) in &mut self.tasks {
            if task.has_store(store) {
                visit(StoreReplica { id: *id, role: *role, task });
            }
        }
    }

    /// Returns true if a processor requested a commit or unwritten changes exceed `unwritten_max`
    /// bytes.
    pub fn needs_commit(&mut self, unwritten_max: usize) -> bool {
        self.running().any(|task| task.task.wants_commit())
            || self.unwritten_bytes() > unwritten_max
    }

    /// Returns the size of the running tasks' unwritten changes and held records.
    pub fn unwritten_bytes(&mut self) -> usize {
        self.running().map(|task| task.task.unwritten_bytes()).sum()
    }

    /// Returns the IDs of the running tasks, the only tasks that commit.
    pub fn running_ids(&self) -> Vec<TaskId> {
        let running = self.tasks.iter().filter(|(_, task)| task.role == TaskRole::Running);
        running.map(|(id, _)| *id).collect()
    }

    /// Flushes a task's caches. Returns the resulting records and the offsets to commit.
    pub fn prepare_commit(&mut self, id: TaskId) -> Result<(Vec<ProducerRecord>, CommitOffsets)> {
        let Some(task) = self.tasks.get_mut(&id) else { return Ok(Default::default()) };
        let processed = task.task.commit()?.into_iter();
        task.offsets.extend(
            processed
                .map(|((topic, partition), offset)| (TopicPartition { topic, partition }, offset)),
        );
        for (partition, position) in std::mem::take(&mut task.idle_positions) {
            if task.offsets.get(&partition).or(task.committed.get(&partition)) != Some(&position) {
                task.offsets.insert(partition, position);
            }
        }
        Ok((task.task.take_produced(), task.offsets_to_commit()))
    }

    /// Returns the records for the progress topic that belong to the commit being prepared.
    pub fn take_progress(&mut self, topic: &Arc<str>) -> Vec<ProducerRecord> {
        let entries = self.running().flat_map(LocalTask::take_progress);
        let record = |(key, value)| ProducerRecord {
            topic: Arc::clone(topic),
            partition: Some(0),
            partition_by: None,
            key: Some(key),
            value: Some(value),
            timestamp: None,
            headers: Vec::new(),
        };
        entries.map(|entry| record(entry.encode())).collect()
    }

    /// Writes the stores of all running tasks to disk. `written` holds their changelog end offsets.
    pub fn save(&mut self, written: &Positions, epochs: &LeaderEpochs) -> Result<()> {
        self.running().try_for_each(|task| task.save(written, epochs))
    }

    /// Marks the pending offsets as committed.
    pub fn mark_committed(&mut self) {
        for task in self.tasks.values_mut().filter(|task| task.role == TaskRole::Running) {
            task.committed.extend(task.offsets.iter().map(|(key, offset)| (key.clone(), *offset)));
            task.committed_times = task.times();
            self.committed.append(&mut task.offsets);
        }
    }

    /// Returns the offsets committed since the last call.
    pub fn take_committed(&mut self) -> BTreeMap<TopicPartition, i64> {
        std::mem::take(&mut self.committed)
    }

    /// Passes the consumer lag to the tasks that read more than one partition or run a batch stage.
    pub fn set_lags(&mut self, lag: impl Fn(&TopicPartition) -> Option<i64>) {
        for LocalTask { task, partitions, .. } in
            self.running().filter(|task| task.partitions.len() > 1 || task.task.has_batch_stages())
        {
            partitions.iter().for_each(|partition| task.set_lag(&partition.topic, lag(partition)));
        }
    }

    /// Returns the partitions that have at least `limit` buffered records or whose task is not
    /// running yet. The inputs of batch stages are limited by size instead.
    pub fn full_partitions(&self, limit: usize) -> BTreeSet<TopicPartition> {
        let mut full = BTreeSet::new();
        for task in self.tasks.values() {
            let is_full = |partition: &&TopicPartition| {
                if task.role != TaskRole::Running {
                    true
                } else if task.task.has_batch_stages() {
                    task.task.is_batch_input_full(&partition.topic)
                } else {
                    task.task.waiting_records(&partition.topic) >= limit
                }
            };
            full.extend(task.partitions.iter().filter(is_full).cloned());
        }
        full
    }
}

/// Converts a consumer record to a task's input record.
#[inline]
pub fn to_input_record(record: ConsumerRecord) -> InputRecord {
    InputRecord {
        topic: record.topic,
        partition: record.partition,
        offset: record.offset,
        timestamp: record.timestamp,
        key: record.key,
        value: record.value,
        // Copy the values. Cache entries retain headers, and a slice would keep the whole fetch
        // buffer alive.
        headers: if record.headers.is_empty() {
            Vec::new()
        } else {
            record
                .headers
                .into_iter()
                .map(|header| {
                    let value = header.value.as_deref().map(Bytes::copy_from_slice);
                    (header.key_text().into_owned(), value)
                })
                .collect()
        },
    }
}
