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
    /// The key and value of each record.
    pub records: Vec<String>,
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
        Results { topic, consumer, records: Vec::new(), latest: BTreeMap::new() }
    }

    /// Reads up to the current end offsets.
    pub fn read_more(&mut self, runtime: &Runtime) {
        for record in runtime.block_on(read_more(&mut self.consumer, self.topic)) {
            let key = text(record.key.as_ref());
            let value = text(record.value.as_ref());
            self.records.push(format!("{key} {value}"));
            self.latest.insert(key, value);
        }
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
pub fn difference(
    what: &str,
    found: &BTreeMap<String, String>,
    expected: &BTreeMap<String, String>,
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
