//! Topic rules on a single node and in a cluster with separate roles.

use std::net::SocketAddrV4;
use std::time::Duration;

use ottla_client::{
    AcknowledgeType, Consumer, ConsumerConfig, Producer, ProducerConfig, ProducerRecord,
};
use ottla_wire::ErrorCode;
use ottla_wire::messages::metadata_request::MetadataRequestTopic;
use ottla_wire::messages::{FindCoordinatorRequest, MetadataRequest};

use crate::harness::client::Client;
use crate::harness::node::Setup;
use crate::harness::records::{self, at};
use crate::harness::separate_roles::SeparateRoles;
use crate::harness::service::Service;
use crate::harness::tools::Tools;
use crate::harness::wait::{WAIT_TIMEOUT, until_true};
use crate::queues::single::{EARLIEST, Queue, commit, take};

const NAME_PATTERN: &str = "ottla.topic.name.pattern";
const PARTITIONS_MAX: &str = "ottla.topic.partitions.max";
const PROTECTED: &str = "ottla.topic.protected";
const FACTOR_MIN: &str = "ottla.topic.replication.factor.min";

pub const ALTER_CLUSTER: &str = "configs --entity-type brokers --entity-default --alter";

/// Runs a tool against a broker.
pub fn run(broker: &Setup, command: &str) -> Result<String, String> {
    let words: Vec<&str> = command.split(' ').collect();
    Tools::at(broker, 9092, "").run(words[0], &words[1..])
}

#[track_caller]
pub fn assert_accepted(broker: &Setup, command: &str) {
    run(broker, command).unwrap_or_else(|output| panic!("{command}: {output}"));
}

#[track_caller]
pub fn assert_rejected(broker: &Setup, command: &str, reason: &str) {
    let output = run(broker, command).expect_err(command);
    assert!(output.contains(reason), "{command}: {output}");
}

/// Requests a topic's metadata with automatic creation, and returns the topic's error.
fn first_use(client: &mut Client, topic: &str) -> ErrorCode {
    let topic = MetadataRequestTopic { name: Some(topic.to_owned()), ..Default::default() };
    let request = MetadataRequest {
        topics: Some(vec![topic]),
        allow_auto_topic_creation: true,
        ..MetadataRequest::default()
    };
    let response = client.call(&request, 9).expect("the server responds");
    ErrorCode::from_code(response.topics[0].error_code)
}

#[test]
fn rules_in_the_file_hold_until_they_are_removed() {
    let rules = [(NAME_PATTERN, r"shop\..*"), (PARTITIONS_MAX, "2"), (PROTECTED, ".*orders")];
    let mut setup = rules.iter().fold(Setup::new(), |setup, (key, value)| setup.set(key, value));
    let node = setup.start();
    let rejected = [
        ("topics --create --topic other", NAME_PATTERN),
        ("topics --create --topic shop.wide --partitions 3", PARTITIONS_MAX),
        ("topics --alter --topic shop.orders --partitions 3", PARTITIONS_MAX),
        ("topics --delete --topic shop.orders", PROTECTED),
    ];
    assert_accepted(&setup, "topics --create --topic shop.orders --partitions 2");
    for (command, rule) in rejected {
        assert_rejected(&setup, command, rule);
    }

    let mut client = Client::connect(node.address);
    assert_eq!(first_use(&mut client, "typo"), ErrorCode::PolicyViolation);
    node.wait_for_output(&format!("'typo' does not match {NAME_PATTERN}"));
    until_true("a valid topic is created", || first_use(&mut client, "shop.a") == ErrorCode::None);

    // The offsets topic has three partitions, one replica and a name that does not match.
    assert_accepted(&setup, &format!("{ALTER_CLUSTER} --add-config {FACTOR_MIN}=2"));
    assert_eq!(first_use(&mut client, "shop.b"), ErrorCode::PolicyViolation);
    let find = FindCoordinatorRequest { key: "group".to_owned(), ..Default::default() };
    until_true("the group has a coordinator", || {
        client.call(&find, 2).expect("the server responds").error_code == 0
    });
    node.kill();

    for (key, _) in rules {
        setup.unset(key);
    }
    let node = setup.start();
    assert_rejected(&setup, "topics --create --topic other", FACTOR_MIN);
    assert_accepted(&setup, &format!("{ALTER_CLUSTER} --delete-config {FACTOR_MIN}"));
    for (command, _) in rejected {
        assert_accepted(&setup, command);
    }
    node.stop();
}

