//! Tests exactly-once delivery of changes across worker crashes, and that a slot has only one
//! reader.

use std::collections::BTreeMap;

use tempfile::TempDir;

use super::{Database, json};
use crate::clients::connect::{Worker, committed, wait};
use crate::clients::node::Node;

/// The number of rows per transaction.
const ROWS: u32 = 400;
/// Counts the connectors that have finished their snapshot and are streaming changes. The slot's
/// `active` column does not show this, because it is also true while the slot is being created.
pub(super) const STREAMING_READERS: &str =
    "SELECT count(*) FROM pg_stat_replication WHERE state IN ('catchup', 'streaming')";

#[test]
fn changes_arrive_exactly_once_while_workers_are_killed() {
    let Some(database) = Database::start() else { return };
    let node = Node::start_with(&["group.min.session.timeout.ms=100"]);
    let directory = TempDir::new().expect("temp dir is created");
    let runtime = tokio::runtime::Runtime::new().expect("the runtime starts");
    database.query("postgres", "CREATE TABLE a (id int PRIMARY KEY, n int)");
    let start = |number: u32| {
        let settings = ["exactly.once.source.support=enabled", "session.timeout.ms=3000"];
        Worker::join(&node, directory.path(), &format!("worker-{number}"), &settings)
    };
    let source = database.source(
        "postgres",
        "exactly.once.support=required\nmax.batch.size=50\nvalue.converter=JsonConverter\n\
         value.converter.schemas.enable=false\nstatus.update.interval.ms=100",
    );
    let mut worker = start(0);
    let (status, response) = worker.send("PUT", "/connectors/source/config", Some(&json(&source)));
    assert_eq!(status, 201, "{response}");
    // An interrupted initial snapshot restarts from scratch; only changes are delivered exactly
    // once.
    wait(|| (database.query("postgres", STREAMING_READERS) == "1").then_some(()));
    let rounds = 4;
    for round in 0..rounds {
        // Non-transactional messages are written between the transactions.
        let first = round * ROWS;
        let last = first + ROWS - 1;
        database.query(
            "postgres",
            &format!(
                "INSERT INTO a SELECT i, 0 FROM generate_series({first}, {last}) i; \
                 SELECT pg_logical_emit_message(false, 'm', 'outside {round}'); \
                 UPDATE a SET n = {round} + 1 WHERE id >= {first}"
            ),
        );
        let events = || runtime.block_on(committed(&node, "srv.public.a")).len();
        let before = round as usize * ROWS as usize * 2;
        wait(|| (events() > before).then_some(()));
        drop(worker);
        worker = start(round + 1);
    }
    let expected = (rounds * ROWS * 2) as usize;
    let events = wait(|| {
        let events = runtime.block_on(committed(&node, "srv.public.a"));
        (events.len() >= expected).then_some(events)
    });
    let mut seen: BTreeMap<String, u32> = BTreeMap::new();
    for event in &events {
        let after = event.split("\"after\":").nth(1).and_then(|rest| rest.split('}').next());
        *seen.entry(after.expect("a row").to_owned()).or_default() += 1;
    }
    assert!(seen.values().all(|count| *count == 1), "{} of {expected} events", events.len());
    assert_eq!(seen.len(), expected);
    let messages = runtime.block_on(committed(&node, "srv.message"));
    assert_eq!(messages.len(), rounds as usize, "{messages:?}");
    worker.stop();
}

#[test]
fn a_second_reader_of_a_slot_gets_an_error() {
    let Some(database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    database.query("postgres", "CREATE TABLE a (id int PRIMARY KEY); INSERT INTO a VALUES (1)");
    let extra = "status.update.interval.ms=100\nslot.max.retries=2\nslot.retry.delay.ms=100";
    let first = database.source("postgres", extra);
    let worker = Worker::start(&node, directory.path(), &[], &[&first]);
    wait(|| (database.query("postgres", STREAMING_READERS) == "1").then_some(()));
    let second = first.replace("name=source", "name=second").replace("prefix=srv", "prefix=other");
    let (status, response) = worker.send("PUT", "/connectors/second/config", Some(&json(&second)));
    assert_eq!(status, 201, "{response}");
    let status = worker.wait_for_states("second", "RUNNING,FAILED");
    assert!(
        status.contains("is reading from the replication slot debezium")
            && status.contains("slot.name"),
        "{status}"
    );
    // The connector failed before it took a snapshot.
    let topics = worker.send("GET", "/connectors/second/topics", None).1;
    assert!(!topics.contains("other.public.a"), "{topics}");
    worker.wait_for_states("source", "RUNNING,RUNNING");
    worker.stop();
}
