//! The Rust consumer and Connect sinks, while their topic is created again or gains partitions.

use std::net::SocketAddrV4;
use std::time::{Duration, Instant};

use ::harness::node::unique_host;
use ::harness::service::Service;
use ::harness::test_cluster::TestCluster;
use ::harness::wait::{WAIT_TIMEOUT, until_true};
use ottla_client::admin::{
    CreateTopicsOptions, NewPartitions, NewTopic, OffsetAndMetadata, TopicRef,
};
use ottla_client::{
    Admin, ClientConfig, Cluster, Consumer, ConsumerConfig, ConsumerRecord, Producer,
    ProducerConfig, ProducerRecord, TopicPartition, Uuid,
};
use serde_json::json;
use tokio::runtime::Runtime;

const TOPIC: &str = "t";
const POLL_TIMEOUT: Duration = Duration::from_millis(50);

fn key() -> TopicPartition {
    TopicPartition::new(TOPIC, 0)
}

struct Fixture {
    cluster: TestCluster,
    admin: Admin,
}

impl Fixture {
    /// Starts a cluster whose topic has ten records.
    async fn start() -> Fixture {
        let cluster = TestCluster::start(&[]);
        let client = Cluster::new(ClientConfig::new(cluster.bootstrap_servers()));
        let fixture = Fixture { cluster, admin: Admin::new(client.expect("a valid address")) };
        fixture.create("old", 10).await;
        fixture
    }

    async fn create(&self, prefix: &str, count: usize) -> Uuid {
        let topic = NewTopic { name: TOPIC.into(), partitions: Some(1), ..NewTopic::default() };
        let created = self.admin.create_topics(&[topic], CreateTopicsOptions::default()).await;
        assert!(created.expect("a response")[0].1.is_ok());
        self.write(0, prefix, count).await
    }

    /// Replaces the topic with one that has 25 records, and returns its ID.
    async fn recreate(&self) -> Uuid {
        let deleted = self.admin.delete_topics(&[TopicRef::Name(TOPIC.into())]).await;
        assert!(deleted.expect("a response")[0].1.is_ok());
        self.create("new", 25).await
    }

    async fn write(&self, partition: i32, prefix: &str, count: usize) -> Uuid {
        let config = ProducerConfig::new(self.cluster.bootstrap_servers());
        let producer = Producer::new(config).expect("a valid configuration");
        for number in 0..count {
            let record = ProducerRecord::new(TOPIC, format!("{prefix}-{number}"));
            let record = ProducerRecord { partition: Some(partition), ..record };
            producer.send(record).await.expect("metadata").await.expect("the record is written");
        }
        producer.cluster().metadata().topic_id(TOPIC)
    }

    async fn member(&self, topic: &str, settings: &[(&str, &str)]) -> Consumer {
        let common = [
            ("bootstrap.servers", self.cluster.bootstrap_servers()),
            ("group.id", "g"),
            ("enable.auto.commit", "false"),
            ("allow.auto.create.topics", "false"),
        ];
        let config = ConsumerConfig::from_pairs(common.iter().chain(settings).copied());
        let mut consumer = Consumer::new(config.expect("valid settings")).expect("a consumer");
        consumer.subscribe([topic]).await.expect("a group");
        consumer
    }

    async fn committed(&self) -> Option<i64> {
        let offsets = self.admin.list_group_offsets("g", Some(&[key()])).await;
        let (_, offset) = offsets.expect("a response").remove(0);
        offset.expect("no error").map(|committed| committed.offset)
    }
}

/// Returns the records up to and including the one with this value.
async fn read_until(consumer: &mut Consumer, last: &str) -> Vec<ConsumerRecord> {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    let mut records = Vec::new();
    while !records.iter().any(|record: &ConsumerRecord| record.value_str() == Some(last)) {
        assert!(Instant::now() < deadline, "{last} was not read");
        records.extend(consumer.poll(POLL_TIMEOUT).await.expect("the poll succeeds"));
    }
    records
}

