//! A push query's tasks. This module performs no I/O.
//!
//! As in a persistent query, there is one task for each sub-topology and partition, with its own stream time and stores. A
//! task takes the record with the smallest timestamp, and waits while one of its partitions has unread records but none
//! buffered.
//!
//! A record bound for a repartition topic is passed to its task in memory and processed before the
//! next source record, so these queues never hold more than a single source record's results. To
//! give the receiving task its inputs in timestamp order, such a query's tasks run in lockstep: the
//! next source record is the oldest across all their partitions.
//!
//! A persistent query cannot join topics whose partition counts differ. A push query can: each sub-topology then has one
//! task, which merges all partitions by timestamp.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use ottla_client::wire::murmur2::partition_for_key;
use ottla_client::{ConsumerRecord, TopicPartition};
use ottla_streams::task::{InputRecord, ProducerRecord, PunctuationType, Task, TaskId};
use ottla_streams::topology::{PartitionCounts, SubtopologyTopics, TaskOptions, TaskPlan};
use ottla_streams::{Error, ErrorKind, Result, StreamsConfig, Topology, to_input_record};

use crate::config::EMIT_INTERVAL;

pub(super) struct Tasks {
    topology: Topology,
    config: StreamsConfig,
    subtopologies: Vec<SubtopologyTopics>,
    tasks: Vec<LocalTask>,
    /// Index of the task that reads each source partition.
    readers: BTreeMap<TopicPartition, usize>,
    /// Partitions of each repartition topic.
    repartitions: BTreeMap<Arc<str>, Vec<RepartitionQueue>>,
}

struct LocalTask {
    id: TaskId,
    task: Task,
    /// The source partitions that the task reads.
    sources: Vec<TopicPartition>,
    /// True if the task writes to a repartition topic.
    feeds_others: bool,
}

/// A partition of a repartition topic.
struct RepartitionQueue {
    /// Index of the task that reads it.
    reader: usize,
    next_offset: i64,
}

impl Tasks {
    /// Starts the tasks for source topics with these partition counts. Unless the topics are
    /// co-partitioned, each task reads all of their partitions.
    pub fn start(
        topology: Topology,
        mut config: StreamsConfig,
        counts: &PartitionCounts,
        is_copartitioned: bool,
        now: i64,
    ) -> Result<Self> {
        // `process` decides when to wait, since a task cannot know the lag of the tasks that feed it.
        config.set("max.task.idle.ms", "-1");
        let mut tasks = Self {
            subtopologies: topology.topics(&config)?,
            topology,
            config,
            tasks: Vec::new(),
            readers: BTreeMap::new(),
            repartitions: BTreeMap::new(),
        };
        match TaskPlan::new(&tasks.subtopologies, counts) {
            Ok(plan) if is_copartitioned => tasks.start_planned(&plan, counts, now)?,
            Ok(_) => tasks.start_merged(counts, now)?,
            Err(error) if error.kind() == ErrorKind::Topology => tasks.start_merged(counts, now)?,
            Err(error) => return Err(error),
        }
        Ok(tasks)
    }

    /// Starts the tasks for partitions that were added to the only source topic.
    pub fn add_partitions(&mut self, counts: &PartitionCounts, now: i64) -> Result<()> {
        if counts.len() > 1 || !self.repartitions.is_empty() {
            return Err(Error::new(
                ErrorKind::Topology,
                "Partitions were added to or removed from a topic that the query joins or regroups. Run the query again.",
            ));
        }
        let mut plan = TaskPlan::new(&self.subtopologies, counts)?;
        plan.tasks.retain(|id, _| self.tasks.iter().all(|local| local.id != *id));
        self.start_planned(&plan, counts, now)
    }

