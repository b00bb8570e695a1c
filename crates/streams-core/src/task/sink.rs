//! Sink nodes, which serialize and partition output records.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use super::context::ProcessorContext;
use super::node::SinkNode;
use crate::error::{Error, ErrorKind, Result};
use crate::functions::Nullable;
use crate::gate::{GateRef, LeavingRecord};
use crate::record::{Header, Record, RecordMetadata, content_bytes};
use crate::serde::{RecordPart, Response, Serde, SerdeRef};
use crate::value::Value;

/// A record to write to a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducerRecord {
    /// The destination topic.
    pub topic: Arc<str>,
    /// The destination partition. `None` partitions by key.
    pub partition: Option<i32>,
    /// The bytes to hash for partitioning. `None` hashes the key.
    pub partition_by: Option<Bytes>,
    /// Key, or null.
    pub key: Option<Bytes>,
    /// Value, or null.
    pub value: Option<Bytes>,
    /// Milliseconds since the Unix epoch. `None` uses the send time.
    pub timestamp: Option<i64>,
    /// The record's headers.
    pub headers: Vec<Header>,
}

impl ProducerRecord {
    pub(super) fn content_bytes(&self) -> usize {
        content_bytes(self.key.as_ref(), self.value.as_ref(), &self.headers)
    }

    /// Returns true unless the gate rejects the record.
    pub(super) fn passes(&self, gate: &GateRef, now: i64, source: Option<&RecordMetadata>) -> bool {
        let content =
            || [&self.key, &self.value].map(|part| part.as_deref().unwrap_or_default()).concat();
        let leaving = LeavingRecord {
            key_bytes: self.key.as_ref().map(Bytes::len),
            value_bytes: self.value.as_ref().map(Bytes::len),
            headers: &self.headers,
            timestamp: self.timestamp.unwrap_or_default(),
            now,
            source,
        };
        gate.takes_content(&leaving, &content)
    }
}

/// Chooses the topic for each record.
#[derive(Clone)]
pub struct TopicNameExtractor {
    /// Name that `Topology::describe` shows.
    pub name: String,
    /// Returns the topic, given a record's key, value and source metadata.
    pub extract: ExtractTopic,
}

/// The function used by a [`TopicNameExtractor`].
pub type ExtractTopic =
    Arc<dyn Fn(Nullable<'_>, Nullable<'_>, &RecordMetadata) -> Result<String> + Send + Sync>;

/// Chooses the partitions for each record, like Kafka's `StreamPartitioner`.
///
/// The arguments are the topic, key, value and partition count. The record is sent to every
/// returned partition, so an empty set drops it. `None` partitions by key.
pub type StreamPartitioner = Arc<
    dyn Fn(&str, Nullable<'_>, Nullable<'_>, i32) -> Result<Option<BTreeSet<i32>>> + Send + Sync,
>;

/// Returns a topic's partition count.
pub type PartitionCount = Arc<dyn Fn(&str) -> Result<i32> + Send + Sync>;

/// Topic that a sink writes to.
#[derive(Clone)]
pub(crate) enum Destination {
    Topic(Arc<str>),
    Dynamic(TopicNameExtractor),
}

impl SinkNode {
    pub fn send(&self, context: &mut ProcessorContext<'_>, record: &Record) -> Result<()> {
        let key = record.key.as_ref();
        let value = record.value.as_ref();
        let topic = match &self.destination {
            Destination::Topic(topic) => topic.clone(),
            Destination::Dynamic(chosen) => {
                (chosen.extract)(key, value, &context.record_context().metadata)?.into()
            }
        };
        let partitions = self.partitions(context, &topic, record)?;
        if partitions.as_ref().is_some_and(BTreeSet::is_empty) {
            context.state.dropped += 1;
            return Ok(());
        }
        let Some(key) = self.write(context, &topic, record, RecordPart::Key, key, &self.key)?
        else {
            return Ok(());
        };
        let Some(value) =
            self.write(context, &topic, record, RecordPart::Value, value, &self.value)?
        else {
            return Ok(());
        };
        // A foreign-key join response returns to the subscriber's partition, unless that table has
        // a custom partitioner.
        let response = record
            .value
            .as_ref()
            .filter(|_| self.partitioner.is_none())
            .and_then(Value::get::<Response>);
        let written = ProducerRecord {
            topic,
            partition: response.and_then(|response| response.partition),
            partition_by: key.as_ref().and_then(|key| self.key.partition_bytes(key)),
            key,
            value,
            timestamp: Some(record.timestamp),
            headers: record.headers.to_vec(),
        };
        if !self.accepts(context, &written) {
            context.state.dropped += 1;
            return Ok(());
        }
        let node = context.node;
        let now = context.state.wall_clock;
        context.state.meters.record_produced(node, &written, now);
        match partitions {
            None => context.state.produced.push(written),
            Some(partitions) => {
                context.state.produced.extend(partitions.into_iter().map(|partition| {
                    ProducerRecord { partition: Some(partition), ..written.clone() }
                }))
            }
        }
        Ok(())
    }

