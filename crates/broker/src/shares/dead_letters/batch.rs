//! Builds dead-letter records in Kafka's format. Headers identify the original record, and the key
//! and value are either copied or null. The last header, the topic ID, is an Ottla extension.
//! Performs no I/O.

use bytes::Bytes;
use ottla_share_partition::{DeadLetterCause, UndeliverableRange};
use ottla_wire::Uuid;
use ottla_wire::records::{BatchBuilder, BatchOptions, BuildError, HeaderView, Record};

/// Size at which a batch is considered full, even if the topic allows larger batches.
const BATCH_BYTES_TARGET: usize = 1 << 20;

/// The share partition that the dead-letter records come from.
#[derive(Clone, Copy, Debug)]
pub(super) struct Origin<'a> {
    pub group_id: &'a str,
    pub topic: &'a str,
    pub topic_id: Uuid,
    pub partition: i32,
}

/// The result of adding a dead-letter record to a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AddResult {
    Whole,
    /// The key and value were omitted because they exceed the topic's batch size limit.
    HeadersOnly,
    /// The batch is full, so the record must go in the next batch.
    BatchFull,
}

/// A batch of dead-letter records.
pub(super) struct DeadLetterBatch<'a> {
    origin: Origin<'a>,
    now_ms: i64,
    bytes_max: usize,
    builder: BatchBuilder,
}

impl<'a> DeadLetterBatch<'a> {
    pub fn new(origin: Origin<'a>, now_ms: i64, bytes_max: usize) -> Self {
        Self { origin, now_ms, bytes_max, builder: BatchBuilder::new(BatchOptions::default()) }
    }

    /// Adds the dead-letter record for one offset in a range. An empty batch always accepts it.
    pub fn add(
        &mut self,
        range: &UndeliverableRange,
        offset: i64,
        copy: Option<&Record>,
    ) -> Result<AddResult, BuildError> {
        let message = match range.cause {
            DeadLetterCause::Rejected => "Offset rejected by client.",
            DeadLetterCause::DeliveryLimit => "Offset delivery count exceeded the threshold.",
        };
        let partition = self.origin.partition.to_string();
        let offset = offset.to_string();
        let delivery_count = range.delivery_count.to_string();
        let topic_id = self.origin.topic_id.to_string();
        let headers = [
            ("__dlq.errors.topic", self.origin.topic),
            ("__dlq.errors.partition", &partition),
            ("__dlq.errors.offset", &offset),
            ("__dlq.errors.group", self.origin.group_id),
            ("__dlq.errors.delivery.count", &delivery_count),
            ("__dlq.errors.message", message),
            ("__dlq.errors.topic.id", &topic_id),
        ]
        .map(|(key, value)| HeaderView { key: key.as_bytes(), value: Some(value.as_bytes()) });
        let key = copy.and_then(|record| record.key.as_deref());
        let value = copy.and_then(|record| record.value.as_deref());
        let bytes = self.builder.uncompressed_bytes()
            + self.builder.next_record_bytes(self.now_ms, key, value, &headers);
        if !self.builder.is_empty() && bytes > self.bytes_max.min(BATCH_BYTES_TARGET) {
            return Ok(AddResult::BatchFull);
        }
        if bytes > self.bytes_max && copy.is_some() {
            self.builder.append(self.now_ms, None, None, &headers)?;
            return Ok(AddResult::HeadersOnly);
        }
        self.builder.append(self.now_ms, key, value, &headers)?;
        Ok(AddResult::Whole)
    }

    pub fn build(self) -> Result<Bytes, BuildError> {
        Ok(self.builder.build()?.freeze())
    }
}
