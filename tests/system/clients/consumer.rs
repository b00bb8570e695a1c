//! Tests a consumer without a group: manual assignment, positions and timestamps.

use std::time::Duration;

use ottla_client::admin::OffsetAndMetadata;
use ottla_client::consumer::{Consumer, ConsumerConfig, OffsetReset};
use ottla_client::{Error, TopicPartition};

use crate::clients::node::Node;

pub const POLL: Duration = Duration::from_secs(30);

/// Reads `count` records and returns the partition and value of each.
pub async fn read(consumer: &mut Consumer, count: usize) -> Vec<(i32, u32)> {
    let mut found = Vec::new();
    while found.len() < count {
        let records = consumer.poll(POLL).await.expect("the poll succeeds");
        assert!(!records.is_empty(), "only {} of {count} records arrived", found.len());
        found.extend(records.iter().map(|record| {
            let value = record.value.as_deref().expect("written with a value");
            let value = std::str::from_utf8(value).expect("valid text").parse().expect("a number");
            (record.partition, value)
        }));
    }
    found
}

pub fn values(found: &[(i32, u32)]) -> Vec<u32> {
    found.iter().map(|(_, value)| *value).collect()
}

/// A fetch session omits unchanged partitions, but Kafka Streams waits until it knows that there is
/// nothing to read.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lag_is_known_when_a_partition_comes_back() {
    let node = Node::start();
    node.create("t", 1).await;
    node.write("t", 0, 0..5).await;
    let key = [TopicPartition::new("t", 0)];
    let config = ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        ..ConsumerConfig::new(&node.address, None)
    };
    let mut consumer = Consumer::new(config).expect("the config is valid");
    consumer.assign(&key).await.expect("assign succeeds");
    read(&mut consumer, 5).await;
    for _ in 0..3 {
        // The session has fetched from the end by now.
        consumer.poll(Duration::from_secs(1)).await.expect("the poll succeeds");
        consumer.assign(&[]).await.expect("assign succeeds");
        consumer.assign(&key).await.expect("assign succeeds");
        consumer.seek(&key[0], 5).expect("assigned");
        let started_at = std::time::Instant::now();
        while consumer.lag(&key[0]) != Some(0) {
            assert!(started_at.elapsed() < POLL, "the lag is {:?}", consumer.lag(&key[0]));
            consumer.poll(Duration::from_millis(100)).await.expect("the poll succeeds");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn assigned_partitions_are_read_from_any_position() {
    let node = Node::start();
    node.create("t", 2).await;
    node.write("t", 0, 0..10).await;
    node.write("t", 1, 100..105).await;
    let keys: Vec<TopicPartition> = (0..2).map(|index| TopicPartition::new("t", index)).collect();
    let config = ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        poll_records_max: 3,
        ..ConsumerConfig::new(&node.address, None)
    };
    let mut consumer = Consumer::new(config).expect("the config is valid");
    assert!(consumer.poll(POLL).await.is_err(), "nothing is assigned");
    consumer.assign(&keys).await.expect("assign succeeds");

    let mut first = values(&read(&mut consumer, 15).await);
    first.sort_unstable();
    assert_eq!(first, (0..10).chain(100..105).collect::<Vec<u32>>());
    assert_eq!(consumer.position(&keys[0]).await.expect("the lookup succeeds"), 10);
    assert_eq!(consumer.lag(&keys[1]), Some(0));

    consumer.pause(&keys[1..]).expect("assigned");
    consumer.seek(&keys[0], 7).expect("assigned");
    consumer.seek_to_beginning(&keys[1..]).expect("assigned");
    assert_eq!(read(&mut consumer, 3).await, [(0, 7), (0, 8), (0, 9)]);
    assert_eq!(consumer.paused(), keys[1..]);
    consumer.resume(&keys[1..]).expect("assigned");
    assert_eq!(values(&read(&mut consumer, 5).await), (100..105).collect::<Vec<u32>>());

    consumer.seek_to_end(&keys).expect("assigned");
    assert_eq!(consumer.position(&keys[0]).await.expect("the lookup succeeds"), 10);
    node.write("t", 0, 10..11).await;
    assert_eq!(read(&mut consumer, 1).await, [(0, 10)]);

    let times = [(keys[0].clone(), 3_500), (keys[1].clone(), 999_000)];
    let found = consumer.offsets_for_times(&times).await.expect("the server responds");
    assert_eq!(found[0].1.expect("the entry exists").offset, 3);
    assert_eq!(found[1].1, None);
    let edges = consumer.beginning_offsets(&keys).await.expect("the server responds");
    assert_eq!(edges, [(keys[0].clone(), 0), (keys[1].clone(), 0)]);
    let edges = consumer.end_offsets(&keys).await.expect("the server responds");
    assert_eq!(edges, [(keys[0].clone(), 11), (keys[1].clone(), 5)]);
    assert_eq!(consumer.partitions_of("t").await.expect("the server responds"), keys);
    assert!(consumer.commit().await.is_err(), "there is no group to commit for");
    consumer.close(POLL).await.expect("close succeeds");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn out_of_range_positions_are_reset_or_rejected() {
    let node = Node::start();
    node.create("t", 1).await;
    node.write("t", 0, 0..3).await;
    let key = TopicPartition::new("t", 0);
    for (offset_reset, expected) in [
        (OffsetReset::Earliest, Some(0)),
        (OffsetReset::ByDuration(Duration::ZERO), Some(3)),
        (OffsetReset::Latest, Some(3)),
        (OffsetReset::None, None),
    ] {
        let config = ConsumerConfig { offset_reset, ..ConsumerConfig::new(&node.address, None) };
        let mut consumer = Consumer::new(config).expect("the config is valid");
        consumer.assign(std::slice::from_ref(&key)).await.expect("assign succeeds");
        consumer.seek(&key, 99).expect("assigned");
        let outcome = match expected {
            // The position does not change until the broker responds.
            Some(3) => {
                consumer.poll(Duration::from_millis(1)).await.expect("the poll succeeds");
                while consumer.position(&key).await.expect("the lookup succeeds") == 99 {
                    consumer.poll(Duration::from_millis(50)).await.expect("the poll succeeds");
                }
                Ok(consumer.position(&key).await.expect("the lookup succeeds"))
            }
            _ => consumer.poll(POLL).await.map(|records| records[0].offset),
        };
        assert_eq!(outcome.ok(), expected, "{offset_reset:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offsets_are_committed_by_hand_without_membership() {
    let node = Node::start();
    node.create("t", 1).await;
    node.write("t", 0, 0..5).await;
    let key = TopicPartition::new("t", 0);
    let config = ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        auto_commit: None,
        ..ConsumerConfig::new(&node.address, Some("by-hand"))
    };
    let mut consumer = Consumer::new(config.clone()).expect("the config is valid");
    consumer.assign(std::slice::from_ref(&key)).await.expect("assign succeeds");
    let committed =
        consumer.committed(std::slice::from_ref(&key)).await.expect("the server responds");
    assert_eq!(committed, [(key.clone(), None)]);
    read(&mut consumer, 5).await;
    let offset = OffsetAndMetadata { offset: 2, metadata: "why".to_owned(), leader_epoch: None };
    let later = consumer.commit_later().expect("a group");
    let latest = consumer.commit_offsets_later(&[(key.clone(), offset)]).expect("a group");
    latest.await.expect("the commit succeeds");
    later.await.expect("the earlier commit succeeds too");
    let committed =
        consumer.committed(std::slice::from_ref(&key)).await.expect("the server responds");
    let committed = committed[0].1.as_ref().expect("the entry exists");
    assert_eq!((committed.offset, committed.metadata.as_str()), (2, "why"));
    consumer.close(POLL).await.expect("close succeeds");

    let mut next = Consumer::new(config).expect("the config is valid");
    next.assign(std::slice::from_ref(&key)).await.expect("assign succeeds");
    assert_eq!(values(&read(&mut next, 3).await), [2, 3, 4]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unreadable_record_is_reported_while_another_partition_has_records() {
    let node = Node::start_with(&["compression.type=gzip"]);
    node.create("t", 2).await;
    node.write("t", 0, 0..5).await;
    node.write("t", 1, 1_000_000_000..1_000_000_001).await;
    let keys = [TopicPartition::new("t", 0), TopicPartition::new("t", 1)];
    let mut consumer =
        Consumer::new(ConsumerConfig::new(&node.address, None)).expect("the config is valid");
    // Only records with a single-digit value fit.
    consumer.limit_decompressed_record_bytes(12);
    consumer.assign(&keys).await.expect("assign succeeds");
    for key in &keys {
        consumer.seek(key, 0).expect("assigned");
    }
    assert_eq!(values(&read(&mut consumer, 5).await), [0, 1, 2, 3, 4]);
    // This poll has no time for another fetch, in which partition 0 could come first again.
    let error = consumer.poll(Duration::ZERO).await.expect_err("the record is too large");
    assert!(
        matches!(&error, Error::Unreadable { partition, offset: 0, .. } if *partition == keys[1]),
        "{error}"
    );
}
