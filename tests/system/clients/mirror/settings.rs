//! Tests the settings in MirrorMaker's configuration file.

use hyper::Request;
use ottla_registry_client::http::exchange;

use super::process::{MirrorMaker, TIMEOUT, exactly_once_on, until};
use super::read_until;
use crate::clients::connect::committed;
use crate::clients::node::Node;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn topics_named_internal_are_replicated_and_only_ignored_keys_get_warnings() {
    let a = Node::start();
    let b = Node::start();
    let topics = ["payments-internal", "audit.internal"];
    for topic in topics {
        a.create(topic, 1).await;
        a.write(topic, 0, 0..1).await;
    }
    let settings = "emit.heartbeats.enabled=false\ntasks.max=2\nadmin.timeout.ms=90000\n\
                    a->b.producer.override.linger.ms=1\ntopics.exlude=audit.*";
    let maker = MirrorMaker::start(&a, &b, settings);
    for topic in topics {
        read_until(&b, &format!("a.{topic}"), 0, |records| !records.is_empty()).await;
    }
    let log = maker.stop();
    let warnings: Vec<&str> = log
        .lines()
        .filter(|line| line.contains("ignored") || line.contains("unknown setting"))
        .collect();
    assert!(
        matches!(warnings[..], [only] if only.contains("did you mean topics.exclude")),
        "{log}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exactly_once_processes_reach_each_other_at_their_listeners() {
    let a = Node::start();
    let b = Node::start();
    a.create("orders", 4).await;
    let (settings, leader) = exactly_once_on("127.0.0.2");
    let first = MirrorMaker::start(&a, &b, &settings);
    first.wait_for_log("MirrorMaker started").await;
    let (settings, follower) = exactly_once_on("127.0.0.3");
    let second = MirrorMaker::start(&a, &b, &settings);
    second.wait_for_log("MirrorMaker started").await;
    assert!(second.log().contains(&format!("http://{leader}/a/b/")));
    // A task runs only after the leader has responded to its request to fence earlier producers.
    read_until(&b, "mm2-status.a.internal", 0, |statuses| {
        statuses.iter().any(|status| {
            let value = status.value_str().unwrap_or_default();
            let is_task = status.key_str().is_some_and(|key| key.starts_with("status-task-"));
            is_task && value.contains("RUNNING") && value.contains(&follower)
        })
    })
    .await;

    for partition in 0..4 {
        let first_value = partition * 5;
        a.write("orders", partition as i32, first_value..first_value + 5).await;
    }
    for partition in 0..4 {
        read_until(&b, "a.orders", partition, |records| !records.is_empty()).await;
    }
    until("all records", async || committed(&b, "a.orders").await.len() >= 20).await;
    let mut expected: Vec<String> = (0..20).map(|value| value.to_string()).collect();
    expected.sort();
    assert_eq!(committed(&b, "a.orders").await, expected);

    // The listener accepts only signed requests between workers.
    for (method, path, status) in [
        ("PUT", "/a/b/connectors/MirrorSourceConnector/fence", 400),
        ("PUT", "/b/a/connectors/MirrorSourceConnector/fence", 404),
        ("GET", "/a/b/connectors/MirrorSourceConnector/tasks", 405),
        ("GET", "/a/b/connectors/MirrorSourceConnector/config", 404),
        ("GET", "/connectors", 404),
    ] {
        let request = Request::builder().method(method).uri(path).body(Vec::new().into());
        let response = exchange(&leader, request.expect("a request"), TIMEOUT).await;
        assert_eq!(
            response.expect("the server responds").status().as_u16(),
            status,
            "{method} {path}"
        );
    }
}
