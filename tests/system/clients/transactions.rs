//! Tests the Rust producer's transactions at each `transaction.version` level.

use std::time::{Duration, Instant};

use ottla_client::admin::{
    FeatureUpdate, FeatureUpgrade, IsolationLevel, OffsetAndMetadata, TransactionDescription,
    TransactionsFilter,
};
use ottla_client::consumer::{Consumer, ConsumerConfig, OffsetReset};
use ottla_client::{
    Error, ErrorCode, GroupMetadata, Producer, ProducerConfig, ProducerRecord, TopicPartition,
};

use crate::clients::consumer::{POLL, read, values};
use crate::clients::node::{Node, ottla};
use crate::harness::wait::retry_async;

const VERSIONS: [i16; 3] = [2, 1, 0];

async fn set_transaction_version(node: &Node, level: i16) {
    let feature = "transaction.version".to_owned();
    let update = FeatureUpdate { feature, level, upgrade: FeatureUpgrade::SafeDowngrade };
    let updated =
        node.admin().update_features(&[update], false).await.expect("the server responds");
    for (feature, outcome) in updated {
        // The cluster starts at the first level, so that update changes nothing.
        if level < VERSIONS[0] {
            outcome.unwrap_or_else(|error| panic!("{feature} {level}: {error}"));
        }
    }
}

fn config(node: &Node, id: &str) -> ProducerConfig {
    ProducerConfig { transactional_id: Some(id.to_owned()), ..ProducerConfig::new(&node.address) }
}

async fn producer(config: ProducerConfig) -> Producer {
    let producer = Producer::new(config).expect("the config is valid");
    producer.init_transactions().await.expect("a producer id");
    producer
}

async fn send(producer: &Producer, topic: &str, values: std::ops::Range<u32>) {
    for value in values {
        let partition = i32::try_from(value % 2).expect("the number is in range");
        let record = ProducerRecord::new(topic, value.to_string()).with_partition(partition);
        drop(producer.send(record).await.expect("the record is queued"));
    }
}

/// Waits until every ended transaction has its markers. As in Kafka, EndTxn returns before they are written.
async fn wait_for_markers(node: &Node) {
    let states = vec!["PrepareCommit".to_owned(), "PrepareAbort".to_owned()];
    let filter = TransactionsFilter { states, ..TransactionsFilter::default() };
    let admin = node.admin();
    retry_async(POLL, async || {
        let pending = admin.list_transactions(&filter).await.expect("the server responds");
        if pending.iter().all(|(_, transactions)| transactions.is_empty()) {
            return Ok(());
        }
        Err(format!("markers were not written: {pending:?}"))
    })
    .await;
}

/// Returns all values in `topic`, sorted.
async fn stored(node: &Node, topic: &str, isolation: IsolationLevel) -> Vec<u32> {
    wait_for_markers(node).await;
    let config = ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        isolation,
        ..ConsumerConfig::new(&node.address, None)
    };
    let mut consumer = Consumer::new(config).expect("the config is valid");
    let keys = [TopicPartition::new(topic, 0), TopicPartition::new(topic, 1)];
    consumer.assign(&keys).await.expect("assign succeeds");
    let ends = consumer.end_offsets(&keys).await.expect("the server responds");
    let mut found = Vec::new();
    let since = Instant::now();
    for (key, end) in ends {
        while consumer.position(&key).await.expect("the lookup succeeds") < end {
            assert!(since.elapsed() < POLL, "timed out reading {key} up to {end}: {found:?}");
            let records =
                consumer.poll(Duration::from_millis(50)).await.expect("the poll succeeds");
            found.extend(records.iter().map(|record| {
                record.value_str().expect("valid text").parse::<u32>().expect("a number")
            }));
        }
    }
    found.sort_unstable();
    found
}

