//! A distributed worker with a running file source and sink, and a stopped MirrorMaker source.

use std::fs;
use std::io::Write as _;
use std::net::SocketAddrV4;

use serde_json::{Value, json};

use super::await_values;
use super::mirrors::Source;
use crate::harness::service::Service;
use crate::harness::wait::{WAIT_TIMEOUT, retry};
use crate::kept::depot::node::Depot;

pub const INPUT: &str = "connect/lines.txt";
pub const OUTPUT: &str = "connect/copy.txt";

const BYTES: &str = "org.apache.kafka.connect.converters.ByteArrayConverter";

pub fn begin(depot: &Depot, source: &Source) {
    depot.client().create_topic("lines", 1, &[]);
    source.client().create_topic("replicated", 1, &[]);
    source.write("replicated", "one");
    let mut worker = start_worker(depot);
    append_line(depot, "one");
    let reader =
        json!({"connector.class": "FileStreamSource", "file": "lines.txt", "topic": "lines"});
    let writer =
        json!({"connector.class": "FileStreamSink", "file": "copy.txt", "topics": "lines"});
    configure(&worker, "reader", &reader);
    configure(&worker, "writer", &writer);
    configure(&worker, "replicator", &replicator(depot, source));
    await_lines(depot, &["one"]);
    await_values(depot, "old.replicated", &["one"]);
    worker.request_ok("PUT", "/connectors/replicator/stop", "");
    await_state(&worker, "replicator", "STOPPED");
    worker.process.stop();
    append_line(depot, "two");
    source.write("replicated", "two");
}

/// Each connector keeps its state, and continues after its offsets.
pub fn continue_connectors(depot: &Depot, source: &Source) {
    let mut worker = start_worker(depot);
    await_state(&worker, "replicator", "STOPPED");
    configure(&worker, "replicator", &replicator(depot, source));
    worker.request_ok("PUT", "/connectors/replicator/resume", "");
    append_line(depot, "three");
    await_lines(depot, &["one", "two", "three"]);
    await_values(depot, "old.replicated", &["one", "two"]);
    for name in ["reader", "writer", "replicator"] {
        await_state(&worker, name, "RUNNING");
    }
    // Any duplicates have been written by the time the worker stops.
    worker.process.stop();
    await_lines(depot, &["one", "two", "three"]);
    await_values(depot, "old.replicated", &["one", "two"]);
}

fn start_worker(depot: &Depot) -> Service {
    let settings = format!(
        "bootstrap.servers={}\ngroup.id=workers\nconfig.storage.topic=connect-configs\n\
         offset.storage.topic=connect-offsets\nstatus.storage.topic=connect-status\n\
         offset.storage.partitions=1\nstatus.storage.partitions=1\n\
         config.storage.replication.factor=1\noffset.storage.replication.factor=1\n\
         status.storage.replication.factor=1\nexactly.once.source.support=enabled\n\
         scheduled.rebalance.max.delay.ms=0\noffset.flush.interval.ms=100\n\
         key.converter=org.apache.kafka.connect.storage.StringConverter\n\
         value.converter=org.apache.kafka.connect.storage.StringConverter\n",
        depot.setup.address()
    );
    let address = SocketAddrV4::new(*depot.setup.address().ip(), 8083);
    let mut worker = Service::connect(&depot.setup.directory().join("connect"), address, &settings);
    worker.start();
    worker
}

fn replicator(depot: &Depot, source: &Source) -> Value {
    json!({
        "connector.class": "MirrorSourceConnector",
        "source.cluster.alias": "old",
        "source.cluster.bootstrap.servers": source.setup.address().to_string(),
        "target.cluster.bootstrap.servers": depot.setup.address().to_string(),
        "topics": "replicated",
        "replication.factor": "1",
        "offset-syncs.topic.replication.factor": "1",
        "key.converter": BYTES,
        "value.converter": BYTES,
    })
}

/// Creates or changes a connector. The worker rejects the request during a rebalance.
#[track_caller]
fn configure(worker: &Service, name: &str, config: &Value) {
    let path = format!("/connectors/{name}/config");
    retry(WAIT_TIMEOUT, || match worker.request("PUT", &path, &config.to_string()) {
        Some((200 | 201, _)) => Ok(()),
        other => Err(format!("{other:?}")),
    });
}

/// Waits until a connector and all of its tasks have this state.
#[track_caller]
fn await_state(worker: &Service, name: &str, state: &str) {
    retry(WAIT_TIMEOUT, || {
        let body = worker.request_ok("GET", &format!("/connectors/{name}/status"), "");
        let status: Value = serde_json::from_str(&body).expect("valid JSON");
        let tasks = status["tasks"].as_array().expect("a list of tasks");
        let is_reached = tasks.iter().chain([&status["connector"]]).all(|it| it["state"] == state);
        if is_reached { Ok(()) } else { Err(body) }
    });
}

fn append_line(depot: &Depot, line: &str) {
    let path = depot.setup.directory().join(INPUT);
    let file = fs::File::options().create(true).append(true).open(path);
    file.and_then(|mut file| file.write_all(format!("{line}\n").as_bytes()))
        .expect("the write succeeds");
}

/// Waits until the topic and the sink's file have exactly these lines.
#[track_caller]
fn await_lines(depot: &Depot, lines: &[&str]) {
    await_values(depot, "lines", lines);
    retry(WAIT_TIMEOUT, || {
        let copy = fs::read_to_string(depot.setup.directory().join(OUTPUT)).unwrap_or_default();
        if copy.lines().eq(lines.iter().copied()) { Ok(()) } else { Err(copy) }
    });
}
