//! Tests tasks across restarts, crashes and errors.

use std::collections::BTreeSet;
use std::io::Write as _;

use ottla_connect::Plugins;
use ottla_connect::api::config::Properties;
use ottla_connect::api::{
    BoxFuture, ConnectError, SourceConnector, SourceOffsets, SourceRecord, SourceTask,
};
use tempfile::TempDir;

use super::in_process::{in_process_worker, own_connector};
use super::worker::{Worker, request, states_in, wait};
use crate::clients::node::Node;

#[test]
fn lines_go_through_a_topic_once_over_restarts() {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let path = |name: &str| directory.path().join(name);
    let source = format!(
        "name=source\nconnector.class=FileStreamSource\ntopic=lines\nfile={}\n",
        path("in.txt").display()
    );
    let sink = format!(
        r#"{{"name":"sink","config":{{"connector.class":"FileStreamSink","topics":"lines","file":"{}","consumer.override.session.timeout.ms":6000,"consumer.override.heartbeat.interval.ms":500}}}}"#,
        path("out.txt").display()
    );
    let append = |text: &str| {
        let mut file = std::fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(path("in.txt"))
            .expect("open");
        file.write_all(text.as_bytes()).expect("the write succeeds");
    };
    let lines = || std::fs::read_to_string(path("out.txt")).unwrap_or_default();
    append("one\ntwo é\nhal");
    let worker = Worker::start(&node, directory.path(), &[], &[&source, &sink]);
    wait(|| (lines() == "one\ntwo é\n").then_some(()));
    worker.stop();
    append("f\nthree\n");
    let worker = Worker::start(&node, directory.path(), &[], &[&source, &sink]);
    wait(|| (lines() == "one\ntwo é\nhalf\nthree\n").then_some(()));
    // A crash loses nothing, but lines since the last commit may be duplicated.
    drop(worker);
    append("four\n");
    let worker = Worker::start(&node, directory.path(), &[], &[&source, &sink]);
    wait(|| lines().ends_with("four\n").then_some(()));
    let all = lines();
    let different: BTreeSet<&str> = all.lines().collect();
    assert_eq!(different, ["one", "two é", "half", "three", "four"].into());
    worker.stop();
}

#[test]
fn cross_origin_requests_are_rejected() {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    for (name, value) in [("Host", "example.org:8083"), ("Origin", "http://example.org")] {
        let header = [(name.to_owned(), value.to_owned())];
        let response =
            worker.try_send("GET", "/connectors", None, &header).expect("the server responds");
        assert_eq!(response.status, 403, "{name}: {}", response.body);
    }
    assert_eq!(worker.send("GET", "/connectors", None), (200, "[]".to_owned()));
}

#[test]
fn allowed_origins_get_cors_headers() {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let settings = [
        "access.control.allow.origin=http://console.example",
        "access.control.allow.methods=GET,PUT",
    ];
    let worker = Worker::start(&node, directory.path(), &settings, &[]);
    let ask = |method: &str, headers: &[(&str, &str)]| {
        let headers: Vec<(String, String)> =
            headers.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        worker.try_send(method, "/connectors", None, &headers).expect("the server responds")
    };
    let site = ("Origin", "http://console.example");
    let response = ask("GET", &[site]);
    assert_eq!(response.status, 200, "{}", response.body);
    let allowed = "access-control-allow-origin: http://console.example";
    assert!(response.head.contains(allowed), "{}", response.head);
    let response = ask("OPTIONS", &[site, ("Access-Control-Request-Method", "PUT")]);
    assert_eq!(response.status, 200);
    assert!(response.head.contains("access-control-allow-methods: get,put"), "{}", response.head);
    assert_eq!(ask("GET", &[("Origin", "http://other.example")]).status, 403);
    worker.stop();
}

#[test]
fn source_and_sink_continue_when_their_topic_is_deleted() {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let runtime = tokio::runtime::Runtime::new().expect("the runtime starts");
    let path = |name: &str| directory.path().join(name);
    let source = format!(
        "name=source\nconnector.class=FileStreamSource\ntopic=lines\nfile={}\n",
        path("in.txt").display()
    );
    let sink = format!(
        "name=sink\nconnector.class=FileStreamSink\ntopics=lines\nfile={}\n\
         consumer.override.metadata.max.age.ms=200\n",
        path("out.txt").display()
    );
    let append = |text: &str| {
        let mut file = std::fs::OpenOptions::new().create(true).append(true).open(path("in.txt"));
        file.as_mut().expect("open").write_all(text.as_bytes()).expect("the write succeeds");
    };
    let lines = || std::fs::read_to_string(path("out.txt")).unwrap_or_default();
    append("one\ntwo\nthree\n");
    let worker = Worker::start(&node, directory.path(), &[], &[&source, &sink]);
    wait(|| (lines() == "one\ntwo\nthree\n").then_some(()));
    runtime.block_on(node.delete("lines"));
    // The new topic has more records than the sink had read from the old topic.
    append("four\nfive\nsix\nseven\n");
    let expected = BTreeSet::from(["one", "two", "three", "four", "five", "six", "seven"]);
    wait(|| (lines().lines().collect::<BTreeSet<&str>>() == expected).then_some(()));
    worker.wait_for_states("source", "RUNNING,RUNNING");
    worker.wait_for_states("sink", "RUNNING,RUNNING");
    worker.stop();
}

