//! Input queues. Each buffers one topic's raw records and keeps its head record deserialized.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

use super::batch::InputState;
use super::context::ProcessorContext;
use super::node::SourceNode;
use crate::error::{Error, Result};
use crate::extractor::ConsumedRecord;
use crate::record::{
    Header, Headers, RawRecord, Record, RecordContext, RecordMetadata, content_bytes,
};
use crate::serde::SerdeRef;

/// A serialized record, as read from a topic.
#[derive(Clone, Debug)]
pub struct InputRecord {
    /// The topic that the record was read from.
    pub topic: Arc<str>,
    /// The partition that the record was read from.
    pub partition: i32,
    /// Offset in the partition.
    pub offset: i64,
    /// Milliseconds since the Unix epoch.
    pub timestamp: i64,
    /// Key, or null.
    pub key: Option<Bytes>,
    /// Value, or null.
    pub value: Option<Bytes>,
    /// The record's headers.
    pub headers: Vec<Header>,
}

impl InputRecord {
    pub(super) fn content_bytes(&self) -> usize {
        content_bytes(self.key.as_ref(), self.value.as_ref(), &self.headers)
    }
}

/// A deserialized record with its extracted timestamp.
pub(super) struct DecodedRecord {
    pub record: Record,
    pub context: RecordContext,
}

/// The head of a queue: a record to process, or a corrupt record that only advances the offset.
pub(super) enum Head {
    Readable(DecodedRecord),
    Unreadable(RecordMetadata),
}

impl Head {
    pub fn timestamp(&self) -> i64 {
        match self {
            Self::Readable(read) => read.record.timestamp,
            Self::Unreadable(_) => -1,
        }
    }
}

/// The input queue for a topic.
pub(super) struct RecordQueue {
    /// Source that reads the topic.
    pub node: usize,
    pub topic: Arc<str>,
    /// The partition that this queue is restricted to, if the task merges several partitions of the
    /// topic.
    pub partition: Option<i32>,
    pub buffered: VecDeque<InputRecord>,
    /// Always `None` if the queue feeds a batch stage.
    pub head: Option<Head>,
    /// The context of a processed record, which the next buffered record reuses.
    pub spare: Option<RecordContext>,
    pub input: InputState,
    pub partition_time: i64,
    /// Number of records not fetched yet, or `None` if unknown.
    pub lag: Option<i64>,
    /// Lowest timestamp that other tasks have yet to write to the topic, or `None` if nothing is
    /// pending.
    pub watermark: Option<i64>,
    /// Wall-clock time at which the task stops idling for this queue.
    pub deadline: Option<i64>,
}

impl RecordQueue {
    pub fn new(node: usize, topic: Arc<str>) -> Self {
        Self {
            node,
            topic,
            partition: None,
            buffered: VecDeque::new(),
            head: None,
            spare: None,
            input: InputState::default(),
            partition_time: -1,
            lag: Some(0),
            watermark: None,
            deadline: None,
        }
    }

    /// Returns the number of buffered records.
    pub fn len(&self) -> usize {
        self.buffered.len() + usize::from(self.head.is_some())
    }

    /// True if a partition's records belong in this queue.
    pub fn accepts(&self, topic: &str, partition: i32) -> bool {
        self.partition.is_none_or(|own| own == partition) && *self.topic == *topic
    }

    /// Deserializes buffered records until the head is a record that can be processed.
    pub fn read_head(
        &mut self,
        context: &mut ProcessorContext<'_>,
        source: &SourceNode,
    ) -> Result<()> {
        let mut unreadable = None;
        while self.head.is_none() {
            let Some(input) = self.buffered.pop_front() else { break };
            match read(context, source, input, self.partition_time, self.spare.take())? {
                ReadOutcome::Read(read) => self.head = Some(Head::Readable(read)),
                ReadOutcome::Unreadable(metadata) => unreadable = Some(Head::Unreadable(metadata)),
                ReadOutcome::InvalidTimestamp => {}
            }
        }
        if self.head.is_none() {
            self.head = unreadable;
        }
        Ok(())
    }
}

