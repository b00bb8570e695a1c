//! Writes and reads a topic's records with the regular client library.

use std::time::Duration;

use bytes::Bytes;
use ottla_client::consumer::ConsumerRecord;
use ottla_client::{Consumer, ConsumerConfig, Producer, ProducerConfig, ProducerRecord};

use crate::harness::wait::WAIT_TIMEOUT;

/// Client settings, including the bootstrap servers.
pub type Settings = Vec<(String, String)>;

/// Returns client settings with only `bootstrap.servers`.
pub fn at(servers: &str) -> Settings {
    vec![("bootstrap.servers".to_owned(), servers.to_owned())]
}

/// Writes records with their timestamps, and waits for the acknowledgments.
pub async fn write(settings: &Settings, records: Vec<ProducerRecord>) {
    let config = ProducerConfig::from_pairs(settings.clone()).expect("the config is valid");
    let producer = Producer::new(config).expect("the config is valid");
    let mut deliveries = Vec::new();
    for record in records {
        deliveries.push(producer.send(record).await.expect("the record is queued"));
    }
    for delivery in deliveries {
        delivery.await.expect("the write succeeds");
    }
    producer.close(WAIT_TIMEOUT).await.expect("close succeeds");
}

/// Reads all currently committed records in a topic, ordered by partition and offset.
pub async fn read(settings: &Settings, topic: &str) -> Vec<ConsumerRecord> {
    let own = [("isolation.level", "read_committed"), ("auto.offset.reset", "earliest")];
    let own = own.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let config = ConsumerConfig::from_pairs(settings.iter().cloned().chain(own));
    let mut consumer = Consumer::new(config.expect("the config is valid")).expect("a consumer");
    let partitions = consumer.partitions_for(topic).await.expect("a known topic");
    let ends = consumer.end_offsets(&partitions).await.expect("the server responds");
    consumer.assign(&partitions).await.expect("assigned");
    let mut records = Vec::new();
    let started_at = std::time::Instant::now();
    for (partition, end) in ends {
        while consumer.position(&partition).await.expect("a position") < end {
            records.extend(
                consumer.poll(Duration::from_millis(100)).await.expect("the poll succeeds"),
            );
            assert!(
                started_at.elapsed() < 2 * WAIT_TIMEOUT,
                "timed out reading {topic} to the end"
            );
        }
    }
    consumer.close(WAIT_TIMEOUT).await.expect("close succeeds");
    records.sort_by_key(|record| (record.partition, record.offset));
    records
}

/// Decodes a key or value as a string.
pub fn text(bytes: Option<&Bytes>) -> String {
    bytes.map_or("null".to_owned(), |bytes| String::from_utf8_lossy(bytes).into_owned())
}

/// Decodes a key or value as a big-endian 64-bit integer.
pub fn number(bytes: Option<&Bytes>) -> i64 {
    let bytes = bytes.and_then(|bytes| bytes[..].try_into().ok());
    i64::from_be_bytes(bytes.expect("eight bytes"))
}
