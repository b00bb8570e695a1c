//! Services whose state topic is deleted and recreated while they are running. They must not write
//! to the new topic.

use std::net::SocketAddrV4;

use crate::harness::client::Client;
use crate::harness::node::{Setup, unique_host};
use crate::harness::service::Service;
use crate::harness::tools::Tools;
use crate::workers::worker;

const RECREATED: &str = "was deleted and created again";

fn setup() -> Setup {
    Setup::new()
        .set("group.initial.rebalance.delay.ms", 0)
        .set("auto.create.topics.enable", false)
        .set("ottla.topic.services.protected", false)
        .set("offsets.topic.num.partitions", 1)
        .set("transaction.state.log.num.partitions", 1)
}

/// Replaces the topic whose name ends in `suffix` with an empty one, and returns its name.
fn recreate(setup: &Setup, suffix: &str) -> String {
    let tools = Tools::at(setup, setup.address().port(), "");
    let topics = tools.run("topics", &["--list"]).expect("listing succeeds");
    let topic = topics.lines().find(|topic| topic.ends_with(suffix)).expect("a state topic");
    tools.run("topics", &["--delete", "--topic", topic]).expect("deleted");
    tools
        .run("topics", &["--create", "--if-not-exists", "--topic", topic])
        .expect("creation succeeds");
    topic.to_owned()
}

#[track_caller]
fn assert_empty(setup: &Setup, topic: &str) {
    assert_eq!(
        Client::connect(setup.address().into()).end_offset(topic),
        0,
        "{topic} was written to"
    );
}

#[test]
fn sql_server_rejects_statements_without_writing_them() {
    let setup = setup();
    let _node = setup.start();
    let settings = format!("bootstrap.servers={}\n", setup.address());
    let address = SocketAddrV4::new(unique_host(), 8088);
    let mut sql = Service::sql(&setup.directory().join("sql"), address, &settings);
    sql.start();
    let create = |name: &str| {
        sql.run(&format!(
            "CREATE STREAM {name} (v INT) WITH (kafka_topic='t', value_format='JSON', partitions=1);"
        ))
    };
    create("before").expect("creation succeeds");
    let topic = recreate(&setup, "command_topic");
    let error = create("later").expect_err("should be rejected");
    assert_empty(&setup, &topic);
    assert!(error.contains(RECREATED), "{error}");
}

#[test]
fn registry_rejects_changes_and_still_serves_its_schemas() {
    let setup = setup();
    let _node = setup.start();
    let settings = format!("kafkastore.bootstrap.servers=PLAINTEXT://{}\n", setup.address());
    let address = SocketAddrV4::new(unique_host(), 8081);
    let mut registry = Service::registry(&setup.directory().join("registry"), address, &settings);
    registry.start();
    registry.request_ok("POST", "/subjects/before/versions", r#"{"schema":"\"int\""}"#);
    let topic = recreate(&setup, "_schemas");
    // The second attempt begins with a new producer.
    for _ in 0..2 {
        let response =
            registry.request("POST", "/subjects/later/versions", r#"{"schema":"\"long\""}"#);
        assert_empty(&setup, &topic);
        let (status, body) = response.expect("the server responds");
        assert!(status == 500 && body.contains(RECREATED), "{status} {body}");
    }
    assert_eq!(registry.request_ok("GET", "/subjects", ""), r#"["before"]"#);
}

#[test]
fn connect_worker_rejects_configurations_without_writing_them() {
    let setup = setup();
    let _node = setup.start();
    let mut worker = worker(&setup, "");
    worker.start();
    let config = r#"{"connector.class":"Datagen","kafka.topic":"views","tasks.max":1}"#;
    let stopped = format!(r#"{{"name":"before","config":{config},"initial_state":"STOPPED"}}"#);
    worker.request_ok("POST", "/connectors", &stopped);
    let topic = recreate(&setup, "connect-config");
    let response = worker.request("PUT", "/connectors/later/config", config);
    assert_empty(&setup, &topic);
    let (status, body) = response.expect("the server responds");
    assert!(status == 500 && body.contains(RECREATED), "{status} {body}");
}
