//! The `Task` type, which buffers input records, processes them in timestamp order and collects the
//! output.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_java::heap::Heap;

use super::batch::{Journal, Stage};
use super::context::{NO_NODE, ProcessorContext};
use super::meters::{MetricsReader, Stopwatch};
use super::node::{Node, NodeRole, SourceNode, SourceTopics};
use super::observed_times::ObservedTimes;
use super::punctuation::PunctuationType;
use super::queue::{self, DecodedRecord, Head, InputRecord, ReadOutcome, RecordQueue};
use super::sink::{PartitionCount, ProducerRecord};
use super::state::TaskState;
use crate::error::{Error, ErrorKind, Result};
use crate::metrics::Metric;
use crate::record::{RecordContext, RecordMetadata};
use crate::store::{RowChange, StoreShape, StoredRows};

/// Offsets to commit, by topic and partition. Each is the offset of the next record to process.
pub type Offsets = BTreeMap<(Arc<str>, i32), i64>;

/// An instance of a topology that processes one partition of each source topic.
///
/// The caller adds records, processes them, and calls `commit`. It must then write all records from
/// [`take_produced`](Task::take_produced), which include changelog records, before it commits the
/// offsets.
pub struct Task {
    pub(super) nodes: Vec<Node>,
    pub(super) stages: Vec<Stage>,
    pub(super) state: TaskState,
    pub(super) queues: Vec<RecordQueue>,
    /// The non-empty queues, ordered by the timestamp of their head record.
    next: Heap<i64, usize>,
    offsets: Offsets,
    /// The last added record's topic, and that topic's queue.
    last_topic: Option<(Arc<str>, usize)>,
    /// Partition of the last processed record, with the next offset.
    last_offset: Option<(Arc<str>, i32, i64)>,
}

impl Task {
    pub(crate) fn new(nodes: Vec<Node>, stages: Vec<Stage>, state: TaskState) -> Self {
        // Queues for topics that match a pattern are created once the topics are known.
        let queues = nodes
            .iter()
            .enumerate()
            .flat_map(|(id, node)| match &node.role {
                NodeRole::Source(SourceNode {
                    topics: SourceTopics::Named(topics),
                    is_global: false,
                    ..
                }) => topics.iter().map(|topic| RecordQueue::new(id, topic.clone())).collect(),
                _ => Vec::new(),
            })
            .collect();
        let next = Heap::default();
        let last_topic = None;
        let last_offset = None;
        Self {
            nodes,
            stages,
            state,
            queues,
            next,
            offsets: Offsets::new(),
            last_topic,
            last_offset,
        }
    }

    /// Initializes the processors. Call this before processing the first record.
    pub fn init(&mut self) -> Result<()> {
        self.recover_journal()?;
        self.context().resume_store_times()?;
        for id in 0..self.nodes.len() {
            let mut context = self.context();
            context.node = id;
            if let NodeRole::Processor(operator) = &context.nodes[id].role {
                operator.init(&mut context).map_err(|error| {
                    let message = format!("failed to initialize processor {}", context.node_name());
                    Error::streams(message).caused_by(error)
                })?;
            }
        }
        self.state.times.finish_resuming();
        // The task's previous run has already called the punctuations that are due.
        let stream_time = self.state.stream_time;
        self.state.punctuations(PunctuationType::StreamTime).skip_due(stream_time);
        self.init_stages()
    }

