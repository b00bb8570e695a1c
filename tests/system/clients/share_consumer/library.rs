//! Tests for `ShareConsumer`.

use std::sync::mpsc;
use std::time::{Duration, Instant};

use ottla_client::AcknowledgeType::{Accept, Reject, Release, Renew};
use ottla_client::consumer::{AcknowledgementMode, AcquireMode};
use ottla_client::{
    Consumer, ConsumerConfig, Error, ErrorCode, Producer, ProducerConfig, ProducerRecord,
    ShareConsumer, ShareConsumerConfig, ShareRecord,
};

use super::queue::{GROUP, TOPIC, await_lag, configure, start_with_records};
use crate::clients::node::Node;
use crate::harness::wait::WAIT_TIMEOUT;

fn implicit(node: &Node) -> ShareConsumerConfig {
    let fetch_wait_max = Duration::from_millis(50);
    ShareConsumerConfig { fetch_wait_max, ..ShareConsumerConfig::new(&node.address, GROUP) }
}

fn explicit(node: &Node) -> ShareConsumerConfig {
    ShareConsumerConfig { acknowledgement_mode: AcknowledgementMode::Explicit, ..implicit(node) }
}

async fn subscribed(config: ShareConsumerConfig) -> ShareConsumer {
    let mut consumer = ShareConsumer::new(config).expect("the config is valid");
    consumer.subscribe([TOPIC]).await.expect("a valid name");
    consumer
}

/// Polls the next records and asserts their offsets and delivery counts.
async fn poll(consumer: &mut ShareConsumer, expected: &[(i64, i16)]) -> Vec<ShareRecord> {
    let records = consumer.poll(WAIT_TIMEOUT).await.expect("the poll succeeds");
    let found: Vec<_> =
        records.iter().map(|record| (record.offset, record.delivery_count)).collect();
    assert_eq!(found, expected);
    records
}

/// Commits, and returns the result for the only partition.
async fn commit(consumer: &mut ShareConsumer) -> Result<(), Error> {
    let [(partition, result)]: [_; 1] =
        consumer.commit_sync().await.try_into().expect("the entry exists");
    assert_eq!(&*partition.topic, TOPIC);
    result
}

#[tokio::test]
async fn implicit_poll_accepts_the_records_before_and_close_releases_the_last() {
    let node = start_with_records(2).await;
    let mut consumer = subscribed(implicit(&node)).await;
    assert_eq!(consumer.acquisition_lock_timeout(), None);
    let records = poll(&mut consumer, &[(0, 1), (1, 1)]).await;
    assert_eq!(records[1].value_str(), Some("1"));
    assert_eq!(consumer.acquisition_lock_timeout(), Some(Duration::from_secs(30)));
    let error =
        consumer.acknowledge(&records[0], Accept).expect_err("the acknowledgment mode is implicit");
    assert_eq!(error.to_string(), "Implicit acknowledgement of delivery is being used.");
    node.write(TOPIC, 0, 2..3).await;
    poll(&mut consumer, &[(2, 1)]).await;
    consumer.close(WAIT_TIMEOUT).await.expect("close succeeds");
    let described =
        node.admin().describe_share_groups(&[GROUP.to_owned()]).await.expect("the server responds");
    assert!(described[0].1.as_ref().expect("a group").members.is_empty());

    let mut consumer = subscribed(implicit(&node)).await;
    poll(&mut consumer, &[(2, 2)]).await;
    commit(&mut consumer).await.expect("stored");
    await_lag(&node, 0).await;
}

#[tokio::test]
async fn explicit_decisions_take_effect_and_reach_the_callback() {
    let node = start_with_records(4).await;
    let mut consumer = subscribed(explicit(&node)).await;
    let (sender, commits) = mpsc::channel();
    consumer.set_acknowledgement_commit_callback(move |commit| {
        sender
            .send(commit.result.map(|()| commit.offsets).expect("stored"))
            .expect("the receiver is still open");
    });
    let records = poll(&mut consumer, &[(0, 1), (1, 1), (2, 1), (3, 1)]).await;
    consumer.acknowledge(&records[1], Reject).expect("the record is acquired");
    commit(&mut consumer).await.expect("stored");
    let error = consumer.acknowledge(&records[1], Accept).expect_err("already committed");
    assert_eq!(error.to_string(), "The record cannot be acknowledged.");
    let error = consumer.poll(WAIT_TIMEOUT).await.expect_err("three records are unacknowledged");
    assert!(error.to_string().starts_with("All records must be acknowledged"), "{error}");
    for (offset, kind) in [(0, Renew), (0, Accept), (2, Release), (3, Renew)] {
        consumer.acknowledge(&records[offset], kind).expect("the record is acquired");
    }
    poll(&mut consumer, &[(3, 1)]).await;
    consumer.acknowledge(&records[3], Accept).expect("the record is acquired");
    let released = poll(&mut consumer, &[(2, 2)]).await;
    consumer.acknowledge(&released[0], Accept).expect("the record is acquired");
    consumer.close(WAIT_TIMEOUT).await.expect("close succeeds");
    await_lag(&node, 0).await;
    let expected: [&[_]; 4] =
        [&[(1, Reject)], &[(0, Accept), (2, Release), (3, Renew)], &[(3, Accept)], &[(2, Accept)]];
    assert_eq!(commits.try_iter().collect::<Vec<_>>(), expected);
}

