//! Task, node, store and cache metrics, using the same names and groups as Kafka Streams.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::context::ProcessorContext;
use super::node::{Node, NodeRole};
use super::queue::InputRecord;
use super::sink::ProducerRecord;
use crate::metrics::{Meter, Metric, number};
use crate::record::RecordContext;
use crate::store::{KeyLayout, StoreInstance, StoreShape};

/// A monotonic clock for measuring latency.
pub type Stopwatch = Arc<dyn Fn() -> Duration + Send + Sync>;

const TASK: &str = "stream-task-metrics";
const NODE: &str = "stream-processor-node-metrics";
const TOPIC: &str = "stream-topic-metrics";
const STORE: &str = "stream-state-metrics";
const CACHE: &str = "stream-record-cache-metrics";
/// Bytes that Kafka counts for a record's timestamp and partition.
const TIME_AND_PARTITION: usize = 12;

/// A store operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Put,
    Get,
    Delete,
    All,
    Range,
    Fetch,
    Remove,
    Flush,
}

/// All operations in discriminant order, with their metric names.
const OPERATIONS: [(Operation, &str); 8] = [
    (Operation::Put, "put"),
    (Operation::Get, "get"),
    (Operation::Delete, "delete"),
    (Operation::All, "all"),
    (Operation::Range, "range"),
    (Operation::Fetch, "fetch"),
    (Operation::Remove, "remove"),
    (Operation::Flush, "flush"),
];

/// A task's meters.
pub(crate) struct TaskMeters {
    /// Clock for the metrics enabled by `metrics.recording.level=DEBUG`. `None` disables them.
    pub stopwatch: Option<Stopwatch>,
    pub process: Meter,
    pub punctuate: Meter,
    /// How far records lag behind stream time, in milliseconds.
    pub lateness: Meter,
    /// Records processed while another input had no buffered records.
    pub enforced: Meter,
    dropped: Meter,
    seen_dropped: u64,
    nodes: Vec<NodeMeters>,
    stores: Vec<StoreMeters>,
}

/// A node's meters.
struct NodeMeters {
    processed: Meter,
    /// End-to-end latency: milliseconds from a record's timestamp until it reached this node.
    latency: Meter,
    /// Record bytes read by a source or written by a sink, per topic.
    topics: Vec<(Arc<str>, Meter)>,
}

/// Meters for a store and its cache.
#[derive(Clone, Copy)]
struct StoreMeters {
    calls: [Meter; OPERATIONS.len()],
    /// Records 1 for each cache hit and 0 for each miss.
    hits: Meter,
}

impl TaskMeters {
    pub fn new(nodes: usize, stores: usize, now: i64) -> Self {
        let meter = Meter::new(now);
        let node = || NodeMeters { processed: meter, latency: meter, topics: Vec::new() };
        Self {
            stopwatch: None,
            process: meter,
            punctuate: meter,
            lateness: meter,
            enforced: meter,
            dropped: meter,
            seen_dropped: 0,
            nodes: std::iter::repeat_with(node).take(nodes).collect(),
            stores: vec![StoreMeters { calls: [meter; OPERATIONS.len()], hits: meter }; stores],
        }
    }

    /// Updates the dropped records meter from the running total.
    pub fn record_dropped(&mut self, total: u64, now: i64) {
        let new = total - self.seen_dropped;
        if new > 0 {
            self.dropped.record_many(new, 0.0, now);
            self.seen_dropped = total;
        }
    }

    /// Updates the meters for a record that a source consumed at `stream_time`.
    pub fn record_consumed(
        &mut self,
        node: usize,
        record: &RecordContext,
        stream_time: i64,
        now: i64,
    ) {
        if self.stopwatch.is_some() {
            self.lateness.record(signed((stream_time - record.timestamp).max(0)), now);
            self.nodes[node].processed.record(0.0, now);
        }
        self.record_end_to_end_latency(node, record.timestamp, now);
        if let (Some(topic), Some(raw)) = (&record.metadata.topic, &record.raw) {
            let bytes = length(&raw.key) + length(&raw.value) + record.size();
            self.nodes[node].add_records(topic, 1, bytes, now);
        }
    }

