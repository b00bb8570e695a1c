//! Defaults with which Ottla's own consumers read no aborted record and skip no retained one.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::{
    Consumer, ConsumerConfig, Producer, ProducerConfig, ProducerRecord, TopicPartition,
};

use super::node::{Node, ottla};
use crate::harness::wait::WAIT_TIMEOUT;

const POLL_TIMEOUT: Duration = Duration::from_millis(50);
const QUICK_GROUPS: [&str; 7] = [
    "group.initial.rebalance.delay.ms=0",
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
    "share.coordinator.state.topic.num.partitions=1",
    "group.consumer.min.heartbeat.interval.ms=100",
    "group.consumer.heartbeat.interval.ms=100",
    "group.consumer.assignment.interval.ms=0",
];

/// Runs a tool that must succeed, as `ottla` or as Kafka's script, and returns its standard output.
fn tool(node: &Node, mode: &str, line: &str) -> String {
    let mut command = ottla();
    command.args(line.split(' ')).args(["--bootstrap-server", &node.address]);
    let output = command.env("OTTLA_TOOLS", mode).output().expect("the tool starts");
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_kafkas_scripts_print_aborted_records() {
    let node = Node::start_with(&QUICK_GROUPS);
    node.create("t", 1).await;
    let transactional_id = Some("writer".to_owned());
    let config = ProducerConfig { transactional_id, ..ProducerConfig::new(&node.address) };
    let producer = Producer::new(config).expect("the config is valid");
    producer.init_transactions().await.expect("a producer ID");
    producer.begin_transaction().expect("the transaction begins");
    let delivery = producer.send(ProducerRecord::new("t", "aborted")).await;
    delivery.expect("the record is queued").await.expect("the write succeeds");
    producer.abort_transaction().await.expect("the abort succeeds");
    node.write("t", 0, 7..8).await;

    let first = "--topic t --max-messages 1 --timeout-ms 60000";
    let consume = format!("console-consumer --from-beginning {first}");
    assert_eq!(tool(&node, "ottla", &consume), "7\n");
    assert_eq!(tool(&node, "apache", &consume), "aborted\n");

    tool(&node, "ottla", "configs --alter --group q --add-config share.auto.offset.reset=earliest");
    assert_eq!(tool(&node, "ottla", &format!("console-share-consumer --group q {first}")), "7\n");
    let settings = tool(&node, "ottla", "configs --describe --group q --all");
    assert!(settings.contains(" share.isolation.level=read_committed "), "{settings}");
}

#[tokio::test(flavor = "multi_thread")]
async fn console_consumer_continues_at_the_log_start_after_a_deleted_position() {
    let node = Node::start_with(&QUICK_GROUPS);
    node.create("t", 1).await;
    node.write("t", 0, 0..5).await;
    let consume = "console-consumer --topic t --group g --max-messages 1 --timeout-ms 60000";
    assert_eq!(tool(&node, "ottla", &format!("{consume} --from-beginning")), "0\n");
    let deleted = node.admin().delete_records(&[(TopicPartition::new("t", 0), 2)]).await;
    assert!(deleted.expect("a response")[0].1.is_ok());
    assert_eq!(tool(&node, "ottla", consume), "2\n");
}

#[tokio::test]
async fn consumer_starts_at_the_end_but_reads_new_partitions_and_topics_from_their_start() {
    let node = Node::start_with(&QUICK_GROUPS);
    for style in ["names", "pattern", "regex"] {
        let [old, new] = ["old", "new"].map(|age| format!("{style}-{age}"));
        node.create(&old, 1).await;
        node.write(&old, 0, 0..3).await;
        let config = ConsumerConfig::from_pairs([
            ("bootstrap.servers", node.address.as_str()),
            ("group.id", style),
            ("group.protocol", if style == "regex" { "consumer" } else { "classic" }),
            ("allow.auto.create.topics", "false"),
            ("metadata.max.age.ms", "200"),
        ]);
        let mut consumer = Consumer::new(config.expect("valid settings")).expect("a consumer");
        let subscribed = match style {
            "names" => consumer.subscribe([&old, &new]).await,
            "pattern" => consumer.subscribe_matching(move |topic| topic.starts_with(style)),
            _ => consumer.subscribe_regex(format!("{style}.*")),
        };
        subscribed.expect("the consumer has a group");
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while consumer.assignment().is_empty() {
            assert!(Instant::now() < deadline, "{style}: nothing was assigned");
            assert!(consumer.poll(POLL_TIMEOUT).await.expect("the poll succeeds").is_empty());
        }
        let position = consumer.position(&TopicPartition::new(old.as_str(), 0)).await;
        assert_eq!(position.expect("a position"), 3, "{style}");

        // The consumer notices neither change before its next poll.
        node.grow(&old, 2).await;
        node.write(&old, 1, 10..12).await;
        node.create(&new, 1).await;
        node.write(&new, 0, 20..22).await;
        let mut values = BTreeSet::new();
        while values.len() < 4 {
            assert!(Instant::now() < deadline, "{style}: only {values:?} were read");
            let records = consumer.poll(POLL_TIMEOUT).await.expect("the poll succeeds");
            values.extend(records.iter().filter_map(|record| Some(record.value_str()?.to_owned())));
        }
        assert_eq!(Vec::from_iter(values), ["10", "11", "20", "21"], "{style}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn old_timestamps_expire_at_once_only_with_a_retention_below_the_default() {
    let node =
        Node::start_with(&["log.retention.check.interval.ms=50", "log.initial.task.delay.ms=0"]);
    let admin = node.admin();
    let log_start = async |topic: &str| {
        let query = [(TopicPartition::new(topic, 0), OffsetSpec::Earliest)];
        let found = admin.list_offsets(&query, IsolationLevel::ReadUncommitted).await;
        found.expect("a response").remove(0).1.expect("an offset").offset
    };
    // These timestamps are decades old.
    node.create("default", 1).await;
    node.write("default", 0, 0..2).await;
    tool(&node, "ottla", "topics --create --topic longer --config retention.ms=2592000000");
    node.write("longer", 0, 0..2).await;
    tool(&node, "ottla", "topics --create --topic chosen --config retention.ms=86400000");
    // The second deletion shows that a whole retention check has followed the first write.
    for end in 1..3 {
        node.write("chosen", 0, 0..1).await;
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while log_start("chosen").await < end {
            assert!(Instant::now() < deadline, "retention has not run");
            tokio::time::sleep(POLL_TIMEOUT).await;
        }
    }
    assert_eq!(log_start("default").await, 0);
    assert_eq!(log_start("longer").await, 0);
}

#[test]
fn loaded_topic_does_not_expire() {
    let node = Node::start();
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(&file, "{\"id\":1}\n").expect("the write succeeds");
    tool(&node, "ottla", &format!("load {} --topic t", file.path().display()));
    let settings = tool(&node, "ottla", "configs --describe --topic t");
    for setting in [" retention.ms=-1 ", " retention.bytes=-1 "] {
        assert!(settings.contains(setting), "{settings}");
    }
}
