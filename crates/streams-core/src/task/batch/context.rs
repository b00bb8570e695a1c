//! The context through which a batch processor reaches its inputs, state and outputs.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;

use super::journal::RESERVED_PREFIX;
use super::journal_format::RecordView;
use super::{Confirmation, MESSAGE_BYTES_SETTING, OutputRecord, ReadPosition};
use crate::error::{Error, Result};
use crate::gate::GateRef;
use crate::record::{RecordContext, RecordMetadata, check_timestamp};
use crate::store::{StoreSnapshot, collect_rows, prefix_upper_bound};
use crate::task::queue::RecordQueue;
use crate::task::{InputRecord, Node, ProcessorContext, ProducerRecord, TaskState};

/// An upper bound for the framing of a record batch with a single record.
const FRAMING_BYTES: usize = 1024;

/// The nodes, topics and store of a stage within its task.
pub(crate) struct StageLayout {
    /// The processor node.
    pub node: usize,
    /// The source node and topic of each input.
    pub inputs: Vec<(usize, Arc<str>)>,
    pub outputs: Vec<Output>,
    /// Index of the state store.
    pub store: Option<usize>,
    pub is_exactly_once: bool,
    pub message_bytes_max: usize,
}

pub(crate) struct Output {
    /// The sink node.
    pub node: usize,
    pub topic: Arc<str>,
    pub gate: Option<GateRef>,
    pub is_repartition: bool,
}

/// Lets a batch processor access its state and send records.
pub struct BatchContext<'a> {
    pub(super) layout: &'a StageLayout,
    pub(super) nodes: &'a [Node],
    pub(super) state: &'a mut TaskState,
    pub(super) queues: &'a mut [RecordQueue],
    pub(super) cache_bytes: usize,
    /// The input being processed, and the number of buffered records after the current batch. That
    /// input's queue is empty during the call.
    pub(super) current: Option<(usize, usize)>,
    /// The origin of the last record that was sent, kept to avoid cloning the topic for each record.
    pub(super) source: Option<RecordMetadata>,
}