    /// Returns true unless the topic's gate rejects the record.
    fn accepts(&self, context: &ProcessorContext<'_>, record: &ProducerRecord) -> bool {
        let Some(gate) = &self.gate else { return true };
        let source = context.state.record.as_ref().map(|record| &record.metadata);
        record.passes(gate, context.state.wall_clock, source)
    }

    /// Returns the partitions chosen by the custom partitioner, or `None` to partition by key.
    fn partitions(
        &self,
        context: &ProcessorContext<'_>,
        topic: &str,
        record: &Record,
    ) -> Result<Option<BTreeSet<i32>>> {
        let Some(partitioner) = &self.partitioner else { return Ok(None) };
        let count = (context.state.settings.partition_count)(topic)?;
        partitioner(topic, record.key.as_ref(), record.value.as_ref(), count)
    }

    /// Serializes a key or value. Returns `None` if that failed and the record is to be dropped.
    #[inline(always)]
    fn write(
        &self,
        context: &mut ProcessorContext<'_>,
        topic: &str,
        record: &Record,
        part: RecordPart,
        content: Nullable<'_>,
        serde: &SerdeRef,
    ) -> Result<Option<Option<Bytes>>> {
        let Some(content) = content else { return Ok(Some(None)) };
        match context.state.output_arena.write(topic, content, &**serde) {
            Ok(bytes) => Ok(Some(Some(bytes))),
            Err(error) => {
                self.write_failed(context, topic, record, part, content, error).map(|()| None)
            }
        }
    }

    /// Handles a serialization error. Succeeds if the record is to be dropped.
    #[cold]
    fn write_failed(
        &self,
        context: &mut ProcessorContext<'_>,
        topic: &str,
        record: &Record,
        part: RecordPart,
        content: &Value,
        error: Error,
    ) -> Result<()> {
        if error.kind() == ErrorKind::ClassCast {
            let part = part.name();
            let message = format!(
                "ClassCastException while producing data to topic {topic}. The {part} serializer is not compatible to \
                 the actual {part} type: {}.",
                content.type_name()
            );
            return Err(Error::streams(message).caused_by(error));
        }
        let source = context.state.record.as_ref().map(|record| &record.metadata);
        let is_dropped = self.gate.as_ref().is_some_and(|gate| gate.leaves_out(&error, source));
        let handler = context.state.settings.production.clone();
        if is_dropped || context.call_handler(&*handler, &error)? {
            context.state.dropped += 1;
            return Ok(());
        }
        let message = format!(
            "Unable to serialize record. ProducerRecord(topic=[{topic}], partition=[null], timestamp=[{}]",
            record.timestamp
        );
        // The error propagates to the parent processor, so the processing exception handler sees it
        // too.
        Err(Error::streams(message).caused_by(error))
    }
}

/// An arena shared by the serialized keys and values of many records.
#[derive(Default)]
pub(crate) struct Arena(BytesMut);

impl Arena {
    /// Bytes to allocate at a time.
    const BLOCK_BYTES: usize = 16 * 1024;
    /// A new block is allocated when less than this remains. A value that does not fit gets its own
    /// allocation.
    const FREE_BYTES_MIN: usize = 1024;

    #[inline(always)]
    fn write(&mut self, topic: &str, content: &Value, serde: &dyn Serde) -> Result<Bytes> {
        let is_written = serde.serialize_into(topic, content, self.buffer());
        let bytes = self.take();
        if is_written? { Ok(bytes) } else { serde.serialize(topic, content) }
    }

    /// Copies bytes into the arena.
    pub fn copy(&mut self, bytes: &[u8]) -> Bytes {
        self.buffer().extend_from_slice(bytes);
        self.take()
    }

    /// Returns an empty buffer to write to.
    pub fn buffer(&mut self) -> &mut BytesMut {
        if self.0.capacity() < Self::FREE_BYTES_MIN {
            self.0 = BytesMut::with_capacity(Self::BLOCK_BYTES);
        }
        &mut self.0
    }

    /// Takes the bytes written since the last call.
    #[inline(always)]
    pub fn take(&mut self) -> Bytes {
        self.0.split().freeze()
    }
}