    fn start_planned(&mut self, plan: &TaskPlan, counts: &PartitionCounts, now: i64) -> Result<()> {
        for (id, partitions) in &plan.tasks {
            let index = self.tasks.len();
            let mut local = self.start_task(*id, plan, counts, now)?;
            for (topic, partition) in &partitions.sources {
                if counts.contains_key(topic) {
                    let source = TopicPartition::new(Arc::clone(topic), *partition);
                    self.readers.insert(source.clone(), index);
                    local.sources.push(source);
                } else {
                    // The plan lists a sub-topology's tasks in partition order.
                    let queue = RepartitionQueue { reader: index, next_offset: 0 };
                    self.repartitions.entry(Arc::clone(topic)).or_default().push(queue);
                }
            }
            self.tasks.push(local);
        }
        let cache_bytes = usize::try_from(self.config.cache_size()?).unwrap_or(0);
        let share = cache_bytes / self.tasks.len().max(1);
        self.tasks.iter_mut().for_each(|local| local.task.limit_caches(share));
        Ok(())
    }

    /// Starts one task per sub-topology. Each task reads all partitions of its topics.
    fn start_merged(&mut self, counts: &PartitionCounts, now: i64) -> Result<()> {
        let single = counts.keys().map(|topic| (Arc::clone(topic), 1)).collect();
        let plan = TaskPlan::new(&self.subtopologies, &single)?;
        self.start_planned(&plan, &single, now)?;
        for (index, local) in self.tasks.iter_mut().enumerate() {
            for TopicPartition { topic, .. } in std::mem::take(&mut local.sources) {
                let count = counts[&topic];
                local.task.merge_partitions(&topic, count);
                for partition in 0..count {
                    let source = TopicPartition::new(Arc::clone(&topic), partition);
                    self.readers.insert(source.clone(), index);
                    local.sources.push(source);
                }
            }
        }
        Ok(())
    }

    fn start_task(
        &self,
        id: TaskId,
        plan: &TaskPlan,
        counts: &PartitionCounts,
        now: i64,
    ) -> Result<LocalTask> {
        let topology = usize::try_from(id.subtopology)
            .ok()
            .and_then(|index| self.topology.subtopology(index))
            .expect("the plan was made from the same topology");
        // The default is 0 here, because the scan for closed windows is cheap in memory and a delay
        // would withhold a backlog's results until another record arrives.
        let emit_interval = self.config.number(EMIT_INTERVAL)?.unwrap_or(0);
        let options = TaskOptions { id, wall_clock: now, emit_interval };
        let mut task = topology.start(&self.config, &options)?;
        // A push query has no sinks except its repartition topics.
        let feeds_others = self
            .subtopologies
            .iter()
            .any(|topics| topics.id == id.subtopology && !topics.sinks.is_empty());
        if feeds_others {
            let mut counts = counts.clone();
            let internal = plan.internal_topics.iter();
            counts.extend(internal.map(|topic| (Arc::clone(&topic.name), topic.partitions)));
            task.count_partitions_by(Arc::new(move |topic| {
                let unknown = || Error::new(ErrorKind::Topology, format!("Unknown topic: {topic}"));
                counts.get(topic).copied().ok_or_else(unknown)
            }));
        }
        Ok(LocalTask { id, task, sources: Vec::new(), feeds_others })
    }

    /// Number of unprocessed records for a source partition.
    pub fn buffered(&self, partition: &TopicPartition) -> usize {
        self.readers.get(partition).map_or(0, |index| self.tasks[*index].buffered(partition))
    }

    /// Returns the approximate size of the query's state.
    pub fn state_bytes(&self) -> usize {
        self.tasks.iter().map(|local| local.task.in_memory_store_bytes()).sum()
    }

    /// Adds source records to their tasks' queues.
    pub fn add_records(&mut self, records: Vec<ConsumerRecord>) -> Result<()> {
        for record in records {
            let index = self.readers[&record.topic_partition()];
            self.tasks[index].task.add_record(to_input_record(record))?;
        }
        Ok(())
    }