impl BatchContext<'_> {
    /// Returns the task's partition.
    pub fn partition(&self) -> i32 {
        self.state.settings.partition
    }

    /// Returns the wall-clock time, in milliseconds since the Unix epoch.
    pub fn now(&self) -> i64 {
        self.state.wall_clock
    }

    /// Returns the stage's share of the cache. It changes with the thread's assignment.
    pub fn cache_bytes(&self) -> usize {
        self.cache_bytes
    }

    /// Requests a commit as soon as possible.
    pub fn request_commit(&mut self) {
        self.state.wants_commit = true;
    }

    /// Returns true if the task's output is written in transactions.
    pub fn is_exactly_once(&self) -> bool {
        self.layout.is_exactly_once
    }

    /// Returns the number of partitions of an input topic.
    pub fn partition_count(&self, input: usize) -> Result<i32> {
        (self.state.settings.partition_count)(&self.layout.inputs[input].1)
    }

    /// Returns the number of partitions of an output topic. This can wait for a broker.
    pub fn output_partition_count(&self, output: usize) -> Result<i32> {
        (self.state.settings.partition_count)(&self.layout.outputs[output].topic)
    }

    /// Returns the number of buffered and unfetched records after those being processed, or `None`
    /// if it is unknown.
    pub fn backlog(&self, input: usize) -> Option<i64> {
        let Some(queue) = self.queue(input) else { return Some(0) };
        let buffered = match self.current {
            Some((current, remaining)) if current == input => remaining,
            _ => self.queues[queue].len(),
        };
        Some(self.queues[queue].lag?.saturating_add_unsigned(buffered as u64))
    }

    /// Returns a wall-clock time as of which all records of an input have been consumed, including
    /// those of open transactions. Returns `None` if the runtime does not confirm this, as in a test
    /// driver, whose [`backlog`](Self::backlog) is always current.
    pub fn complete_at(&self, input: usize) -> Option<i64> {
        Some(self.confirmation(input)?.complete_at)
    }

    /// Like [`complete_at`](Self::complete_at), but also describes the partition's leader.
    pub fn confirmation(&self, input: usize) -> Option<Confirmation> {
        self.queues[self.queue(input)?].input.confirmation
    }

    /// Returns how far the stage has consumed an input, if that is known. Not for use in
    /// [`process`](super::BatchProcessor::process).
    pub fn position(&self, input: usize) -> Option<ReadPosition> {
        let fetched = self.queues[self.queue(input)?].input.fetched?;
        Some(ReadPosition { offset: self.next_record(input).unwrap_or(fetched.offset), ..fetched })
    }

    /// Returns the offset of an input's first buffered record.
    pub fn next_record(&self, input: usize) -> Option<i64> {
        Some(self.queues[self.queue(input)?].buffered.front()?.offset)
    }

    /// Returns the number of the stage's inputs.
    pub fn input_count(&self) -> usize {
        self.layout.inputs.len()
    }

    /// Returns the time that was last set or committed for an input, or -1.
    pub fn partition_time(&self, input: usize) -> i64 {
        self.queue(input).map_or(-1, |queue| self.queues[queue].partition_time)
    }

    /// Sets the time that is committed with an input's offset.
    pub fn set_partition_time(&mut self, input: usize, time: i64) {
        if let Some(queue) = self.queue(input) {
            self.queues[queue].partition_time = time;
        }
    }

    /// Returns a state entry.
    pub fn get(&mut self, key: &[u8]) -> Result<Option<Bytes>> {
        self.state.stores[self.store_for(key)?].rows.get(key)
    }

    /// Sets or deletes a state entry. Fails if the entry is too large for the changelog, or if its
    /// key starts with the reserved byte 0xFF.
    pub fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        let store = self.store_for(key)?;
        let TaskState {
            stores,
            journal,
            produced,
            output_arena,
            flush_arena,
            settings,
            wall_clock,
            ..
        } = &mut *self.state;
        let store = &mut stores[store];
        let topic = store.changelog.as_ref().expect("a stage's state store is logged");
        self.layout.check_size(topic, key.len() + value.map_or(0, <[u8]>::len))?;
        let stored = if store.can_use_arena() {
            value.map(|value| flush_arena.copy(value))
        } else {
            value.map(Bytes::copy_from_slice)
        };
        store.rows.set(key, stored);
        let partition = Some(settings.partition);
        let timestamp = Some(*wall_clock);
        match journal.as_mut().filter(|_| store.is_journaled) {
            Some(journal) => journal.hold(&RecordView {
                topic,
                partition,
                partition_by: None,
                key: Some(key),
                value,
                timestamp,
                headers: &[],
            }),
            None => produced.push(ProducerRecord {
                topic: Arc::clone(topic),
                partition,
                partition_by: None,
                key: Some(output_arena.copy(key)),
                value: value.map(|value| output_arena.copy(value)),
                timestamp,
                headers: Vec::new(),
            }),
        }
        Ok(())
    }

    /// Returns up to `limit` state entries whose keys start with `prefix` and are not less than
    /// `from`, in key order. `from` and the returned keys are whole keys.
    pub fn scan(
        &mut self,
        prefix: &[u8],
        from: &[u8],
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>> {
        let store = self.store_for(prefix)?;
        let start = Bytes::copy_from_slice(prefix.max(from));
        let end = prefix_upper_bound(prefix).unwrap_or(Bytes::from_static(&[RESERVED_PREFIX]));
        if start >= end {
            return Ok(Vec::new());
        }
        let bounds = (Bound::Included(start), Bound::Excluded(end));
        self.state.stores[store].rows.range(bounds).take(limit).collect()
    }

    /// Returns a context for the stage's ordinary stores.
    pub fn stores(&mut self) -> ProcessorContext<'_> {
        // Changelog records without a timestamp of their own take it from the record context.
        let now = self.now();
        self.state.record.get_or_insert_with(|| RecordContext::for_punctuation(now));
        ProcessorContext { nodes: self.nodes, state: self.state, node: self.layout.node }
    }

    /// Returns a serialized value from one of the stage's ordinary stores, which has no cache.
    pub fn get_from(&mut self, store: &str, key: &[u8]) -> Result<Option<Bytes>> {
        let (store, _) = self.stores().find_store(store)?;
        self.state.stores[store].rows.get(key)
    }

    /// Returns the serialized rows from the key `from` on, up to the one that reaches `bytes_max`, in
    /// one of the stage's ordinary stores, which has no cache.
    pub fn read_from(
        &mut self,
        store: &str,
        from: &[u8],
        bytes_max: usize,
    ) -> Result<Vec<(Bytes, Bytes)>> {
        let (store, _) = self.stores().find_store(store)?;
        let bounds = (Bound::Included(Bytes::copy_from_slice(from)), Bound::Unbounded);
        collect_rows(self.state.stores[store].rows.range(bounds), bytes_max)
    }

    /// Returns the committed rows of one of the stage's stores, if it is on disk.
    pub fn snapshot(&mut self, store: &str) -> Result<Option<Arc<dyn StoreSnapshot>>> {
        let (store, _) = self.stores().find_store(store)?;
        Ok(self.state.stores[store].rows.snapshot())
    }

    /// Sends a record at once. Returns false if the topic's gate dropped it. Repartition topics have
    /// no gate, and a record that is too large for them is an error.
    pub fn send(
        &mut self,
        output: usize,
        record: OutputRecord,
        source: Option<&InputRecord>,
    ) -> Result<bool> {
        let Some(record) = self.admit(output, record, source)? else { return Ok(false) };
        self.state.produced.push(record);
        Ok(true)
    }

    /// Like [`send`](Self::send), but the record is committed atomically with the stage's state.
    /// Under at-least-once, it is held until the commit, and may be repeated after a crash.
    pub fn send_with_state(&mut self, output: usize, record: OutputRecord) -> Result<bool> {
        let Some(record) = self.admit(output, record, None)? else { return Ok(false) };
        match self.layout.store {
            Some(store) => self.state.produce_with_store(store, record),
            None => self.state.produced.push(record),
        }
        Ok(true)
    }

    /// Sends a value to a task of the same stage, through an input that is a repartition topic.
    pub fn send_to_peer(&mut self, input: usize, partition: i32, value: Bytes) {
        self.state.produced.push(ProducerRecord {
            topic: Arc::clone(&self.layout.inputs[input].1),
            partition: Some(partition),
            partition_by: None,
            key: None,
            value: Some(value),
            timestamp: Some(self.state.wall_clock),
            headers: Vec::new(),
        });
    }

    /// Asks the topic's gate about a record without sending it. A rejected record counts as dropped.
    pub fn accepts(&mut self, output: usize, record: &OutputRecord) -> bool {
        let Some(gate) = &self.layout.outputs[output].gate else { return true };
        let parts = [record.key.as_deref(), record.value.as_deref()];
        let [key_bytes, value_bytes] = parts.map(|part| part.map(<[u8]>::len));
        let leaving = crate::gate::LeavingRecord {
            key_bytes,
            value_bytes,
            headers: &record.headers,
            timestamp: record.timestamp,
            now: self.now(),
            source: None,
        };
        let content = || parts.map(Option::unwrap_or_default).concat();
        let is_accepted = gate.takes_content(&leaving, &content);
        self.state.dropped += u64::from(!is_accepted);
        is_accepted
    }

    /// Checks and counts an output record. Returns `None` if the topic's gate rejects it.
    fn admit(
        &mut self,
        output: usize,
        record: OutputRecord,
        source: Option<&InputRecord>,
    ) -> Result<Option<ProducerRecord>> {
        let Output { node, topic, gate, is_repartition } = &self.layout.outputs[output];
        let OutputRecord { partition, partition_by, key, value, timestamp, headers } = record;
        let record = ProducerRecord {
            topic: Arc::clone(topic),
            partition,
            partition_by,
            key,
            value,
            timestamp: Some(timestamp),
            headers,
        };
        let now = self.now();
        if *is_repartition {
            self.layout.check_size(topic, record.content_bytes())?;
        } else if let Some(gate) = gate
            && !record.passes(gate, now, source.map(|source| self.metadata_of(source)))
        {
            self.state.dropped += 1;
            return Ok(None);
        }
        check_timestamp(timestamp)?;
        self.state.meters.record_produced(*node, &record, now);
        self.state.meters.record_end_to_end_latency(*node, timestamp, now);
        Ok(Some(record))
    }

    fn metadata_of(&mut self, record: &InputRecord) -> &RecordMetadata {
        let last = self.source.take().and_then(|source| source.topic);
        let topic = last.filter(|topic| Arc::ptr_eq(topic, &record.topic));
        let topic = topic.or_else(|| Some(Arc::clone(&record.topic)));
        let InputRecord { partition, offset, .. } = *record;
        self.source.insert(RecordMetadata { topic, partition, offset })
    }

    /// Returns an input's queue, or `None` if the topic has no partition for this task.
    fn queue(&self, input: usize) -> Option<usize> {
        let (node, _) = self.layout.inputs[input];
        self.queues.iter().position(|queue| queue.node == node)
    }

    fn store_for(&self, key: &[u8]) -> Result<usize> {
        if key.first() == Some(&RESERVED_PREFIX) {
            return Err(Error::argument("state keys that start with 0xFF are reserved"));
        }
        self.layout.store.ok_or_else(|| Error::unsupported("the batch stage has no state store"))
    }
}

impl StageLayout {
    fn check_size(&self, topic: &str, bytes: usize) -> Result<()> {
        let needed = bytes + FRAMING_BYTES;
        if needed <= self.message_bytes_max {
            return Ok(());
        }
        Err(Error::streams(format!(
            "A record for the internal topic {topic} needs {needed} bytes, but the limit is {}. \
             Raise the Streams setting {MESSAGE_BYTES_SETTING}, and max.message.bytes of the \
             existing internal topics.",
            self.message_bytes_max
        )))
    }
}