async fn description(node: &Node, id: &str) -> TransactionDescription {
    let described =
        node.admin().describe_transactions(&[id.to_owned()]).await.expect("the server responds");
    described.into_iter().next().expect("the entry exists").1.expect("the lookup succeeds")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_committed_records_are_read_committed() {
    let node = Node::start();
    for version in VERSIONS {
        set_transaction_version(&node, version).await;
        let topic = format!("t{version}");
        node.create(&topic, 2).await;
        let producer = producer(config(&node, &topic)).await;
        let mut expected = Vec::new();
        for round in 0..6 {
            let values = round * 10..round * 10 + 7;
            producer.begin_transaction().expect("the transaction begins");
            send(&producer, &topic, values.clone()).await;
            if round % 3 == 1 {
                producer.flush().await;
                producer.abort_transaction().await.expect("the abort succeeds");
            } else {
                producer.commit_transaction().await.expect("the commit succeeds");
                expected.extend(values);
            }
        }
        let epoch = description(&node, &topic).await.producer_epoch;
        assert_eq!(
            epoch > 0,
            version == 2,
            "{version}: only version 2 bumps the epoch for each transaction"
        );
        producer.begin_transaction().expect("the transaction begins");
        send(&producer, &topic, 100..103).await;
        producer.flush().await;
        let found = stored(&node, &topic, IsolationLevel::ReadCommitted).await;
        assert_eq!(found, expected, "transaction.version {version}");
        let all = stored(&node, &topic, IsolationLevel::ReadUncommitted).await;
        assert_eq!(all.len(), 45, "transaction.version {version}");

        producer.close(POLL).await.expect("close succeeds");
        let state = description(&node, &topic).await.state;
        assert!(state.ends_with("Abort"), "{version}: {state}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offsets_are_committed_with_the_transaction() {
    let node = Node::start();
    for version in VERSIONS {
        set_transaction_version(&node, version).await;
        let source = format!("in{version}");
        let target = format!("out{version}");
        node.create(&source, 1).await;
        node.create(&target, 2).await;
        node.write(&source, 0, 0..5).await;
        let group = format!("g{version}");
        let config_of_consumer = ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            auto_commit: None,
            ..ConsumerConfig::new(&node.address, Some(&group))
        };
        let mut consumer = Consumer::new(config_of_consumer).expect("the config is valid");
        consumer.subscribe([&*source]).await.expect("subscribe succeeds");
        assert_eq!(values(&read(&mut consumer, 5).await), [0, 1, 2, 3, 4]);
        let member = consumer.group_metadata().expect("a group");
        let key = TopicPartition::new(&*source, 0);
        let offsets =
            |offset| [(key.clone(), OffsetAndMetadata { offset, ..OffsetAndMetadata::default() })];

        let producer = producer(config(&node, &group)).await;
        for (offset, is_committed) in [(2, true), (4, false), (5, true)] {
            producer.begin_transaction().expect("the transaction begins");
            send(&producer, &target, 0..3).await;
            let sent = producer.send_offsets_to_transaction(&offsets(offset), &member).await;
            sent.expect("accepted");
            if is_committed {
                producer.commit_transaction().await.expect("the commit succeeds")
            } else {
                producer.abort_transaction().await.expect("the abort succeeds")
            }
            // Unlike the admin client, the consumer waits for pending transactional offsets (KIP-447).
            let found: Vec<Option<i64>> = consumer
                .committed(std::slice::from_ref(&key))
                .await
                .expect("the server responds")
                .into_iter()
                .map(|(_, committed)| Some(committed?.offset))
                .collect();
            let expected = if is_committed { offset } else { 2 };
            assert_eq!(found, [Some(expected)], "transaction.version {version}");
        }

        producer.begin_transaction().expect("the transaction begins");
        let stranger = GroupMetadata { generation: 99, ..member };
        let rejected = producer.send_offsets_to_transaction(&offsets(3), &stranger).await;
        let error = rejected.expect_err("wrong generation");
        assert!(matches!(error, Error::TransactionFailed { .. }), "{error:?}");
        assert_eq!(error.code(), Some(ErrorCode::IllegalGeneration));
        assert!(producer.commit_transaction().await.is_err());
        producer.abort_transaction().await.expect("the abort succeeds");
        producer.begin_transaction().expect("the transaction begins");
        consumer.close(POLL).await.expect("close succeeds");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn newer_producers_fence_older_ones() {
    let node = Node::start();
    node.create("t", 2).await;
    for version in VERSIONS {
        set_transaction_version(&node, version).await;
        let older = producer(config(&node, "id")).await;
        older.begin_transaction().expect("the transaction begins");
        send(&older, "t", 0..2).await;
        older.flush().await;
        let newer = producer(config(&node, "id")).await;
        let error = older.commit_transaction().await.expect_err("fenced");
        assert!(matches!(error, Error::ProducerFailed { .. }), "{version}: {error:?}");
        assert_eq!(error.code(), Some(ErrorCode::ProducerFenced), "{version}");
        let error = older.begin_transaction().expect_err("fenced").to_string();
        assert!(
            error.ends_with("has been fenced by another producer with the same transactionalId"),
            "{error}"
        );
        newer.begin_transaction().expect("the transaction begins");
        send(&newer, "t", 0..1).await;
        newer.commit_transaction().await.expect("the commit succeeds");
        assert!(older.close(POLL).await.is_ok());
    }
    assert_eq!(stored(&node, "t", IsolationLevel::ReadCommitted).await, [0, 0, 0]);
}

/// Returns a producer whose two-record transaction was aborted by the coordinator.
async fn timed_out(node: &Node, id: &str) -> Producer {
    // Both records must be written before the timeout, even on a busy machine.
    let transaction_timeout = Duration::from_secs(1);
    let producer = producer(ProducerConfig { transaction_timeout, ..config(node, id) }).await;
    producer.begin_transaction().expect("the transaction begins");
    send(&producer, "t", 0..2).await;
    producer.flush().await;
    retry_async(POLL, async || {
        let is_aborted = description(node, id).await.state == "CompleteAbort";
        is_aborted.then_some(()).ok_or("the transaction is not aborted")
    })
    .await;
    producer
}

/// The expected codes match those of Kafka's Java client.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transactions_that_time_out_can_not_be_committed() {
    let interval = "transaction.abort.timed.out.transaction.cleanup.interval.ms=50";
    let node = Node::start_with(&[interval]);
    node.create("t", 2).await;
    for version in VERSIONS {
        set_transaction_version(&node, version).await;
        let ends = timed_out(&node, &format!("ends{version}")).await;
        let error = ends.commit_transaction().await.expect_err("aborted by the coordinator");
        let code =
            if version == 2 { ErrorCode::InvalidTxnState } else { ErrorCode::ProducerFenced };
        assert_eq!(error.code(), Some(code), "{version}: {error:?}");
        assert!(matches!(error, Error::ProducerFailed { .. }), "{version}: {error:?}");

        let writes = timed_out(&node, &format!("writes{version}")).await;
        let delivery =
            writes.send(ProducerRecord::new("t", "9")).await.expect("the record is queued");
        let error = delivery.await.expect_err("the epoch is stale");
        assert_eq!(error.code(), Some(ErrorCode::InvalidProducerEpoch), "{version}");
        let error = writes.commit_transaction().await.expect_err("a record is missing");
        assert_eq!(error.code(), Some(ErrorCode::InvalidProducerEpoch), "{version}");
        let aborted = writes.abort_transaction().await;
        let code = aborted.as_ref().err().and_then(Error::code);
        let expected = (version < 2).then_some(ErrorCode::ProducerFenced);
        assert_eq!(code, expected, "{version}: {aborted:?}");
        assert_eq!(writes.begin_transaction().is_ok(), version == 2);
    }
    assert_eq!(stored(&node, "t", IsolationLevel::ReadCommitted).await, [0_u32; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_records_prevent_the_commit() {
    let node = Node::start();
    node.create("t", 2).await;
    for version in VERSIONS {
        set_transaction_version(&node, version).await;
        let producer = producer(config(&node, "id")).await;
        producer.begin_transaction().expect("the transaction begins");
        send(&producer, "t", 0..2).await;
        let large = ProducerRecord::new("t", vec![0; 2 << 20]);
        assert!(producer.send(large).await.is_err());
        let error = producer.commit_transaction().await.expect_err("a record is missing");
        assert!(matches!(error, Error::TransactionFailed { .. }), "{version}: {error:?}");
        producer.abort_transaction().await.expect("the abort succeeds");
        producer.begin_transaction().expect("the transaction begins");
        send(&producer, "t", 2..4).await;
        producer.commit_transaction().await.expect("the commit succeeds");
    }
    assert_eq!(stored(&node, "t", IsolationLevel::ReadCommitted).await, [2, 2, 2, 3, 3, 3]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn producer_perf_test_commits_transactions() {
    let node = Node::start();
    node.create("t", 2).await;
    let options = "--topic t --num-records 500 --throughput 5000 --payload-monotonic --transactional-id perf \
                   --transaction-duration-ms 20";
    let mut command = ottla();
    command.arg("producer-perf-test").args(options.split_whitespace());
    let output =
        command.args(["--bootstrap-server", &node.address]).output().expect("the process exits");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && text.starts_with("500 records sent"), "{output:?}");
    let found = stored(&node, "t", IsolationLevel::ReadCommitted).await;
    assert_eq!(found, (0..500).collect::<Vec<u32>>());
    let described = description(&node, "perf").await;
    assert_eq!(described.state, "CompleteCommit");
    assert!(described.producer_epoch > 1, "expected several transactions");
}