    /// Returns a context for accessing the stores from outside the topology.
    pub fn context(&mut self) -> ProcessorContext<'_> {
        ProcessorContext { nodes: &self.nodes, state: &mut self.state, node: NO_NODE }
    }

    /// Applies a record from a store's changelog.
    pub fn restore(&mut self, store: &str, record: &InputRecord) -> Result<()> {
        match self.state.stores.iter_mut().find(|slot| *slot.name == *store) {
            Some(slot) => {
                let time_max = self.state.times.restoration_limit(slot, self.state.stream_time);
                slot.restore(record, time_max)
            }
            None => Err(Error::argument(format!("Unknown store: {store}"))),
        }
    }

    /// True if the task has a store with this name.
    pub fn has_store(&self, name: &str) -> bool {
        self.state.stores.iter().any(|store| *store.name == *name)
    }

    /// Returns the names of the persistent stores, excluding global stores.
    pub fn stores_on_disk(&self) -> Vec<Arc<str>> {
        let stores = self
            .state
            .stores
            .iter()
            .filter(|store| !store.is_global)
            .filter(|store| store.shape.is_on_disk());
        stores.map(|store| store.name.clone()).collect()
    }

    /// Backs a store with on-disk rows. Changes are buffered in memory until `take_changes` is
    /// called.
    pub fn keep_on_disk(&mut self, store: &str, rows: Box<dyn StoredRows>) {
        let now = self.state.wall_clock;
        if let Some(slot) = self.state.stores.iter_mut().find(|slot| *slot.name == *store) {
            slot.attach_disk(rows);
            if slot.is_global {
                slot.cache = None;
            }
            if matches!(slot.shape, StoreShape::Window { duplicates: true, .. }) {
                // Seed from the clock to avoid reusing sequence numbers from before a restart.
                slot.rows.sequence = now & 0x7FFF_FFFF;
            }
        }
    }

    /// Returns a persistent store's changes since the last call. The caller must write them before
    /// the store is used again.
    pub fn take_changes(&mut self, store: &str) -> Result<Vec<RowChange>> {
        match self.state.stores.iter_mut().find(|slot| *slot.name == *store) {
            Some(slot) => slot.take_changes(),
            None => Ok(Vec::new()),
        }
    }

    /// Returns the size in bytes of the changes that have not been written to disk, and of the
    /// records that are held until the commit.
    pub fn unwritten_bytes(&self) -> usize {
        let held = self.state.journal.as_ref().map_or(0, Journal::held_bytes);
        held + self.state.stores.iter().map(|store| store.rows.unwritten_bytes()).sum::<usize>()
    }

    /// Returns the approximate size in bytes of the stores that are not kept on disk.
    pub fn in_memory_store_bytes(&self) -> usize {
        self.state.stores.iter().map(|store| store.rows.memory_bytes()).sum()
    }

    /// Returns the number of buffered records for a topic.
    pub fn waiting_records(&self, topic: &str) -> usize {
        self.queues.iter().filter(|queue| *queue.topic == *topic).map(RecordQueue::len).sum()
    }

    /// Returns the number of buffered records in the queue that serves a partition.
    pub fn waiting_records_of(&self, topic: &str, partition: i32) -> usize {
        self.queues.iter().find(|queue| queue.accepts(topic, partition)).map_or(0, RecordQueue::len)
    }

    /// Gives each of a topic's `count` partitions its own queue, so that the task merges them by
    /// timestamp.
    ///
    /// # Panics
    /// Panics if records have already been added to the task.
    pub fn merge_partitions(&mut self, topic: &str, count: i32) {
        assert!(self.last_topic.is_none(), "partitions must be merged before adding records");
        let Some(index) = self.find_queue(topic) else { return };
        let whole = self.queues.remove(index);
        self.queues.extend((0..count).map(|partition| RecordQueue {
            partition: Some(partition),
            ..RecordQueue::new(whole.node, Arc::clone(&whole.topic))
        }));
    }

    /// Sets the number of unfetched records for a topic, or `None` if it is unknown. The task waits
    /// for them before it processes later records from its other topics.
    pub fn set_lag(&mut self, topic: &str, lag: Option<i64>) {
        if let Some(queue) = self.find_queue(topic) {
            self.queues[queue].lag = lag;
        }
    }

    /// Sets the lowest timestamp that other tasks have yet to write to a topic. While that topic's
    /// queue is empty, the task does not process later records from its other topics.
    pub fn set_watermark(&mut self, topic: &str, watermark: Option<i64>) {
        if let Some(queue) = self.find_queue(topic) {
            self.queues[queue].watermark = watermark;
        }
    }

    /// Returns the highest timestamp processed from a topic, or -1.
    pub fn partition_time(&self, topic: &str) -> i64 {
        self.find_queue(topic).map_or(-1, |queue| self.queues[queue].partition_time)
    }

    /// Restores a topic's partition time from the last commit.
    pub fn set_partition_time(&mut self, topic: &str, time: i64) {
        if let Some(queue) = self.find_queue(topic) {
            self.queues[queue].partition_time = time;
            self.state.stream_time = self.state.stream_time.max(time);
        }
    }

    /// Returns the times to commit with the offsets, like Kafka's `ProcessorMetadata`. For each
    /// store, this is the window close time up to which final results have been emitted.
    pub fn processor_metadata(&self) -> &BTreeMap<String, i64> {
        &self.state.processor_metadata
    }

    /// Merges in committed processor times, keeping the later time for each store. Call this before
    /// [`init`](Self::init).
    pub fn add_processor_metadata(&mut self, committed: &BTreeMap<String, i64>) {
        for (store, time) in committed {
            let known = self.state.processor_metadata.entry(store.clone()).or_insert(*time);
            *known = (*known).max(*time);
        }
    }

    /// Returns the times that decide which records the operators and stores consider late. Commit
    /// them with the offsets, after calling [`commit`](Self::commit).
    pub fn observed_times(&self) -> ObservedTimes {
        self.state.observed_times()
    }

    /// Merges in committed [`observed_times`](Self::observed_times). Call this before
    /// [`init`](Self::init).
    pub fn add_observed_times(&mut self, committed: &ObservedTimes) {
        self.state.times.add_committed(committed);
    }

    /// Initializes every store's position from a committed offset. `next` is the offset after the
    /// last processed record.
    pub fn set_position(&mut self, topic: &Arc<str>, partition: i32, next: i64) {
        let metadata = RecordMetadata { topic: Some(topic.clone()), partition, offset: next - 1 };
        if next > 0 {
            self.state.stores.iter_mut().for_each(|store| store.advance_position(&metadata));
        }
    }

    /// Sets the partition count lookup for custom partitioners. By default, every topic has one
    /// partition.
    pub fn count_partitions_by(&mut self, count: PartitionCount) {
        self.state.settings.partition_count = count;
    }

    /// Sets the combined size limit for the task's caches, in bytes.
    pub fn limit_caches(&mut self, bytes: usize) {
        self.state.settings.cache_size = bytes;
    }

    /// Sets the wall-clock time, in milliseconds since the Unix epoch.
    pub fn set_time(&mut self, now: i64) {
        self.state.wall_clock = now;
    }

    /// True if a source reads this topic.
    pub fn reads(&self, topic: &str) -> bool {
        self.find_source(topic, false).is_some()
    }

    /// Replaces the set of input topics, which changes when a new topic matches a pattern or a
    /// topic is deleted. Discards the buffered records and offsets for removed topics.
    pub fn read_topics(&mut self, topics: &BTreeSet<Arc<str>>) {
        if !self.queues.iter().all(|queue| topics.contains(&queue.topic)) {
            self.queues.retain(|queue| topics.contains(&queue.topic));
            self.offsets.retain(|(topic, _), _| topics.contains(topic));
            self.last_offset = self.last_offset.take().filter(|(topic, ..)| topics.contains(topic));
            self.next = Heap::default();
            for (id, queue) in self.queues.iter().enumerate() {
                if let Some(head) = &queue.head {
                    self.next.push(head.timestamp(), id);
                }
            }
            self.last_topic = None;
        }
        for topic in topics {
            self.find_or_create_queue(topic);
        }
    }

    /// Returns true if the topic populates a global store.
    pub fn reads_globally(&self, topic: &str) -> bool {
        self.find_source(topic, true).is_some()
    }

    fn sources(&self) -> impl Iterator<Item = (usize, &SourceNode)> {
        self.nodes.iter().enumerate().filter_map(|(id, node)| match &node.role {
            NodeRole::Source(source) => Some((id, source)),
            _ => None,
        })
    }

    /// Returns the global or regular source node that reads a topic.
    fn find_source(&self, topic: &str, is_global: bool) -> Option<usize> {
        let mut sources = self.sources().filter(|(_, source)| source.is_global == is_global);
        sources.find(|(_, source)| source.topics.contains(topic)).map(|(id, _)| id)
    }

    fn find_queue(&self, topic: &str) -> Option<usize> {
        self.queues.iter().position(|queue| *queue.topic == *topic)
    }

    /// Returns a topic's queue, creating it if a source reads the topic.
    fn find_or_create_queue(&mut self, topic: &Arc<str>) -> Option<usize> {
        if let Some(queue) = self.find_queue(topic) {
            return Some(queue);
        }
        let source = self.find_source(topic, false)?;
        self.queues.push(RecordQueue::new(source, topic.clone()));
        Some(self.queues.len() - 1)
    }

    /// Adds a record to its topic's queue.
    pub fn add_record(&mut self, record: InputRecord) -> Result<()> {
        self.add_records(std::iter::once(record))
    }

    /// Returns the queue that a record belongs in.
    pub(super) fn queue_for(&mut self, record: &InputRecord) -> Result<usize> {
        let last = self.last_topic.as_ref().filter(|(topic, _)| Arc::ptr_eq(topic, &record.topic));
        let queue = match last {
            Some((_, queue)) => *queue,
            None => {
                let Some(queue) = self.find_or_create_queue(&record.topic) else {
                    return Err(Error::argument(format!("Unknown topic: {}", record.topic)));
                };
                self.last_topic = Some((record.topic.clone(), queue));
                queue
            }
        };
        match self.queues[queue].partition {
            None => Ok(queue),
            Some(_) => self
                .queues
                .iter()
                .position(|queue| queue.accepts(&record.topic, record.partition))
                .ok_or_else(|| {
                    let InputRecord { topic, partition, .. } = record;
                    Error::argument(format!("Unknown partition: {topic}-{partition}"))
                }),
        }
    }

    /// Adds a record to the queue of an ordinary source.
    pub(super) fn enqueue(&mut self, queue: usize, record: InputRecord) -> Result<()> {
        let was_empty = self.queues[queue].head.is_none();
        self.queues[queue].buffered.push_back(record);
        self.read_head(queue)?;
        if let (true, Some(head)) = (was_empty, &self.queues[queue].head) {
            self.next.push(head.timestamp(), queue);
        }
        Ok(())
    }

    fn read_head(&mut self, queue: usize) -> Result<()> {
        let queue = &mut self.queues[queue];
        let mut context =
            ProcessorContext { nodes: &self.nodes, state: &mut self.state, node: queue.node };
        match &self.nodes[queue.node].role {
            NodeRole::Source(source) => queue.read_head(&mut context, source),
            _ => Ok(()),
        }
    }

    /// Returns true if any record is buffered.
    pub fn has_records(&self) -> bool {
        !self.next.is_empty() || self.queues.iter().any(|queue| !queue.buffered.is_empty())
    }

    /// Returns the timestamp of the next record, -1 if that record is corrupt, or `None` if no
    /// record is buffered.
    pub fn next_timestamp(&self) -> Option<i64> {
        self.next.peek().copied()
    }

    /// Returns a lower bound for the next record's timestamp, considering both buffered and
    /// expected records. Returns `i64::MIN` if there may be unfetched records, and `None` if
    /// nothing is buffered or expected.
    pub fn earliest_timestamp(&self) -> Option<i64> {
        let may_wait = self.state.settings.max_idle_ms >= 0;
        let empty = self.queues.iter().filter(|queue| may_wait && queue.head.is_none());
        let expected =
            empty.filter_map(
                |queue| if queue.lag == Some(0) { queue.watermark } else { Some(i64::MIN) },
            );
        expected.chain(self.next_timestamp()).min()
    }

    /// Returns false if the task must wait for records on an input whose queue is empty.
    pub fn is_ready(&mut self) -> bool {
        let idle = self.state.settings.max_idle_ms;
        let now = self.state.wall_clock;
        let next_timestamp = self.next_timestamp();
        let mut is_ready = true;
        for queue in self.queues.iter_mut().filter(|_| idle >= 0) {
            if queue.head.is_some()
                || self.stages.iter().any(|stage| stage.input_of(queue.node).is_some())
            {
                queue.deadline = None;
            } else if queue.lag != Some(0) {
                is_ready = false;
            } else {
                is_ready &= *queue.deadline.get_or_insert(now + idle) <= now;
                is_ready &= queue.watermark.is_none_or(|time| next_timestamp <= Some(time));
            }
        }
        is_ready
    }

    /// Processes the head record with the lowest timestamp. Returns false if there is no record, or
    /// if the task is waiting for another input as `max.task.idle.ms` requires.
    pub fn process(&mut self) -> Result<bool> {
        if self.has_batch_stages() && self.process_batches()? > 0 {
            return Ok(true);
        }
        if self.next.is_empty() || !self.is_ready() {
            return Ok(false);
        }
        let started_at = self.context().start_timer();
        let now = self.state.wall_clock;
        if self.state.settings.max_idle_ms >= 0
            && self.queues.iter().any(|queue| queue.head.is_none())
        {
            self.state.meters.enforced.record(0.0, now);
        }
        let Some((_, id)) = self.next.pop() else { return Ok(false) };
        let queue = &mut self.queues[id];
        let Some(head) = queue.head.take() else { return Ok(false) };
        let node = queue.node;
        queue.partition_time = queue.partition_time.max(head.timestamp());
        self.read_head(id)?;
        if let Some(head) = &self.queues[id].head {
            self.next.push(head.timestamp(), id);
        }
        let stream_time = self.state.stream_time.max(head.timestamp());
        self.state.stream_time = stream_time;
        let (partition, offset) = match head {
            Head::Unreadable(metadata) => (metadata.partition, metadata.offset),
            Head::Readable(read) => {
                let RecordMetadata { partition, offset, .. } = read.context.metadata;
                self.state.meters.record_consumed(node, &read.context, stream_time, now);
                let context = self.process_record(node, read)?;
                let queue = &mut self.queues[id];
                // In an idle queue, the context would keep a fetch buffer alive.
                if !queue.buffered.is_empty() {
                    queue.spare = context;
                }
                (partition, offset)
            }
        };
        self.mark_processed(id, partition, offset + 1);
        if let (Some(started_at), Some(ended_at)) = (started_at, self.context().start_timer()) {
            let elapsed = (ended_at - started_at).as_secs_f64() * 1000.0;
            self.state.meters.process.record(elapsed, now);
        }
        Ok(true)
    }

    /// Records a partition's next offset, with a fast path for consecutive records from the same
    /// partition.
    pub(super) fn mark_processed(&mut self, queue: usize, partition: i32, next: i64) {
        let topic = &self.queues[queue].topic;
        match &mut self.last_offset {
            Some((last, last_partition, offset))
                if Arc::ptr_eq(last, topic) && *last_partition == partition =>
            {
                *offset = next;
            }
            last => {
                let last = last.replace((Arc::clone(topic), partition, next));
                self.offsets.extend(
                    last.map(|(topic, last_partition, offset)| ((topic, last_partition), offset)),
                );
            }
        }
    }

    /// Sends a record through the topology, and returns its context for reuse.
    #[inline]
    fn process_record(
        &mut self,
        node: usize,
        read: DecodedRecord,
    ) -> Result<Option<RecordContext>> {
        self.state.record = Some(read.context);
        let mut context = self.context();
        context.node = node;
        let outcome = context.send(read.record, None).map_err(|error| {
            if context.state.is_global {
                error
            } else {
                final_error(error, context.failure_location())
            }
        });
        let context = self.state.record.take();
        outcome.map(|()| context)
    }

    /// Calls the punctuations that are due.
    pub fn punctuate(&mut self, time: PunctuationType) -> Result<()> {
        let now = match time {
            PunctuationType::StreamTime => self.state.stream_time,
            PunctuationType::WallClockTime => self.state.wall_clock,
        };
        if time == PunctuationType::StreamTime && now < 0 {
            return Ok(());
        }
        if time == PunctuationType::WallClockTime {
            self.tick_stages()?;
        }
        while let Some((due, schedule)) = self.state.punctuations(time).take_due(now) {
            self.state.record = Some(RecordContext::for_punctuation(now));
            let mut context = self.context();
            let started_at = context.start_timer();
            context.node = schedule.node;
            let outcome = match schedule.punctuator.lock() {
                Ok(mut punctuator) => punctuator(&mut context, now),
                Err(_) => Err(Error::new(ErrorKind::IllegalState, "the punctuator has panicked")),
            };
            let outcome = outcome.or_else(|error| context.punctuation_failed(error));
            self.state.record = None;
            outcome?;
            let elapsed = match (started_at, self.context().start_timer()) {
                (Some(started_at), Some(ended_at)) => {
                    (ended_at - started_at).as_secs_f64() * 1000.0
                }
                _ => 0.0,
            };
            let clock = self.state.wall_clock;
            self.state.meters.punctuate.record(elapsed, clock);
            self.state.punctuations(time).repeat(due, now, schedule);
        }
        Ok(())
    }

    /// Flushes the caches and returns the offsets to commit after all the task's output has been
    /// written.
    pub fn commit(&mut self) -> Result<Offsets> {
        self.state.wants_commit = false;
        self.flush_stages()?;
        let mut context = self.context();
        for store in 0..context.state.stores.len() {
            match context.slot(store).shape {
                StoreShape::Suppress => context.log_buffer(store),
                _ => context
                    .flush_cache(store)
                    .map_err(|error| context.flush_failed(store, error))?,
            }
        }
        if let Some(journal) = &mut self.state.journal {
            journal.commit();
        }
        let last = self.last_offset.take();
        self.offsets.extend(last.map(|(topic, partition, offset)| ((topic, partition), offset)));
        Ok(std::mem::take(&mut self.offsets))
    }

    /// Returns true if a processor requested a commit.
    pub fn wants_commit(&self) -> bool {
        self.state.wants_commit
    }

    /// Takes the pending sink, changelog and dead-letter records, in order.
    pub fn take_produced(&mut self) -> Vec<ProducerRecord> {
        std::mem::take(&mut self.state.produced)
    }

    /// Like [`take_produced`](Self::take_produced), but swaps the records into `empty` so that its
    /// allocation is reused.
    pub fn exchange_produced(&mut self, empty: &mut Vec<ProducerRecord>) {
        empty.clear();
        std::mem::swap(&mut self.state.produced, empty);
    }

    /// Starts capturing forwarded records instead of sending them to child nodes.
    pub(crate) fn capture(&mut self) {
        self.state.captured = Some(Vec::new());
    }

    /// Enables the `metrics.recording.level=DEBUG` metrics, measured with `stopwatch`.
    pub fn measure_by(&mut self, stopwatch: Stopwatch) {
        self.state.meters.stopwatch = Some(stopwatch);
    }

    /// Returns the total number of punctuations.
    pub fn punctuations(&self) -> u64 {
        self.state.meters.punctuate.events()
    }

    /// Returns the metrics for the task and its nodes, stores and caches, with `tags` prepended.
    pub fn metrics(&mut self, mut tags: Vec<(&'static str, String)>) -> Vec<Metric> {
        tags.push(("task-id", self.state.settings.task_id.clone()));
        let now = self.state.wall_clock;
        self.state.meters.record_dropped(self.state.dropped, now);
        let nodes = &self.nodes;
        let stores = &self.state.stores;
        let reader = MetricsReader { tags, nodes, stores, now, metrics: Vec::new() };
        reader.read(&mut self.state.meters)
    }

    /// Returns the total number of dropped records.
    pub fn dropped_records(&self) -> u64 {
        self.state.dropped
    }

    /// Applies a record to its global store.
    pub fn update_global(&mut self, record: InputRecord) -> Result<()> {
        self.state.is_global = true;
        let outcome = self.update_global_store(record);
        self.state.is_global = false;
        outcome
    }

    fn update_global_store(&mut self, record: InputRecord) -> Result<()> {
        let Some(node) = self.find_source(&record.topic, true) else {
            return Err(Error::argument(format!("Unknown topic: {}", record.topic)));
        };
        let mut context = ProcessorContext { nodes: &self.nodes, state: &mut self.state, node };
        let NodeRole::Source(source) = &self.nodes[node].role else { return Ok(()) };
        if let ReadOutcome::Read(read) = queue::read(&mut context, source, record, -1, None)? {
            self.process_record(node, read)?;
        }
        let mut context = self.context();
        for store in 0..context.state.stores.len() {
            if context.slot(store).is_global {
                context.flush_cache(store)?;
            }
        }
        Ok(())
    }

    /// Closes all processors.
    pub fn close(&mut self) {
        for node in &self.nodes {
            if let NodeRole::Processor(operator) = &node.role {
                operator.close();
            }
        }
    }
}