    /// Processes the buffered records that no record from an `awaited` partition could precede,
    /// then flushes the caches. Returns true if it stopped early because the output `is_full`.
    pub fn process(
        &mut self,
        now: i64,
        awaited: &BTreeSet<TopicPartition>,
        is_full: &dyn Fn() -> bool,
    ) -> Result<bool> {
        self.tasks.iter_mut().for_each(|local| local.task.set_time(now));
        let count = self.tasks.len();
        if self.repartitions.is_empty() {
            for index in 0..count {
                self.process_in_lockstep(index..index + 1, awaited, is_full)?;
            }
        } else {
            self.process_in_lockstep(0..count, awaited, is_full)?;
        }
        let has_stopped_early = is_full();
        for index in 0..count {
            let task = &mut self.tasks[index].task;
            task.punctuate(PunctuationType::StreamTime)?;
            task.punctuate(PunctuationType::WallClockTime)?;
            task.commit()?;
            let produced = task.take_produced();
            self.repartition(produced)?;
        }
        Ok(has_stopped_early)
    }

    /// Processes the given tasks' records in timestamp order, until one of the tasks has to wait.
    fn process_in_lockstep(
        &mut self,
        indexes: Range<usize>,
        awaited: &BTreeSet<TopicPartition>,
        is_full: &dyn Fn() -> bool,
    ) -> Result<()> {
        let mut must_wait =
            self.tasks[indexes.clone()].iter().any(|local| local.must_wait(awaited));
        while !must_wait && !is_full() {
            let oldest = indexes
                .clone()
                .filter_map(|index| Some((self.tasks[index].task.next_timestamp()?, index)))
                .min();
            let Some((_, index)) = oldest else { break };
            let produced = self.tasks[index].process_one()?;
            let receivers = self.repartition(produced)?;
            // A receiving task may have first taken a record with the same timestamp from its own
            // sources.
            must_wait =
                receivers.iter().chain([&index]).any(|index| self.tasks[*index].must_wait(awaited));
        }
        Ok(())
    }

    /// Processes the records bound for repartition topics, along with any records they produce in
    /// turn. Returns the indexes of the tasks that received records. Changelog records are dropped.
    fn repartition(&mut self, produced: Vec<ProducerRecord>) -> Result<Vec<usize>> {
        let mut receivers = Vec::new();
        let mut pending = VecDeque::from(produced);
        while let Some(record) = pending.pop_front() {
            let Some(queues) = self.repartitions.get_mut(&record.topic) else { continue };
            let partition = partition_of(&record, i32::try_from(queues.len()).unwrap_or(i32::MAX));
            let queue = &mut queues
                [usize::try_from(partition).expect("partition numbers are non-negative")];
            let local = &mut self.tasks[queue.reader];
            local.task.add_record(InputRecord {
                topic: Arc::clone(&record.topic),
                partition,
                offset: queue.next_offset,
                timestamp: record.timestamp.unwrap_or_default(),
                key: record.key,
                value: record.value,
                headers: record.headers,
            })?;
            queue.next_offset += 1;
            while local.task.waiting_records(&record.topic) > 0 {
                pending.extend(local.process_one()?);
            }
            receivers.push(queue.reader);
        }
        Ok(receivers)
    }
}

impl LocalTask {
    fn buffered(&self, source: &TopicPartition) -> usize {
        self.task.waiting_records_of(&source.topic, source.partition)
    }

    fn must_wait(&self, awaited: &BTreeSet<TopicPartition>) -> bool {
        self.sources.iter().any(|source| self.buffered(source) == 0 && awaited.contains(source))
    }

    /// Processes the oldest buffered record, and returns the records that it produced.
    fn process_one(&mut self) -> Result<Vec<ProducerRecord>> {
        let has_processed = self.task.process()?;
        assert!(has_processed, "a task with buffered records must make progress");
        if self.feeds_others {
            // A change left in a cache would reach the other task after newer records.
            self.task.commit()?;
        }
        Ok(self.task.take_produced())
    }
}

/// The partition that a persistent query's producer would choose.
fn partition_of(record: &ProducerRecord, count: i32) -> i32 {
    match (record.partition, record.partition_by.as_ref().or(record.key.as_ref())) {
        // A foreign-key join response names a source partition, but a merging task reads several
        // source partitions.
        (Some(partition), _) => partition.rem_euclid(count),
        (None, Some(key)) => partition_for_key(key, count),
        (None, None) => 0,
    }
}