#[test]
fn a_rejected_record_fails_the_source_and_only_earlier_offsets_are_committed() {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let input = directory.path().join("in.txt");
    // The topic's limit is below the producer's, so it is the broker that rejects the second line.
    std::fs::write(&input, format!("one\n{}\nthree\n", "x".repeat(100_000)))
        .expect("the write succeeds");
    let source = format!(
        "name=source\nconnector.class=FileStreamSource\ntopic=lines\nfile={}\n\
         topic.creation.default.partitions=1\ntopic.creation.default.replication.factor=1\n\
         topic.creation.default.max.message.bytes=50000\n",
        input.display()
    );
    let worker = Worker::start(&node, directory.path(), &[], &[&source]);
    let status = worker.wait_for_states("source", "RUNNING,FAILED");
    assert!(status.contains("producer send callback") && !status.contains("panicked"), "{status}");
    assert!(status.contains("larger than the max message size"), "{status}");
    let (_, offsets) = worker.send("GET", "/connectors/source/offsets", None);
    assert!(offsets.contains(r#""position":4}"#), "{offsets}");
    worker.stop();
}

#[test]
fn failed_records_become_dead_letters_and_leave_other_tasks_alone() {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let input = directory.path().join("in.txt");
    std::fs::write(&input, "{\"a\":1}\nno json\n{\"a\":2}\n").expect("the write succeeds");
    let worker =
        Worker::start(&node, directory.path(), &["value.converter.schemas.enable=false"], &[]);
    let create = |name: &str, config: &str| {
        let body = format!(r#"{{"name":"{name}","config":{{{config}}}}}"#);
        let (status, response) = worker.send("POST", "/connectors", Some(&body));
        assert_eq!(status, 201, "{response}");
    };
    let out = |name: &str| directory.path().join(name).display().to_string();
    let text = r#""value.converter":"org.apache.kafka.connect.storage.StringConverter""#;
    create(
        "source",
        &format!(
            r#""connector.class":"FileStreamSource","topic":"t","file":"{}",{text}"#,
            input.display()
        ),
    );
    let sink = r#""connector.class":"FileStreamSink","topics":"t""#;
    create("strict", &format!(r#"{sink},"file":"{}""#, out("strict.txt")));
    create(
        "tolerant",
        &format!(
            r#"{sink},"file":"{}","errors.tolerance":"all","errors.deadletterqueue.topic.name":"dead","errors.deadletterqueue.topic.replication.factor":1,"errors.deadletterqueue.context.headers.enable":true"#,
            out("tolerant.txt")
        ),
    );
    create(
        "dead",
        &format!(
            r#""connector.class":"FileStreamSink","topics":"dead","file":"{}",{text},"transforms":"h","transforms.h.type":"org.apache.kafka.connect.transforms.HoistField$Value","transforms.h.field":"letter""#,
            out("dead.txt")
        ),
    );
    let status = worker.wait_for_states("strict", "RUNNING,FAILED");
    assert!(status.contains("Tolerance exceeded in error handler"), "{status}");
    let stage = r"at stage VALUE_CONVERTER, class org.apache.kafka.connect.json.JsonConverter\n\tat topic t,";
    assert!(status.contains(stage), "{status}");
    let read = |name: &str| std::fs::read_to_string(out(name)).unwrap_or_default();
    wait(|| (read("tolerant.txt") == "{a=1}\n{a=2}\n").then_some(()));
    wait(|| (read("dead.txt") == "Struct{letter=no json}\n").then_some(()));
    assert_eq!(read("strict.txt"), "");
    worker.wait_for_states("tolerant", "RUNNING,RUNNING");
    worker.stop();
}

#[test]
fn tasks_move_when_a_worker_dies() {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let first = Worker::join(&node, directory.path(), "first", &[]);
    let second = Worker::join(&node, directory.path(), "second", &[]);
    let config = r#""connector.class":"Datagen","kafka.topic":"views","tasks.max":4"#;
    // Either worker accepts the request, because the follower forwards it to the leader.
    for (worker, name) in [(&first, "a"), (&second, "b")] {
        let body = format!(r#"{{"name":"{name}","config":{{{config}}}}}"#);
        let (status, response) = worker.send("POST", "/connectors", Some(&body));
        assert_eq!(status, 201, "{response}");
    }
    let workers_of = |status: &str| {
        let ids =
            status.split("\"worker_id\":\"").skip(1).filter_map(|rest| rest.split('"').next());
        ids.map(str::to_owned).collect::<BTreeSet<String>>()
    };
    let running = "RUNNING,RUNNING,RUNNING,RUNNING,RUNNING";
    let worker_ids = |worker: &Worker| {
        let statuses = ["a", "b"].map(|name| worker.wait_for_states(name, running));
        workers_of(&statuses.concat())
    };
    let both = BTreeSet::from([first.address.clone(), second.address.clone()]);
    wait(|| (worker_ids(&second) == both).then_some(()));
    assert_eq!(second.send("PUT", "/connectors/b/pause", None).0, 202);
    first.wait_for_states("b", "PAUSED,PAUSED,PAUSED,PAUSED,PAUSED");
    assert_eq!(first.send("PUT", "/connectors/b/resume", None).0, 202);
    let survivor = BTreeSet::from([second.address.clone()]);
    drop(first);
    wait(|| (worker_ids(&second) == survivor).then_some(()));
    assert_eq!(second.send("DELETE", "/connectors/a", None).0, 204);
    wait(|| (second.send("GET", "/connectors/a/status", None).0 == 404).then_some(()));
    second.stop();
}

#[test]
fn mismatched_config_topics_in_a_group_are_reported() {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let first = Worker::join(&node, directory.path(), "first", &[]);
    let other = ["config.storage.topic=other-configs"];
    let second = Worker::join(&node, directory.path(), "second", &other);
    let new = |name: &str| {
        let config = r#""connector.class":"Datagen","kafka.topic":"views","tasks.max":2"#;
        format!(r#"{{"name":"{name}","config":{{{config}}}}}"#)
    };
    // The leader would store the connector where this worker never reads it.
    let error = wait(|| {
        let (status, response) = second.send("POST", "/connectors", Some(&new("lost")));
        (status == 500).then_some(response)
    });
    assert!(error.contains("topic other-configs") && error.contains("group.id"), "{error}");
    for name in ["a", "b"] {
        assert_eq!(first.send("POST", "/connectors", Some(&new(name))).0, 201);
        first.wait_for_states(name, "RUNNING,RUNNING,RUNNING");
    }
    second.stop();
    first.stop();
}

#[test]
fn a_full_disk_fails_the_task_that_writes_to_it() {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let source = "name=source\nconnector.class=Datagen\nkafka.topic=views\n";
    let sink = |name: &str, file: &str| {
        format!("name={name}\nconnector.class=FileStreamSink\ntopics=views\nfile={file}\n")
    };
    let out = directory.path().join("out.txt").display().to_string();
    let connectors = [source, &sink("full", "/dev/full"), &sink("healthy", &out)];
    let worker = Worker::start(&node, directory.path(), &[], &connectors);
    let status = worker.wait_for_states("full", "RUNNING,FAILED");
    assert!(status.contains("No space left on device"), "{status}");
    wait(|| std::fs::metadata(&out).is_ok_and(|file| file.len() > 0).then_some(()));
    worker.wait_for_states("healthy", "RUNNING,RUNNING");
    worker.stop();
}

/// A source that panics when it is polled.
struct Panicking;

own_connector!(Panicking, "com.acme.PanickingConnector");

impl SourceConnector for Panicking {
    fn start<'a>(
        &'a self,
        _: &'a Properties,
        _: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Box<dyn SourceTask>, ConnectError>> {
        Box::pin(async { Ok(Box::new(Panicking) as Box<dyn SourceTask>) })
    }
}

impl SourceTask for Panicking {
    fn poll(&mut self) -> BoxFuture<'_, Result<Vec<SourceRecord>, ConnectError>> {
        panic!("the seventh seal")
    }
}

#[test]
fn a_panic_fails_only_its_task() {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let runtime = tokio::runtime::Runtime::new().expect("the runtime starts");
    let plugins = Plugins::default().with_source(Panicking);
    let worker = runtime.block_on(in_process_worker(&node, directory.path(), plugins));
    let send = |method, path, body| request(worker.address(), method, path, body, &[]);
    let created = r#"{"name":"p","config":{"connector.class":"Panicking"}}"#;
    assert_eq!(
        send("POST", "/connectors", Some(created)).expect("the server responds").status,
        201
    );
    let status = wait(|| {
        let status = send("GET", "/connectors/p/status", None)?.body;
        (states_in(&status) == "RUNNING,FAILED").then_some(status)
    });
    assert!(status.contains("the connector panicked: the seventh seal"), "{status}");
    let metrics = send("GET", "/metrics", None).expect("the server responds").body;
    assert!(metrics.contains("ottla_panics_total{scope=\"connector\"} 1"), "{metrics}");
    runtime.block_on(worker.stop());
}