#[test]
fn dynamic_rules_survive_a_controller_failover_and_can_be_turned_off() {
    const CONTROLLERS: [i32; 3] = [7, 8, 9];
    let mut cluster = SeparateRoles::start(&CONTROLLERS, &[1, 2], |id, _| {
        let rule = if CONTROLLERS.contains(&id) { "ottla.topic.partitions.max=2" } else { "" };
        format!("default.replication.factor=1\n{rule}")
    });
    let broker = &cluster.setups[&1];
    assert_accepted(broker, "topics --create --topic shop.orders --replica-assignment 1:2");
    let invalid = format!("{ALTER_CLUSTER} --add-config {NAME_PATTERN}=*shop");
    assert_rejected(broker, &invalid, "not a valid regular expression");
    let rules = format!("{NAME_PATTERN}=shop.*,{PROTECTED}=shop.orders,{FACTOR_MIN}=2");
    assert_accepted(broker, &format!("{ALTER_CLUSTER} --add-config {rules}"));
    let plan = broker.directory().join("plan.json");
    let shrink = r#"{"partitions":[{"topic":"shop.orders","partition":0,"replicas":[1]}]}"#;
    std::fs::write(&plan, shrink).expect("the directory is writable");
    let reassign =
        format!("reassign-partitions --execute --reassignment-json-file {}", plan.display());
    let rejected = [
        ("topics --create --topic other --replication-factor 2", NAME_PATTERN),
        ("topics --create --topic shop.default", FACTOR_MIN),
        ("topics --create --topic shop.assigned --replica-assignment 1", FACTOR_MIN),
        (reassign.as_str(), FACTOR_MIN),
        ("topics --delete --topic shop.orders", PROTECTED),
    ];
    let too_wide = "topics --create --topic shop.wide --partitions 3 --replication-factor 2";
    let assert_enforced = |cluster: &SeparateRoles| {
        for (command, rule) in rejected.into_iter().chain([(too_wide, PARTITIONS_MAX)]) {
            assert_rejected(&cluster.setups[&1], command, rule);
        }
        assert_eq!(first_use(&mut cluster.client(2), "shop.new"), ErrorCode::PolicyViolation);
    };
    assert_enforced(&cluster);

    let first = cluster.active_controller(1);
    cluster.take(first).kill();
    until_true("another controller is active", || cluster.active_controller(1) != first);
    assert_enforced(&cluster);

    let broker = &cluster.setups[&1];
    let names = [NAME_PATTERN, PROTECTED, FACTOR_MIN].join(",");
    assert_accepted(broker, &format!("{ALTER_CLUSTER} --delete-config {names}"));
    for (command, _) in rejected {
        assert_accepted(broker, command);
    }
    assert_rejected(broker, too_wide, PARTITIONS_MAX);
    assert_accepted(broker, &format!("{ALTER_CLUSTER} --add-config {PARTITIONS_MAX}=3"));
    assert_accepted(broker, too_wide);
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_wait_if_a_topic_cannot_be_created_automatically() {
    let setup = Setup::new()
        .set(PARTITIONS_MAX, 1)
        .set("num.partitions", 2)
        .set("group.initial.rebalance.delay.ms", 0);
    let node = setup.start();
    let settings = at(&node.address.to_string());
    let timeout = [("max.block.ms".to_owned(), "2000".to_owned())];
    let config = ProducerConfig::from_pairs(settings.iter().cloned().chain(timeout));
    let producer = Producer::new(config.expect("the config is valid")).expect("a producer");
    let error = producer.send(ProducerRecord::new("orders", "a")).await.err().expect("an error");
    assert!(error.to_string().contains("not present in metadata after 2000 ms"), "{error}");

    let own = [("group.id", "g"), ("auto.offset.reset", "earliest")];
    let own = own.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let config = ConsumerConfig::from_pairs(settings.iter().cloned().chain(own));
    let mut consumer = Consumer::new(config.expect("the config is valid")).expect("a consumer");
    consumer.subscribe(["late"]).await.expect("subscribed");
    let deadline = tokio::time::Instant::now() + WAIT_TIMEOUT;
    while node.output().matches("Topic 'late' would have 2 partitions").count() < 2 {
        assert!(tokio::time::Instant::now() < deadline, "the consumer does not request its topic");
        consumer.poll(Duration::from_millis(50)).await.expect("the consumer waits");
    }
    assert_accepted(&setup, "topics --create --topic late --partitions 1");
    records::write(&settings, vec![ProducerRecord::new("late", "a")]).await;
    assert_eq!(consumer.poll(WAIT_TIMEOUT).await.expect("the poll succeeds").len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letters_wait_while_a_rule_prevents_the_creation_of_their_topic() {
    let queue = Queue::start(1);
    let rules =
        format!("errors.deadletterqueue.auto.create.topics.enable=true,{NAME_PATTERN}=jobs");
    assert_accepted(&queue.setup, &format!("{ALTER_CLUSTER} --add-config {rules}"));
    queue.configure(&format!("{EARLIEST},errors.deadletterqueue.topic.name=dlq.new"));
    queue.send(0, "bad").await;
    let mut member = queue.member().await;
    let records = take(&mut member, &["bad"]).await;
    commit(&mut member, &records, AcknowledgeType::Reject).await;
    queue.node.wait_for_output(&format!(
        "it cannot be created: The topic name 'dlq.new' does not match {NAME_PATTERN}"
    ));

    assert_accepted(&queue.setup, &format!("{ALTER_CLUSTER} --delete-config {NAME_PATTERN}"));
    let mut client = Client::connect(queue.node.address);
    until_true("the dead-letter record is written", || {
        client.fetch("dlq.new", 0).expect("the server responds").is_ok_and(|found| found.len() == 1)
    });
}

#[test]
fn brokers_defaults_apply_to_automatic_creation_and_the_clusters_to_sql() {
    let cluster = SeparateRoles::start(&[1], &[2, 3], |id, _| match id {
        1 => "ottla.topic.replication.factor.min=2\ndefault.replication.factor=2\n".to_owned(),
        _ => "num.partitions=4\n".to_owned(),
    });
    let broker = &cluster.setups[&2];
    let tools = Tools::at(broker, 9092, "");
    let run = ["--topic", "auto", "--num-records", "1", "--record-size", "1", "--throughput", "-1"];
    tools.run("producer-perf-test", &run).expect("the topic is created");

    let address = SocketAddrV4::new(*broker.address().ip(), 8088);
    let settings = format!("bootstrap.servers={}\n", broker.address());
    let mut sql = Service::sql(&broker.directory().join("sql"), address, &settings);
    sql.start();
    let statements = "CREATE STREAM a (n INT) WITH (KAFKA_TOPIC='a', PARTITIONS=1, FORMAT='JSON'); \
                      CREATE STREAM b WITH (KAFKA_TOPIC='b') AS SELECT * FROM a;";
    sql.request_ok("POST", "/ksql", &serde_json::json!({ "ksql": statements }).to_string());
    for (topic, partitions) in [("auto", 4), ("a", 1), ("b", 1)] {
        let expected = format!("PartitionCount: {partitions}\tReplicationFactor: 2");
        until_true(topic, || {
            let described = tools.run("topics", &["--describe", "--topic", topic]);
            described.is_ok_and(|text| text.contains(&expected))
        });
    }
}
