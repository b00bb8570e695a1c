//! Tests that records either arrive or are reported in the task's status.

use ottla_client::TopicPartition;
use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use tempfile::TempDir;

use super::process::{MirrorMaker, commit, committed_offset, until};
use super::{read_until, retention};
use crate::clients::connect::Worker;
use crate::clients::node::Node;
use crate::clients::stores::{self, json};

async fn expect_values(node: &Node, topic: &str, expected: impl IntoIterator<Item = u32>) {
    let expected: Vec<String> = expected.into_iter().map(|value| value.to_string()).collect();
    let last = expected.last().map(String::as_str);
    let records = read_until(node, topic, 0, |records| {
        records.iter().any(|record| record.value_str() == last)
    })
    .await;
    assert_eq!(Vec::from_iter(records.iter().filter_map(|record| record.value_str())), expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recreated_topic_is_replicated_from_its_start() {
    let a = Node::start();
    let b = Node::start();
    let recreate = async |values| {
        a.delete("orders").await;
        a.create("orders", 1).await;
        a.write("orders", 0, values).await;
    };
    let settings = "emit.heartbeats.enabled=false\noffset.lag.max=0";
    a.create("orders", 1).await;
    a.write("orders", 0, 0..3).await;
    let maker = MirrorMaker::start(&a, &b, settings);
    expect_values(&b, "a.orders", 0..3).await;
    recreate(3..8).await;
    expect_values(&b, "a.orders", 0..8).await;
    maker.stop();

    recreate(8..16).await;
    commit(&a, "readers", &TopicPartition::new("orders", 0), 1).await;
    let maker = MirrorMaker::start(&a, &b, settings);
    expect_values(&b, "a.orders", 0..16).await;
    let copy = TopicPartition::new("a.orders", 0);
    until("an offset", async || committed_offset(&b, "readers", &copy).await.is_some()).await;
    assert_eq!(committed_offset(&b, "readers", &copy).await, Some(9));
    maker.stop();

    b.delete("a.orders").await;
    let _maker = MirrorMaker::start(&a, &b, settings);
    expect_values(&b, "a.orders", 8..16).await;
    until("the new offset", async || committed_offset(&b, "readers", &copy).await == Some(1)).await;
}

#[test]
fn offsets_without_a_topic_id_continue_and_everything_left_out_is_reported() {
    let directory = TempDir::new().unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let storage = format!("ottla.remote.storage.url=file://{}/bucket", directory.path().display());
    let a = Node::start_with(&[&storage]);
    let b = Node::start_with(&["ottla.topic.partitions.max=2"]);
    runtime.block_on(async {
        let configs = [("ottla.iceberg.mode", "raw"), ("retention.ms", "-1")];
        let configs = configs.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let table = NewTopic { name: "table".to_owned(), configs, ..NewTopic::default() };
        let created = a.admin().create_topics(&[table], CreateTopicsOptions::default()).await;
        created.unwrap().remove(0).1.unwrap();
        for (topic, partitions) in [("wide", 3), ("idle", 1), ("trimmed", 1)] {
            a.create(topic, partitions).await;
        }
        for (topic, count) in [("table", 4), ("idle", 2), ("trimmed", 6)] {
            a.write(topic, 0, 0..count).await;
        }
        a.admin().delete_records(&[(TopicPartition::new("trimmed", 0), 4)]).await.unwrap();
    });
    let lines = format!(
        "connector.class=MirrorSourceConnector\nsource.cluster.alias=a\ntopics=table,wide,idle,trimmed,typo
        source.cluster.bootstrap.servers={}\ntarget.cluster.bootstrap.servers={}
        source.cluster.isolation.level=read_uncommitted
        key.converter=org.apache.kafka.connect.converters.ByteArrayConverter
        value.converter=org.apache.kafka.connect.converters.ByteArrayConverter",
        a.address, b.address
    );
    let config = json("m", &lines);
    let worker = Worker::start(&b, directory.path(), &["offset.flush.interval.ms=100"], &[]);
    let send = |method: &str, path: &str, body: Option<&str>| {
        let (status, response) = worker.send(method, path, body);
        assert!(status < 300, "{response}");
        response
    };
    let validated = send("PUT", "/connector-plugins/MirrorSource/config/validate", Some(&config));
    assert_eq!(validated.matches("is not replicated").count(), 1, "{validated}");
    assert!(validated.contains("topic a.wide is not replicated"), "{validated}");
    assert_eq!(runtime.block_on(retention(&b, "a.table")), None);

    let stopped = format!(r#"{{"name":"m","initial_state":"STOPPED","config":{config}}}"#);
    send("POST", "/connectors", Some(&stopped));
    worker.wait_for_states("m", "STOPPED");
    let offsets = ["table", "idle", "trimmed"].map(|topic| {
        let partition = format!(r#"{{"cluster":"a","partition":0,"topic":"{topic}"}}"#);
        format!(r#"{{"partition":{partition},"offset":{{"offset":1}}}}"#)
    });
    let offsets = format!(r#"{{"offsets":[{}]}}"#, offsets.join(","));
    send("PATCH", "/connectors/m/offsets", Some(&offsets));
    send("PUT", "/connectors/m/resume", None);
    runtime.block_on(expect_values(&b, "a.table", 2..4));
    runtime.block_on(expect_values(&b, "a.trimmed", 4..6));
    assert_eq!(runtime.block_on(retention(&b, "a.table")).as_deref(), Some("-1"));
    stores::until(
        || send("GET", "/connectors/m/offsets", None),
        |offsets| offsets.matches("topicId").count() == 3,
    );
    let status = || send("GET", "/connectors/m/status", None);
    for warning in [
        "topic a.wide is not replicated",
        "topic typo is not replicated",
        "without its setting ottla.iceberg.mode",
        "Offsets 2 to 3 of trimmed-0 were deleted",
        "write it as source.consumer.isolation.level",
    ] {
        stores::until(status, |status| status.contains(warning));
    }
    runtime.block_on(a.delete("wide"));
    stores::until(status, |status| !status.contains("a.wide"));
}
