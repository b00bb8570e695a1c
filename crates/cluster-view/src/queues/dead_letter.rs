//! Maps dead-letter records to their origin and builds the records to resend. Performs no I/O.

use std::collections::{BTreeMap, HashMap};

use ottla_client::{ConsumerRecord, ProducerRecord, TopicPartition, Uuid};

/// A record in a dead-letter topic, with the partition and offset of its original.
pub(super) struct DeadLetter {
    pub partition: TopicPartition,
    /// Apache Kafka does not record the topic ID.
    pub topic_id: Option<Uuid>,
    /// Orders the topics that have had this name: the first dead-letter offset with this topic ID.
    pub generation: i64,
    pub offset: i64,
    pub record: ConsumerRecord,
}

impl DeadLetter {
    /// Selects the records for `group`, since other groups may share the dead-letter topic, and
    /// sorts them by origin. Of a record that a broker wrote twice, only the last is kept. Records
    /// with the same offset and different copies are not duplicates, because a log that was
    /// truncated or recreated reuses its offsets.
    pub fn for_group(group: &str, records: Vec<ConsumerRecord>) -> Vec<Self> {
        let mut generations = HashMap::new();
        let mut distinct = BTreeMap::new();
        for mut letter in records.into_iter().filter_map(|record| Self::parse(group, record)) {
            letter.generation = *generations.entry(letter.topic_id).or_insert(letter.generation);
            let origin = (letter.partition.clone(), letter.generation, letter.offset);
            let copy = (letter.record.key.clone(), letter.record.value.clone());
            distinct.insert((origin, copy), letter);
        }
        distinct.into_values().collect()
    }

    /// Returns true if the original was in an earlier topic with the name of the topic `current`.
    pub fn is_from_other_topic(&self, current: Uuid) -> bool {
        self.topic_id.is_some_and(|topic_id| topic_id != current)
    }

    /// Returns false if the copy shows that `original` is another record. A truncated or
    /// recreated topic has different records at the same offsets.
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

    /// Returns `None` unless the record has valid headers for `group`.
    fn parse(group: &str, record: ConsumerRecord) -> Option<Self> {
        let header = |name: &str| {
            let found = record.headers.iter().find(|header| header.key == name.as_bytes())?;
            std::str::from_utf8(found.value.as_deref()?).ok()
        };
        if header("__dlq.errors.group")? != group {
            return None;
        }
        let topic = header("__dlq.errors.topic")?;
        let partition = TopicPartition::new(topic, header("__dlq.errors.partition")?.parse().ok()?);
        // A malformed ID names no topic, so only the record's copy can be sent.
        let topic_id = header("__dlq.errors.topic.id").map(|id| id.parse().unwrap_or(Uuid::ZERO));
        let offset = header("__dlq.errors.offset")?.parse().ok()?;
        Some(Self { partition, topic_id, generation: record.offset, offset, record })
    }
}
