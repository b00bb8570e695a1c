//! Derives a record's bytes from its [`Value`], so that a consumer can verify every byte.

use anyhow::Result;
use bytes::Bytes;
use ottla_client::{ConsumerRecord, ProducerRecord, TopicPartition, Uuid};
use ottla_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_wire::messages::{ProduceRequest, ProduceResponse};
use ottla_wire::records::{BatchBuilder, BatchOptions, HeaderView};
use ottla_wire::{ErrorCode, Records};

use crate::Violation;
use crate::history::Value;
use crate::scenario::BULK_TOPIC;

/// Exceeds the size from which requests count against `queued.max.request.bytes`.
const BULK_BYTES: usize = 20_000;

/// The value's number is in a header, because a tombstone has no other place for it.
pub(super) fn encode(value: Value, partition: &TopicPartition) -> ProducerRecord {
    let record = ProducerRecord::new(&*partition.topic, Bytes::new())
        .with_key(value.key().to_string())
        .with_header("n", value.0.to_string())
        .with_partition(partition.partition);
    ProducerRecord { value: text(value, &partition.topic).map(Bytes::from), ..record }
}

/// Builds a request with `acks=all` and one batch.
pub(super) fn request(
    topic_id: Uuid,
    partition: &TopicPartition,
    values: &[Value],
    options: BatchOptions,
    timestamp_ms: i64,
) -> Result<ProduceRequest> {
    let mut batch = BatchBuilder::new(options);
    for value in values {
        let record = encode(*value, partition);
        let headers = record.headers.iter();
        let headers: Vec<_> =
            headers.map(|it| HeaderView { key: &it.key, value: it.value.as_deref() }).collect();
        batch.append(timestamp_ms, record.key.as_deref(), record.value.as_deref(), &headers)?;
    }
    let partition_data = vec![PartitionProduceData {
        index: partition.partition,
        records: Some(Records::Bytes(batch.build()?.freeze())),
        ..PartitionProduceData::default()
    }];
    let name = partition.topic.to_string();
    let topic = TopicProduceData { name, topic_id, partition_data, ..TopicProduceData::default() };
    let topic_data = vec![topic];
    Ok(ProduceRequest { acks: -1, timeout_ms: 1000, topic_data, ..ProduceRequest::default() })
}

/// Returns the result in the response to a [`request`].
pub(super) fn base_offset(response: &ProduceResponse) -> Result<i64, ErrorCode> {
    let result = &response.responses[0].partition_responses[0];
    match ErrorCode::from_code(result.error_code) {
        ErrorCode::None => Ok(result.base_offset),
        code => Err(code),
    }
}

pub(super) fn decode(record: &ConsumerRecord) -> Result<Value, Violation> {
    let header = record.headers.first().and_then(|header| header.value.as_deref());
    let value = header.and_then(|bytes| str::from_utf8(bytes).ok()?.parse().ok()).map(Value);
    value
        .filter(|value| {
            record.value.as_deref() == text(*value, &record.topic).as_ref().map(String::as_bytes)
                && record.key_str() == Some(&value.key().to_string())
        })
        .ok_or_else(|| Violation::new("record integrity", format!("no client sent {record:?}")))
}

/// Returns 50 to 400 bytes, except in the bulk topic.
fn text(value: Value, topic: &str) -> Option<String> {
    let Value(number) = value;
    let unit = format!("{number:09} ");
    let count =
        if topic == BULK_TOPIC { BULK_BYTES / unit.len() } else { 5 + (number * 7 % 36) as usize };
    (!value.is_tombstone()).then(|| unit.repeat(count))
}
