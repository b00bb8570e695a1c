//! Reads the result topics incrementally.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::{Consumer, ConsumerConfig, ConsumerRecord, ErrorCode};
use tokio::runtime::Runtime;

use crate::harness::records::{Settings, text};

/// A topic and the records read from it so far.
pub struct Results {
    pub topic: &'static str,
    consumer: Consumer,
    /// The number of occurrences of each key-value pair.
    pub each: BTreeMap<String, u64>,
    /// The latest value for each key.
    pub latest: BTreeMap<String, String>,
}

impl Results {
    /// Creates a reader for a topic's committed records, starting at the earliest offset.
    pub fn new(topic: &'static str, settings: &Settings) -> Results {
        let own = [("isolation.level", "read_committed"), ("auto.offset.reset", "earliest")];
        let own = own.map(|(key, value)| (key.to_owned(), value.to_owned()));
        let config = ConsumerConfig::from_pairs(settings.iter().cloned().chain(own));
        let consumer = Consumer::new(config.expect("the config is valid")).expect("a consumer");
        Results { topic, consumer, each: BTreeMap::new(), latest: BTreeMap::new() }
    }

    /// Reads up to the current end offsets.
    pub fn read_more(&mut self, runtime: &Runtime) {
        for record in runtime.block_on(read_more(&mut self.consumer, self.topic)) {
            let key = text(record.key.as_ref());
            let value = text(record.value.as_ref());
            *self.each.entry(format!("{key} {value}")).or_default() += 1;
            self.latest.insert(key, value);
        }
    }

    /// Describes any duplicates, for topics whose records must all be distinct.
    pub fn repeated(&self) -> Option<String> {
        let mut repeated = self.each.iter().filter(|(_, count)| **count > 1);
        let (first, count) = repeated.next()?;
        let extra = repeated.count();
        Some(format!("{}: {first} came {count} times, and {extra} more came again", self.topic))
    }
}

/// Returns the new records up to the current end offsets. A topic that does not exist yet has none.
async fn read_more(consumer: &mut Consumer, topic: &str) -> Vec<ConsumerRecord> {
    let partitions = match consumer.partitions_for(topic).await {
        Ok(partitions) => partitions,
        Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {
            return Vec::new();
        }
        Err(error) => panic!("{topic}: {error}"),
    };
    if consumer.assignment().len() < partitions.len() {
        consumer.assign(&partitions).await.expect("assigned");
    }
    let mut records = Vec::new();
    for (partition, end) in consumer.end_offsets(&partitions).await.expect("the server responds") {
        while consumer.position(&partition).await.expect("a position") < end {
            records.extend(
                consumer.poll(Duration::from_millis(100)).await.expect("the poll succeeds"),
            );
        }
    }
    records
}

/// Describes the differences with a few examples, or returns `None` if there are none.
pub fn difference<T: PartialEq + std::fmt::Debug>(
    what: &str,
    found: &BTreeMap<String, T>,
    expected: &BTreeMap<String, T>,
) -> Option<String> {
    let wrong = expected
        .iter()
        .filter(|(key, value)| found.get(*key) != Some(value))
        .map(|(key, value)| format!("{key}: {value:?}, not {:?}", found.get(key)));
    let extra = found
        .iter()
        .filter(|(key, _)| !expected.contains_key(*key))
        .map(|(key, value)| format!("{key}: {value:?} is too much"));
    let all: Vec<String> = wrong.chain(extra).collect();
    let shown = &all[..all.len().min(5)];
    (!all.is_empty()).then(|| format!("{what}, {} differ:\n  {}", all.len(), shown.join("\n  ")))
}
