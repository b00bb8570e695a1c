//! Maps dead-letter records to their origin and builds the records to resend. Performs no I/O.

use std::collections::BTreeMap;

use ottla_client::{ConsumerRecord, ProducerRecord, TopicPartition};

/// A group's dead-letter records.
pub(super) struct DeadLetterRecords {
    /// Keyed by original partition and offset, which deduplicates records that a broker wrote
    /// twice.
    pub by_partition: BTreeMap<TopicPartition, BTreeMap<i64, ConsumerRecord>>,
}

impl DeadLetterRecords {
    /// Selects the records for `group`, since other groups may share the dead-letter topic.
    pub fn for_group(group: &str, records: Vec<ConsumerRecord>) -> Self {
        let mut by_partition = BTreeMap::<_, BTreeMap<_, _>>::new();
        for record in records {
            if let Some((partition, offset)) = origin(group, &record) {
                by_partition.entry(partition).or_default().insert(offset, record);
            }
        }
        Self { by_partition }
    }
}

fn origin(group: &str, dead_letter: &ConsumerRecord) -> Option<(TopicPartition, i64)> {
    let header = |name: &str| {
        let found = dead_letter.headers.iter().find(|header| header.key == name.as_bytes())?;
        std::str::from_utf8(found.value.as_deref()?).ok()
    };
    let topic = header("__dlq.errors.topic")?;
    let partition = TopicPartition::new(topic, header("__dlq.errors.partition")?.parse().ok()?);
    let offset = header("__dlq.errors.offset")?.parse().ok()?;
    (header("__dlq.errors.group")? == group).then_some((partition, offset))
}

/// Returns the record to resend: preferably the original, which still has its headers, and
/// otherwise the copy in the dead-letter record.
pub(super) fn record_to_resend(
    partition: &TopicPartition,
    dead_letter: ConsumerRecord,
    original: Option<ConsumerRecord>,
) -> Option<ProducerRecord> {
    let is_copy = dead_letter.key.is_some() || dead_letter.value.is_some();
    // A recreated topic has different records at the same offsets.
    let is_same = |it: &ConsumerRecord| {
        !is_copy || (it.key == dead_letter.key && it.value == dead_letter.value)
    };
    let (key, value, headers) = match original.filter(is_same) {
        Some(original) => (original.key, original.value, original.headers),
        None if is_copy => (dead_letter.key, dead_letter.value, Vec::new()),
        None => return None,
    };
    let topic = partition.topic.to_string();
    let partition = Some(partition.partition);
    Some(ProducerRecord { topic, partition, timestamp: None, key, value, headers })
}
