//! Derives a record's bytes from its [`Value`], so that a consumer can verify every byte.

use ottla_client::{ConsumerRecord, ProducerRecord, TopicPartition};

use crate::Violation;
use crate::history::Value;

pub(super) fn encode(value: Value, partition: &TopicPartition) -> ProducerRecord {
    ProducerRecord::new(&*partition.topic, text(value))
        .with_key(value.key().to_string())
        .with_partition(partition.partition)
}

pub(super) fn decode(record: &ConsumerRecord) -> Result<Value, Violation> {
    let actual = record.value_str().unwrap_or_default();
    let value = actual.split_once(' ').and_then(|(number, _)| number.parse().ok()).map(Value);
    value
        .filter(|value| {
            actual == text(*value) && record.key_str() == Some(&value.key().to_string())
        })
        .ok_or_else(|| Violation::new("record integrity", format!("no client sent {record:?}")))
}

/// Returns 50 to 400 bytes.
fn text(Value(number): Value) -> String {
    format!("{number:09} ").repeat(5 + (number * 7 % 36) as usize)
}