#[tokio::test]
async fn record_limit_splits_batches_and_markers_of_transactions_are_passed() {
    let node = start_with_records(0).await;
    let transactional_id = Some("writer".to_owned());
    let config = ProducerConfig { transactional_id, ..ProducerConfig::new(&node.address) };
    let producer = Producer::new(config).expect("the config is valid");
    producer.init_transactions().await.expect("a producer id");
    for _ in 0..2 {
        producer.begin_transaction().expect("ready");
        for _ in 0..3 {
            drop(
                producer
                    .send(ProducerRecord::new(TOPIC, "job"))
                    .await
                    .expect("the record is queued"),
            );
        }
        producer.commit_transaction().await.expect("the commit succeeds");
    }
    let acquire_mode = AcquireMode::RecordLimit;
    let poll_records_max = 2;
    let config = ShareConsumerConfig { acquire_mode, poll_records_max, ..implicit(&node) };
    let mut consumer = subscribed(config).await;
    let mut offsets = Vec::new();
    let reading = async {
        loop {
            let records = consumer.poll(WAIT_TIMEOUT).await.expect("the poll succeeds");
            assert!(records.len() <= 2, "{records:?}");
            offsets.extend(records.iter().map(|record| record.offset));
        }
    };
    tokio::select! {
        _ = reading => {}
        () = await_lag(&node, 0) => {}
    }
    assert_eq!(offsets, [0, 1, 2, 4, 5, 6]);
}

#[tokio::test]
async fn commit_fails_once_the_lock_has_gone_to_another_member() {
    let node = start_with_records(1).await;
    configure(&node, "share.record.lock.duration.ms", "1000").await;
    let mut slow = subscribed(implicit(&node)).await;
    poll(&mut slow, &[(0, 1)]).await;
    let mut other = subscribed(implicit(&node)).await;
    poll(&mut other, &[(0, 2)]).await;
    let error = commit(&mut slow).await.expect_err("too late");
    assert_eq!(error.code(), Some(ErrorCode::InvalidRecordState));
}

#[tokio::test]
async fn killed_broker_delivers_again_only_what_was_not_committed() {
    let mut node = start_with_records(2).await;
    let mut consumer = subscribed(explicit(&node)).await;
    let records = poll(&mut consumer, &[(0, 1), (1, 1)]).await;
    consumer.acknowledge(&records[0], Accept).expect("the record is acquired");
    commit(&mut consumer).await.expect("stored");
    node.stop();
    node.restart();
    consumer.acknowledge(&records[1], Accept).expect("the record is acquired");
    let lost = commit(&mut consumer).await.expect_err("the session is gone");
    assert!(lost.is_retriable(), "{lost}");
    let again = consumer.poll(WAIT_TIMEOUT).await.expect("the poll succeeds");
    assert_eq!(again.iter().map(|record| record.offset).collect::<Vec<_>>(), [1]);
    consumer.acknowledge(&again[0], Accept).expect("the record is acquired");
    commit(&mut consumer).await.expect("stored");
    await_lag(&node, 0).await;
}

#[tokio::test]
async fn unsubscribing_releases_records_and_another_subscription_follows() {
    let node = start_with_records(1).await;
    let mut consumer = subscribed(explicit(&node)).await;
    assert_eq!(consumer.subscription(), [TOPIC]);
    poll(&mut consumer, &[(0, 1)]).await;
    consumer.unsubscribe().await.expect("unsubscribe succeeds");
    let error = consumer.poll(WAIT_TIMEOUT).await.expect_err("no topics");
    assert_eq!(error.to_string(), "Consumer is not subscribed to any topics.");
    node.create("other", 1).await;
    node.write("other", 0, 7..8).await;
    for (topic, expected) in [("other", (0, 1)), (TOPIC, (0, 2))] {
        consumer.subscribe([topic]).await.expect("a valid name");
        let records = poll(&mut consumer, &[expected]).await;
        assert_eq!(&*records[0].topic, topic);
        consumer.acknowledge(&records[0], Accept).expect("the record is acquired");
    }
}

#[tokio::test]
async fn group_of_another_type_is_rejected_by_the_poll() {
    let node = start_with_records(0).await;
    let mut member = Consumer::new(ConsumerConfig::new(&node.address, Some("readers")))
        .expect("the config is valid");
    member.subscribe([TOPIC]).await.expect("a valid name");
    let started = Instant::now();
    while member.assignment().is_empty() {
        assert!(started.elapsed() < WAIT_TIMEOUT, "no assignment");
        member.poll(Duration::from_millis(20)).await.expect("a member");
    }
    let config = ShareConsumerConfig { group_id: "readers".to_owned(), ..implicit(&node) };
    let error = subscribed(config)
        .await
        .poll(WAIT_TIMEOUT)
        .await
        .expect_err("the ID belongs to a consumer group");
    assert_eq!(error.code(), Some(ErrorCode::GroupIdNotFound));
}