    /// Updates the meters for the records that a batch stage consumed from a source. The end-to-end
    /// latency is sampled from the first record.
    pub fn record_batch(
        &mut self,
        node: usize,
        records: &[InputRecord],
        started_at: Option<Duration>,
        now: i64,
    ) {
        let Some(first) = records.first() else { return };
        let count = records.len() as u64;
        if let (Some(stopwatch), Some(started_at)) = (&self.stopwatch, started_at) {
            let elapsed_ms = (stopwatch() - started_at).as_secs_f64() * 1000.0;
            self.process.record_many(count, elapsed_ms / number(count), now);
            self.nodes[node].processed.record_many(count, 0.0, now);
        }
        if first.timestamp >= 0 {
            self.record_end_to_end_latency(node, first.timestamp, now);
        }
        let fields = first.topic.len() + TIME_AND_PARTITION + size_of_val(&first.offset);
        let bytes = records.iter().map(|record| fields + record.content_bytes()).sum();
        self.nodes[node].add_records(&first.topic, count, bytes, now);
    }

    /// Updates the meters for a record that a sink produced.
    pub fn record_produced(&mut self, node: usize, record: &ProducerRecord, now: i64) {
        let bytes = record.content_bytes() + record.topic.len() + TIME_AND_PARTITION;
        self.nodes[node].add_records(&record.topic, 1, bytes, now);
    }

    /// Records the end-to-end latency at a source or terminal node.
    pub fn record_end_to_end_latency(&mut self, node: usize, time: i64, now: i64) {
        self.nodes[node].latency.record(signed(now - time), now);
    }
}

impl NodeMeters {
    fn add_records(&mut self, topic: &Arc<str>, count: u64, bytes: usize, now: i64) {
        let is_same = |(known, _): &(Arc<str>, Meter)| Arc::ptr_eq(known, topic) || known == topic;
        let index = self.topics.iter().position(is_same).unwrap_or_else(|| {
            self.topics.push((topic.clone(), Meter::new(now)));
            self.topics.len() - 1
        });
        self.topics[index].1.record_many(count, number(bytes as u64), now);
    }
}

impl ProcessorContext<'_> {
    /// Starts a latency measurement. Returns `None` if debug metrics are disabled.
    pub(crate) fn start_timer(&self) -> Option<Duration> {
        self.state.meters.stopwatch.as_ref().map(|stopwatch| stopwatch())
    }

    /// Records the latency of a store operation that was started with [`start_timer`](Self::start_timer).
    pub(crate) fn record_latency(
        &mut self,
        store: usize,
        operation: Operation,
        started_at: Option<Duration>,
    ) {
        let (Some(started_at), Some(now)) = (started_at, self.start_timer()) else { return };
        let elapsed = (now - started_at).as_secs_f64() * 1e9;
        let time = self.state.wall_clock;
        self.state.meters.stores[store].calls[operation as usize].record(elapsed, time);
    }

    /// Records a cache hit or miss.
    pub(crate) fn record_cache_lookup(&mut self, store: usize, is_cached: bool) {
        if self.state.meters.stopwatch.is_some() {
            let now = self.state.wall_clock;
            self.state.meters.stores[store].hits.record(f64::from(u8::from(is_cached)), now);
        }
    }
}

/// Converts a task's meters to metrics. `tags` identifies the thread and task.
pub(super) struct MetricsReader<'a> {
    pub tags: Vec<(&'static str, String)>,
    pub nodes: &'a [Node],
    pub stores: &'a [StoreInstance],
    pub now: i64,
    pub metrics: Vec<Metric>,
}