pub(super) enum ReadOutcome {
    Read(DecodedRecord),
    /// The record failed to deserialize.
    Unreadable(RecordMetadata),
    /// The extractor returned a negative timestamp.
    InvalidTimestamp,
}

/// Deserializes a record and extracts its timestamp. `spare` is a context to reuse.
#[inline(always)]
pub(super) fn read(
    context: &mut ProcessorContext<'_>,
    source: &SourceNode,
    input: InputRecord,
    partition_time: i64,
    spare: Option<RecordContext>,
) -> Result<ReadOutcome> {
    let InputRecord { topic, partition, offset, timestamp, key, value, headers } = input;
    let content = |serde: &SerdeRef, bytes: &Option<Bytes>| {
        let read = |bytes| serde.deserialize_with_headers(&topic, &headers, bytes);
        bytes.as_ref().map(read).transpose()
    };
    let pair = content(&source.key, &key)
        .and_then(|key| content(&source.value, &value).map(|value| (key, value)));
    let raw = RawRecord { key, value };
    let record = match spare {
        Some(mut record) => {
            record.timestamp = timestamp;
            if record.metadata.topic.as_ref().is_none_or(|last| !Arc::ptr_eq(last, &topic)) {
                record.metadata.topic = Some(topic.clone());
            }
            record.metadata.partition = partition;
            record.metadata.offset = offset;
            record.replace_content(headers, raw);
            record
        }
        None => RecordContext {
            timestamp,
            metadata: RecordMetadata { topic: Some(topic.clone()), partition, offset },
            headers: Headers::new(headers),
            raw: Some(Arc::new(raw)),
        },
    };
    let (key, value) = match pair {
        Ok(pair) => pair,
        Err(error) => {
            let metadata = record.metadata.clone();
            handle_corrupt_record(context, record, error)?;
            return Ok(ReadOutcome::Unreadable(metadata));
        }
    };
    let wall_clock = context.state.wall_clock;
    let consumed = ConsumedRecord { topic, offset, key, value, timestamp, wall_clock };
    let extracted = if source.is_global {
        // Global stores always use the embedded timestamp.
        Ok(timestamp)
    } else {
        source.extractor.extract(&consumed, partition_time)
    };
    let timestamp = extracted.map_err(|error| {
        if error.is_streams() {
            return error;
        }
        Error::streams("Fatal user code error in TimestampExtractor callback").caused_by(error)
    })?;
    if timestamp < 0 && !source.is_global {
        context.state.dropped += 1;
        return Ok(ReadOutcome::InvalidTimestamp);
    }
    let ConsumedRecord { key, value, .. } = consumed;
    let headers = record.headers.clone();
    let context = RecordContext { timestamp, ..record };
    Ok(ReadOutcome::Read(DecodedRecord {
        record: Record { key, value, timestamp, headers },
        context,
    }))
}

/// Passes a corrupt record to the deserialization exception handler.
fn handle_corrupt_record(
    context: &mut ProcessorContext<'_>,
    record: RecordContext,
    error: Error,
) -> Result<()> {
    let last = context.state.record.replace(record);
    let handler = context.state.settings.deserialization.clone();
    let resumes = context.call_handler(&*handler, &error);
    context.state.record = last;
    let resumes = resumes.map_err(|rejection| {
        Error::streams("Fatal user code error in deserialization error callback")
            .caused_by(rejection)
    });
    if resumes? {
        context.state.dropped += 1;
        return Ok(());
    }
    let message = "Deserialization exception handler is set to fail upon a deserialization error. If you would \
                   rather have the streaming pipeline continue after a deserialization error, please set the \
                   deserialization.exception.handler appropriately.";
    Err(Error::streams(message).caused_by(error))
}
