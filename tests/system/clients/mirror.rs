//! Tests MirrorMaker between two nodes.

mod comparison;
mod gaps;
mod migration;
mod permissions;
mod process;
mod settings;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use ottla_client::admin::{
    ConfigResource, ConfigResourceKind, CreateTopicsOptions, DescribeConfigsOptions, NewTopic,
};
use ottla_client::producer::{Producer, ProducerConfig, ProducerRecord};
use ottla_client::{Consumer, ConsumerConfig, ConsumerRecord, TopicPartition};
use tempfile::TempDir;

use self::process::{MirrorMaker, TIMEOUT, commit, committed_offset, file, until, write_aborted};
use crate::clients::connect::{Worker, committed, wait};
use crate::clients::node::Node;

/// Reads a partition from its beginning until `is_done`.
async fn read_until(
    node: &Node,
    topic: &str,
    partition: i32,
    is_done: impl Fn(&[ConsumerRecord]) -> bool,
) -> Vec<ConsumerRecord> {
    let config = ConsumerConfig::from_pairs([
        ("bootstrap.servers", node.address.as_str()),
        ("auto.offset.reset", "earliest"),
        ("allow.auto.create.topics", "false"),
        ("metadata.max.age.ms", "500"),
    ]);
    let mut consumer = Consumer::new(config.expect("the config is valid")).expect("an address");
    consumer.assign(&[TopicPartition::new(topic, partition)]).await.expect("assigned");
    let mut records = Vec::new();
    let started_at = Instant::now();
    while !is_done(&records) {
        assert!(started_at.elapsed() < TIMEOUT, "{topic}-{partition} has only {records:?}");
        // The topic may not exist yet.
        records.extend(consumer.poll(Duration::from_millis(200)).await.unwrap_or_default());
    }
    records
}

fn values(records: &[ConsumerRecord]) -> BTreeSet<String> {
    records.iter().filter_map(|record| record.value_str().map(str::to_owned)).collect()
}