impl SourceTopics {
    fn contains(&self, topic: &str) -> bool {
        match self {
            Self::Named(topics) => topics.iter().any(|name| **name == *topic),
            Self::Pattern(pattern) => pattern.is_match(topic),
        }
    }
}

/// Converts an unhandled processing error to the fatal error that the application sees.
fn final_error(error: Error, location: String) -> Error {
    match error.kind() {
        ErrorKind::FailedProcessing => {
            let failed = Error::streams(error.message());
            match error.into_cause() {
                Some(cause) => failed.caused_by(cause),
                None => failed,
            }
        }
        _ if error.is_streams() => error,
        _ => Error::streams(location).caused_by(error),
    }
}

impl ProcessorContext<'_> {
    /// Passes a punctuation error to the processing exception handler.
    fn punctuation_failed(&mut self, error: Error) -> Result<()> {
        let cause = match error.kind() {
            ErrorKind::FailedProcessing => error.into_cause(),
            ErrorKind::TaskCorrupted => return Err(error),
            _ => {
                let handler = self.state.settings.processing.clone();
                if self.call_handler(&*handler, &error)? {
                    self.state.dropped += 1;
                    return Ok(());
                }
                Some(error)
            }
        };
        let task = &self.state.settings.task_id;
        let node = self.node_name();
        let message =
            format!("task [{task}] Exception caught while punctuating processor '{node}'");
        let failed = Error::streams(message);
        Err(match cause {
            Some(cause) => failed.caused_by(cause),
            None => failed,
        })
    }

    fn flush_failed(&mut self, store: usize, error: Error) -> Error {
        let cause = match error.kind() {
            ErrorKind::FailedProcessing => error.into_cause(),
            _ if error.is_streams() => return error,
            _ => Some(error),
        };
        let message = format!("Failed to flush cache of store {}", self.slot(store).name);
        let failed = Error::new(ErrorKind::ProcessorState, message);
        match cause {
            Some(cause) => failed.caused_by(cause),
            None => failed,
        }
    }
}