#[tokio::test]
async fn recreated_topic_is_read_from_its_beginning_and_gets_no_old_offset() {
    for protocol in ["classic", "consumer"] {
        let fixture = Fixture::start().await;
        let mut consumer = fixture.member(TOPIC, &[("group.protocol", protocol)]).await;
        while consumer.assignment().is_empty() {
            consumer.poll(POLL_TIMEOUT).await.expect("the poll succeeds");
        }
        consumer.seek(&key(), 0).expect("assigned");
        read_until(&mut consumer, "old-9").await;
        fixture.recreate().await;

        let old = [(key(), OffsetAndMetadata { offset: 10, ..OffsetAndMetadata::default() })];
        consumer.commit().await.expect("the position is left out");
        consumer.commit_offsets(&old).await.expect("the offset is left out");
        let config = ProducerConfig::from_pairs([
            ("bootstrap.servers", fixture.cluster.bootstrap_servers()),
            ("transactional.id", "x"),
        ]);
        let producer = Producer::new(config.expect("valid settings")).expect("a producer");
        producer.init_transactions().await.expect("a producer ID");
        producer.begin_transaction().expect("no open transaction");
        let member = consumer.group_metadata().expect("a group");
        producer.send_offsets_to_transaction(&old, &member).await.expect("the offset is left out");
        producer.commit_transaction().await.expect("the commit succeeds");
        assert_eq!(consumer.committed(&[key()]).await.expect("a response")[0].1, None);

        assert_eq!(read_until(&mut consumer, "new-24").await.len(), 25, "{protocol}");
        consumer.commit_offsets(&old).await.expect("the offset is left out");
        assert_eq!(fixture.committed().await, None, "{protocol}");
        consumer.commit().await.expect("the commit succeeds");
        assert_eq!(fixture.committed().await, Some(25), "{protocol}");
    }
}

#[tokio::test]
async fn returning_static_leader_assigns_added_partitions() {
    let fixture = Fixture::start().await;
    let settings = [
        ("group.instance.id", "one"),
        ("auto.offset.reset", "earliest"),
        ("metadata.max.age.ms", "200"),
    ];
    let grow = async |partition: i32| {
        let grown = NewPartitions { topic: TOPIC.into(), total: partition + 1, assignments: None };
        let result = fixture.admin.create_partitions(&[grown], false).await;
        assert!(result.expect("a response")[0].1.is_ok());
        fixture.write(partition, &format!("in-{partition}"), 1).await;
    };
    let mut leader = fixture.member(TOPIC, &settings).await;
    read_until(&mut leader, "old-9").await;
    let generation = |consumer: &Consumer| consumer.group_metadata().map(|own| own.generation);
    let before = generation(&leader);
    drop(leader);

    let mut leader = fixture.member(TOPIC, &settings).await;
    read_until(&mut leader, "old-9").await;
    assert_eq!(generation(&leader), before, "a restart alone causes no rebalance");
    grow(1).await;
    read_until(&mut leader, "in-1-0").await;
    drop(leader);

    grow(2).await;
    read_until(&mut fixture.member(TOPIC, &settings).await, "in-2-0").await;
}

#[test]
fn sink_reads_a_recreated_topic_and_names_its_id_in_dead_letters() {
    let runtime = Runtime::new().expect("the runtime starts");
    let fixture = runtime.block_on(Fixture::start());
    let directory = fixture.cluster.directory();
    let settings = format!(
        "bootstrap.servers={}\ngroup.id=workers\nconfig.storage.topic=configs\n\
         offset.storage.topic=offsets\nstatus.storage.topic=status\n\
         config.storage.replication.factor=1\noffset.storage.replication.factor=1\n\
         status.storage.replication.factor=1\n\
         key.converter=org.apache.kafka.connect.storage.StringConverter\n\
         value.converter=org.apache.kafka.connect.json.JsonConverter\n",
        fixture.cluster.bootstrap_servers()
    );
    let address = SocketAddrV4::new(unique_host(), 8083);
    let mut worker = Service::connect(&directory.join("worker"), address, &settings);
    worker.start();
    // No value is valid JSON, so every record becomes a dead letter.
    let sink = json!({
        "connector.class": "FileStreamSink",
        "file": directory.join("output"),
        "topics": TOPIC,
        "consumer.override.allow.auto.create.topics": "false",
        "errors.tolerance": "all",
        "errors.deadletterqueue.topic.name": "dead",
        "errors.deadletterqueue.topic.replication.factor": "1",
        "errors.deadletterqueue.context.headers.enable": "true",
    });
    worker.request_ok("PUT", "/connectors/sink/config", &sink.to_string());
    runtime.block_on(async {
        let mut dead = fixture.member("dead", &[("auto.offset.reset", "earliest")]).await;
        read_until(&mut dead, "old-9").await;
        let topic_id = fixture.recreate().await.to_string();
        let records = read_until(&mut dead, "new-24").await;
        assert_eq!(records.len(), 25);
        for record in records {
            let header = record.headers.iter().find(|one| one.key == "__connect.errors.topic.id");
            assert_eq!(header.and_then(|one| one.value.as_deref()), Some(topic_id.as_bytes()));
        }
    });
    until_true("the warning", || {
        worker.process.output().contains("Topic t was deleted and created again")
    });
}