impl MetricsReader<'_> {
    pub fn read(mut self, meters: &mut TaskMeters) -> Vec<Metric> {
        let tags = self.tags.clone();
        let is_debug = meters.stopwatch.is_some();
        self.count(TASK, "dropped-records", &tags, &mut meters.dropped);
        if is_debug {
            self.count(TASK, "process", &tags, &mut meters.process);
            self.sizes(TASK, "process-latency", &tags, &mut meters.process, false);
            self.count(TASK, "punctuate", &tags, &mut meters.punctuate);
            self.sizes(TASK, "punctuate-latency", &tags, &mut meters.punctuate, false);
            self.count(TASK, "enforced-processing", &tags, &mut meters.enforced);
            self.sizes(TASK, "record-lateness", &tags, &mut meters.lateness, false);
        }
        for (node, meters) in self.nodes.iter().zip(&mut meters.nodes) {
            self.node(node, meters, is_debug);
        }
        for (store, meters) in self.stores.iter().zip(&mut meters.stores) {
            if is_debug && !store.is_global {
                self.store(store, meters);
            }
        }
        self.metrics
    }

    fn node(&mut self, node: &Node, meters: &mut NodeMeters, is_debug: bool) {
        let mut tags = self.tags.clone();
        tags.push(("processor-node-id", node.name.to_string()));
        let is_source = matches!(node.role, NodeRole::Source(_));
        if is_source && is_debug {
            self.count(NODE, "process", &tags, &mut meters.processed);
        }
        if is_source || node.children.is_empty() {
            self.sizes(NODE, "record-e2e-latency", &tags, &mut meters.latency, true);
        }
        let done = if is_source { "consumed" } else { "produced" };
        for (topic, bytes) in &meters.topics {
            let mut tags = tags.clone();
            tags.push(("topic-name", topic.to_string()));
            let totals = [("records", bytes.total()), ("bytes", bytes.sum())];
            let totals = totals.map(|(what, total)| {
                Metric::number(TOPIC, format!("{what}-{done}-total"), &tags, total)
            });
            self.metrics.extend(totals);
        }
    }

    fn store(&mut self, store: &StoreInstance, meters: &mut StoreMeters) {
        let mut tags = self.tags.clone();
        tags.push((scope(store.shape), store.name.to_string()));
        for ((_, name), calls) in OPERATIONS.iter().zip(&mut meters.calls) {
            // Kafka Streams reports only the operations that each kind of store supports.
            if calls.total() > 0.0 {
                let rate = calls.rate(self.now);
                self.metrics.push(Metric::number(STORE, format!("{name}-rate"), &tags, rate));
                self.sizes(STORE, &format!("{name}-latency"), &tags, calls, false);
            }
        }
        if store.cache.is_some() {
            let mut tags = self.tags.clone();
            tags.push(("record-cache-id", store.name.to_string()));
            self.sizes(CACHE, "hit-ratio", &tags, &mut meters.hits, true);
        }
    }

    fn count(
        &mut self,
        group: &'static str,
        name: &str,
        tags: &[(&'static str, String)],
        meter: &mut Meter,
    ) {
        let values = [("rate", meter.rate(self.now)), ("total", meter.total())];
        let values = values
            .map(|(kind, value)| Metric::number(group, format!("{name}-{kind}"), tags, value));
        self.metrics.extend(values);
    }

    fn sizes(
        &mut self,
        group: &'static str,
        name: &str,
        tags: &[(&'static str, String)],
        meter: &mut Meter,
        has_min: bool,
    ) {
        for (kind, value) in ["avg", "min", "max"].into_iter().zip(meter.sizes(self.now)) {
            if kind != "min" || has_min {
                self.metrics.push(Metric::number(group, format!("{name}-{kind}"), tags, value));
            }
        }
    }
}

/// Returns the metric tag that Kafka Streams uses for this kind of store.
fn scope(shape: StoreShape) -> &'static str {
    match shape {
        StoreShape::KeyValue { capacity: Some(_), .. } => "in-memory-lru-state-id",
        StoreShape::KeyValue { in_memory: true, .. } => "in-memory-state-id",
        StoreShape::Window { layout: KeyLayout::Memory, .. } => "in-memory-window-state-id",
        StoreShape::Session { layout: KeyLayout::Memory, .. } => "in-memory-session-state-id",
        StoreShape::Window { .. } => "rocksdb-window-state-id",
        StoreShape::Session { .. } => "rocksdb-session-state-id",
        StoreShape::Suppress => "in-memory-suppression-state-id",
        StoreShape::KeyValue { .. }
        | StoreShape::Versioned { .. }
        | StoreShape::JoinBuffer { .. }
        | StoreShape::Outer => "rocksdb-state-id",
    }
}

fn length(part: &Option<Bytes>) -> usize {
    part.as_ref().map_or(0, Bytes::len)
}

#[expect(clippy::cast_precision_loss, reason = "metrics are floating-point numbers")]
fn signed(milliseconds: i64) -> f64 {
    milliseconds as f64
}