async fn retention(node: &Node, topic: &str) -> Option<String> {
    let topic = ConfigResource { kind: ConfigResourceKind::Topic, name: topic.to_owned() };
    let options = DescribeConfigsOptions::default();
    let described =
        node.admin().describe_configs(&[topic], &options).await.expect("the server responds");
    let (_, entries) = described.into_iter().next()?;
    let entries = entries.ok()?.into_iter();
    entries.filter(|entry| entry.name == "retention.ms").find_map(|entry| entry.value)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_signal_during_the_start_stops_the_flows_that_have_started() {
    // This cluster accepts connections but never responds.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let node = Node::start();
    let silent_address = silent.local_addr().expect("the socket is bound").to_string();
    let properties = file(&node.address, &silent_address, "b->a.enabled=true");
    let maker = MirrorMaker::run(MirrorMaker::command(), &properties);
    maker.wait_for_log("Kafka Connect worker started").await;
    let log = maker.stop();
    assert!(log.contains("Kafka Connect worker stopped"), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn topics_and_groups_are_replicated_over_a_crash() {
    let a = Node::start();
    let b = Node::start();
    a.create("orders", 2).await;
    a.write("orders", 0, 0..300).await;
    let producer = Producer::new(ProducerConfig::new(&a.address)).expect("the config is valid");
    let special = ProducerRecord::new("orders", "v")
        .with_key("k")
        .with_header("h", vec![0, 255])
        .with_partition(1)
        .with_timestamp(77);
    let delivery = producer.send(special).await.expect("the record is queued");
    delivery.await.expect("the write succeeds");

    let maker = MirrorMaker::start(&a, &b, "b.session.timeout.ms=6000");
    let copied = read_until(&b, "a.orders", 1, |records| !records.is_empty()).await;
    let record = &copied[0];
    assert_eq!((record.key_str(), record.value_str()), (Some("k"), Some("v")));
    assert_eq!((record.timestamp, record.headers.len()), (77, 1));
    assert_eq!(record.headers[0].value.as_deref(), Some(&[0, 255][..]));
    let all = |count: usize| move |records: &[ConsumerRecord]| values(records).len() >= count;
    read_until(&b, "a.orders", 0, all(300)).await;
    read_until(&b, "heartbeats", 0, |records| !records.is_empty()).await;

    // The translated offset points to the same record as on the source, or slightly earlier.
    commit(&a, "readers", &TopicPartition::new("orders", 0), 300).await;
    let copy = TopicPartition::new("a.orders", 0);
    let translated = async || committed_offset(&b, "readers", &copy).await;
    until("the group's offset", async || translated().await >= Some(300)).await;
    assert_eq!(translated().await, Some(300));

    // Records written while MirrorMaker is down are replicated later, and a new topic is replicated
    // with its configuration.
    drop(maker);
    a.write("orders", 0, 300..400).await;
    let maker = MirrorMaker::start(&a, &b, "b.session.timeout.ms=6000");
    let records = read_until(&b, "a.orders", 0, all(400)).await;
    assert_eq!(values(&records).len(), 400);
    let later = NewTopic {
        name: "later".to_owned(),
        partitions: Some(3),
        configs: [("retention.ms".to_owned(), "123456".to_owned())].into(),
        ..NewTopic::default()
    };
    let created = a.admin().create_topics(&[later], CreateTopicsOptions::default()).await;
    assert!(created.expect("the server responds")[0].1.is_ok());
    a.write("later", 2, 0..1).await;
    read_until(&b, "a.later", 2, |records| !records.is_empty()).await;
    assert_eq!(retention(&b, "a.later").await.as_deref(), Some("123456"));
    maker.stop();
}

#[test]
fn committed_records_are_replicated_once_while_workers_are_killed() {
    let a = Node::start();
    let b = Node::start_with(&["group.min.session.timeout.ms=100"]);
    let directory = TempDir::new().expect("temp dir is created");
    let runtime = tokio::runtime::Runtime::new().expect("the runtime starts");
    let start = |number: u32| {
        let settings = [
            "exactly.once.source.support=enabled",
            "session.timeout.ms=1000",
            "key.converter=org.apache.kafka.connect.converters.ByteArrayConverter",
            "value.converter=org.apache.kafka.connect.converters.ByteArrayConverter",
        ];
        Worker::join(&b, directory.path(), &format!("worker-{number}"), &settings)
    };
    let config = |level: &str| {
        format!(
            r#"{{"connector.class":"MirrorSourceConnector","source.cluster.alias":"a","target.cluster.alias":"b",
            "source.cluster.bootstrap.servers":"{}","target.cluster.bootstrap.servers":"{}","topics":"orders",
            "source.consumer.isolation.level":"{level}","source.consumer.max.poll.records":"100",
            "exactly.once.support":"required","replication.factor":"1","offset-syncs.topic.replication.factor":"1"}}"#,
            a.address, b.address
        )
    };
    let mut worker = start(0);
    let (status, response) =
        worker.send("PUT", "/connectors/m/config", Some(&config("read_uncommitted")));
    assert!(status == 400 && response.contains("exactly-once semantics"), "{status} {response}");
    runtime.block_on(a.create("orders", 1));
    let (status, response) =
        worker.send("PUT", "/connectors/m/config", Some(&config("read_committed")));
    assert_eq!(status, 201, "{response}");
    let mut expected = Vec::new();
    for round in 0..4_u32 {
        let values = round * 1000..round * 1000 + 1000;
        runtime.block_on(async {
            a.write("orders", 0, values.clone()).await;
            // Aborted records are not replicated.
            write_aborted(&a, "orders").await;
        });
        expected.extend(values.map(|value| value.to_string()));
        let copied = || runtime.block_on(committed(&b, "a.orders"));
        wait(|| (copied().len() > round as usize * 1000).then_some(()));
        drop(worker);
        worker = start(round + 1);
    }
    expected.sort_unstable();
    let copied = wait(|| {
        let copied = runtime.block_on(committed(&b, "a.orders"));
        (copied.len() >= expected.len()).then_some(copied)
    });
    assert!(copied == expected, "got {} records, expected {}", copied.len(), expected.len());
    worker.stop();
}
