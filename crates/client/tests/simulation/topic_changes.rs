//! Tests for topics that lose records, gain partitions or are created again.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::OffsetAndMetadata;
use ottla_client::consumer::{Consumer, ConsumerConfig, Discontinuity, OffsetReset};
use ottla_client::{Error, Producer, ProducerConfig, ProducerRecord, TopicPartition, Uuid};

use crate::broker::TOPIC_ID;
use crate::cluster::{FaultRates, SimRng, SimulatedCluster, TOPIC, advance_time, in_virtual_time};
use crate::network::connect;
use crate::partition::Partition;

const NEW_ID: Uuid = Uuid::from_bytes([8; 16]);

fn key() -> TopicPartition {
    TopicPartition::new(TOPIC, 0)
}

/// Returns a cluster with ten records, whose Fetch and OffsetCommit versions have no topic IDs.
fn cluster() -> Arc<SimulatedCluster> {
    let simulated = SimulatedCluster::new(SimRng::new(1), 1, 1, FaultRates::default());
    let mut state = simulated.state.lock();
    state.max_version = 9;
    (0..10).for_each(|_| state.partitions[0].append_records(1));
    drop(state);
    Arc::new(simulated)
}

async fn consumer_at(
    simulated: &Arc<SimulatedCluster>,
    reset: OffsetReset,
    offset: i64,
) -> Consumer {
    let mut config = ConsumerConfig::new("n1:9092", Some("g"));
    config.offset_reset = reset;
    config.auto_commit = None;
    let mut consumer = Consumer::with_cluster(connect(simulated, &config.client), config);
    consumer.assign(&[key()]).await.expect("not subscribed");
    consumer.seek(&key(), offset).expect("assigned");
    consumer
}

#[test]
fn offsets_of_a_replaced_topic_are_not_committed_by_name() {
    let simulated = cluster();
    in_virtual_time(async {
        let mut consumer = consumer_at(&simulated, OffsetReset::Latest, 5).await;
        assert_eq!(consumer.recv().await.expect("a record").offset, 5);
        simulated.state.lock().topic_id = NEW_ID;
        let next = OffsetAndMetadata { offset: 6, ..OffsetAndMetadata::default() };
        consumer.commit_offsets(&[(key(), next)]).await.expect("the offset is left out");
        consumer.commit().await.expect("the position is left out");
        assert!(simulated.state.lock().group.committed.is_empty());

        while consumer.recv().await.expect("a record").offset != 0 {}
        assert_eq!(consumer.topic_id(&key()), Some(NEW_ID));
        let recreated =
            Discontinuity::Recreated { partition: key(), old_id: TOPIC_ID, new_id: NEW_ID };
        assert_eq!(consumer.take_discontinuities(), [recreated]);
    });
}

#[test]
fn replaced_topic_fails_without_a_reset_policy_until_the_application_seeks() {
    let simulated = cluster();
    in_virtual_time(async {
        let mut consumer = consumer_at(&simulated, OffsetReset::None, 0).await;
        consumer.seek_in_topic(&key(), NEW_ID, 5).expect("assigned");
        assert!(matches!(consumer.recv().await, Err(Error::NoOffset { .. })));
        consumer.seek(&key(), 3).expect("assigned");
        assert_eq!(consumer.recv().await.expect("a record").offset, 3);
    });
}

#[test]
fn deleted_records_are_reported_with_any_reset_policy() {
    for (reset, resumes, position) in [
        (OffsetReset::Earliest, false, 7),
        (OffsetReset::UNSET, false, 7),
        (OffsetReset::None, true, 7),
        (OffsetReset::Latest, false, 10),
    ] {
        let simulated = cluster();
        simulated.state.lock().partitions[0].log_start = 7;
        in_virtual_time(async {
            let mut consumer = consumer_at(&simulated, reset, 2).await;
            if resumes {
                consumer.resume_lost_positions_at_log_start();
            }
            let records = consumer.poll(Duration::from_secs(5)).await.expect("the poll succeeds");
            assert_eq!(records.first().map_or(10, |record| record.offset), position);
            let reported: Vec<_> =
                consumer.take_discontinuities().iter().map(ToString::to_string).collect();
            assert_eq!(reported, ["Offsets 2 to 6 of t-0 were deleted before they were read"]);
        });
    }
}

#[test]
fn producer_sees_the_added_partitions_of_a_quiet_topic() {
    let simulated = cluster();
    in_virtual_time(async {
        let mut config = ProducerConfig::new("n1:9092");
        config.client.metadata_max_age = Duration::from_secs(2);
        let producer = Producer::with_cluster(connect(&simulated, &config.client), config);
        // This key belongs to the second of two partitions.
        let record = ProducerRecord { key: Some("d".into()), ..ProducerRecord::new(TOPIC, "v") };
        let partition = async || {
            let delivery = producer.send(record.clone()).await.expect("the buffer has room");
            delivery.await.expect("the record is written").partition.partition
        };
        assert_eq!(partition().await, 0);
        simulated.state.lock().partitions.push(Partition::default());
        simulated.elect();
        advance_time(Duration::from_secs(2)).await;
        assert!(!producer.cluster().is_fresh_for([TOPIC]));
        assert_eq!(partition().await, 1);
    });
}
