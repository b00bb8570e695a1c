//! Maps dead-letter records to their origin and builds the records to resend. Performs no I/O.

use std::collections::BTreeMap;

use ottla_client::{ConsumerRecord, ProducerRecord, TopicPartition};

/// A record in a dead-letter topic, with the partition and offset of its original.
pub(super) struct DeadLetter {
    pub partition: TopicPartition,
    pub offset: i64,
    pub record: ConsumerRecord,
}

impl DeadLetter {
    /// Selects the records for `group`, since other groups may share the dead-letter topic, and
    /// sorts them by origin. Of a record that a broker wrote twice, only the last is kept.
    pub fn for_group(group: &str, records: Vec<ConsumerRecord>) -> Vec<Self> {
        let by_origin: BTreeMap<_, _> = records
            .into_iter()
            .filter_map(|record| Some((origin(group, &record)?, record)))
            .collect();
        let dead_letter = |((partition, offset), record)| Self { partition, offset, record };
        by_origin.into_iter().map(dead_letter).collect()
    }

    /// Returns false if the copy shows that `original` is another record. A recreated topic has
    /// different records at the same offsets.
    pub fn is_for(&self, original: &ConsumerRecord) -> bool {
        !self.has_copy() || (original.key == self.record.key && original.value == self.record.value)
    }

    /// Returns the record to resend: preferably the original, which still has its headers, and
    /// otherwise the copy in the dead-letter record.
    pub fn record_to_resend(&self, original: Option<ConsumerRecord>) -> Option<ProducerRecord> {
        let (key, value, headers) = match original.filter(|original| self.is_for(original)) {
            Some(original) => (original.key, original.value, original.headers),
            None if self.has_copy() => {
                (self.record.key.clone(), self.record.value.clone(), Vec::new())
            }
            None => return None,
        };
        let topic = self.partition.topic.to_string();
        let partition = Some(self.partition.partition);
        Some(ProducerRecord { topic, partition, timestamp: None, key, value, headers })
    }

    fn has_copy(&self) -> bool {
        self.record.key.is_some() || self.record.value.is_some()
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
