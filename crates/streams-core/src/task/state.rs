//! A task's settings and mutable state.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use bytes::BytesMut;

use super::batch::Journal;
use super::meters::TaskMeters;
use super::observed_times::TaskTimes;
use super::punctuation::{PunctuationType, Punctuations};
use super::sink::{Arena, PartitionCount, ProducerRecord};
use crate::config::StreamsConfig;
use crate::handlers::{ErrorHandlerRef, LateRecordListener};
use crate::operators::TimeTracker;
use crate::record::{Record, RecordContext};
use crate::store::StoreInstance;
use crate::wrapper::ProcessorWrapperRef;

/// Settings that a task needs while it runs.
#[derive(Clone)]
pub(crate) struct TaskSettings {
    pub config: StreamsConfig,
    pub task_id: String,
    pub partition: i32,
    /// Combined size limit for the task's caches, in bytes.
    pub cache_size: usize,
    /// `max.task.idle.ms`. -1 disables idling.
    pub max_idle_ms: i64,
    /// Minimum interval between checks for closed windows, in milliseconds.
    pub emit_interval: i64,
    pub deserialization: ErrorHandlerRef,
    pub processing: ErrorHandlerRef,
    pub production: ErrorHandlerRef,
    pub dead_letter_topic: Option<Arc<str>>,
    /// True if cache entries keep the raw source record, because an exception handler may need it
    /// during a flush.
    pub keeps_source: bool,
    pub partition_count: PartitionCount,
    /// The processor wrapper, if configured.
    pub wrapper: Option<ProcessorWrapperRef>,
    pub late_record_listener: Option<LateRecordListener>,
}

pub(crate) struct TaskState {
    pub settings: TaskSettings,
    pub stores: Vec<StoreInstance>,
    /// Context of the record being processed.
    pub record: Option<RecordContext>,
    pub stream_time: i64,
    pub wall_clock: i64,
    by_stream_time: Punctuations,
    by_wall_clock: Punctuations,
    pub produced: Vec<ProducerRecord>,
    /// Set if the task has a stateful batch stage.
    pub journal: Option<Journal>,
    /// Arena for the keys and values in `produced`.
    pub output_arena: Arena,
    /// Arena for flushed rows waiting to be written to disk.
    pub flush_arena: Arena,
    /// Scratch buffer for encoding store keys.
    pub key_buffer: BytesMut,
    pub dropped: u64,
    pub wants_commit: bool,
    /// True while a record for a global store is being processed.
    pub is_global: bool,
    pub meters: TaskMeters,
    /// Forwarded records and their target child, captured when unit testing a processor.
    pub captured: Option<Vec<(Record, Option<String>)>>,
    /// Processor times committed with the offsets, by store name.
    pub processor_metadata: BTreeMap<String, i64>,
    pub times: TaskTimes,
    /// Times shared by both sides of a stream join, by join name.
    pub join_times: HashMap<String, Arc<TimeTracker>>,
}

impl TaskState {
    pub fn new(
        settings: TaskSettings,
        stores: Vec<StoreInstance>,
        nodes: usize,
        wall_clock: i64,
    ) -> Self {
        let meters = TaskMeters::new(nodes, stores.len(), wall_clock);
        Self {
            meters,
            settings,
            stores,
            record: None,
            stream_time: -1,
            wall_clock,
            by_stream_time: Punctuations::new(),
            by_wall_clock: Punctuations::new(),
            produced: Vec::new(),
            journal: None,
            output_arena: Arena::default(),
            flush_arena: Arena::default(),
            key_buffer: BytesMut::new(),
            dropped: 0,
            wants_commit: false,
            is_global: false,
            captured: None,
            processor_metadata: BTreeMap::new(),
            times: TaskTimes::default(),
            join_times: HashMap::new(),
        }
    }

    pub fn punctuations(&mut self, time: PunctuationType) -> &mut Punctuations {
        match time {
            PunctuationType::StreamTime => &mut self.by_stream_time,
            PunctuationType::WallClockTime => &mut self.by_wall_clock,
        }
    }

    /// Adds a record to the output, or holds it until the commit if the store is journaled.
    pub fn produce_with_store(&mut self, store: usize, record: ProducerRecord) {
        match &mut self.journal {
            Some(journal) if self.stores[store].is_journaled => journal.hold(&(&record).into()),
            _ => self.produced.push(record),
        }
    }

    /// Returns the combined size of the task's caches.
    pub fn cached_bytes(&self) -> usize {
        self.stores.iter().filter_map(|store| store.cache.as_ref()).map(|cache| cache.size()).sum()
    }
}
