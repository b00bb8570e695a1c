//! Tests interrupted snapshots, and changes made before the next snapshot.

use ottla_connect::api::json::Json;
use tempfile::TempDir;

use super::{Database, Events, at, config, put, request, summary};
use crate::clients::connect::Worker;
use crate::clients::node::Node;

/// Settings that make a snapshot fail after the rows of `a`.
const BROKEN: [(&str, &str); 2] = [
    ("snapshot.select.statement.overrides", "inventory.b"),
    ("snapshot.select.statement.overrides.inventory.b", "SELECT 'not a number' AS id"),
];
/// An offset in a log file that no longer exists.
const LOST: &str =
    r#"{"offsets":[{"partition":{"server":"srv"},"offset":{"file":"mysql-bin.000000","pos":4}}]}"#;

/// Returns the operations and keys of the events for `a`, excluding tombstones: `r1 d1`.
fn operation_summary(events: &Events) -> String {
    let word = |event: &Json| {
        let operation = at(event, "value.payload.op").as_str()?;
        Some(format!("{operation}{}", at(event, "key.payload.id")))
    };
    events.all.iter().filter_map(word).collect::<Vec<_>>().join(" ")
}

async fn run_scenario(mut database: Database) {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    database.sql(
        "CREATE TABLE a (id INT PRIMARY KEY); INSERT INTO a VALUES (1), (2), (3), (4);
         CREATE TABLE b (id INT PRIMARY KEY)",
    );
    put(&worker, "srv", &config(&database, &node, "srv", &BROKEN));
    worker.wait_for_states("srv", "RUNNING,FAILED");
    database.sql(
        "DELETE FROM a WHERE id < 3; ALTER TABLE a ADD n INT FIRST; INSERT INTO a VALUES (0, 2);
         UPDATE a SET id = 5 WHERE id = 3",
    );
    // The next snapshot's position is in a file without transactions.
    database.restart();
    put(&worker, "srv", &config(&database, &node, "srv", &[("snapshot.mode", "when_needed")]));
    let mut events = Events::new(&node, "srv.inventory.a");
    events.expect(&worker, &[r#"a r {"n":null,"id":5}"#]).await;
    assert_eq!(operation_summary(&events), "r1 r2 r3 d1 d2 c2 d3 c5 r2 r4 r5");
    assert!(events.all.iter().any(|event| summary(event) == r#"a d {"id":1}"#));

    // Simulate a worker that was killed before it committed a snapshot offset, although the schema
    // history records the snapshot.
    request(&worker, "PUT", "/connectors/srv/stop", None);
    worker.wait_for_states("srv", "STOPPED");
    let lost = Json::parse(LOST.as_bytes()).expect("valid JSON");
    request(&worker, "PATCH", "/connectors/srv/offsets", Some(&lost));
    database.sql("DELETE FROM a WHERE id = 4");
    request(&worker, "PUT", "/connectors/srv/resume", None);
    events.until(&worker, |events| operation_summary(events).ends_with("d4 r2 r5")).await;

    // Without any offset, only the topic shows which rows are gone.
    request(&worker, "PUT", "/connectors/srv/stop", None);
    worker.wait_for_states("srv", "STOPPED");
    request(&worker, "DELETE", "/connectors/srv/offsets", None);
    database.sql("DELETE FROM a WHERE id = 5");
    request(&worker, "PUT", "/connectors/srv/resume", None);
    events.until(&worker, |events| operation_summary(events).ends_with("r2 d5")).await;
    worker.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_that_are_deleted_between_two_copies_have_events_on_mariadb() {
    let Some(database) = Database::mariadb(&[]) else { return };
    run_scenario(database).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_that_are_deleted_between_two_copies_have_events_on_mysql() {
    let Some(database) = Database::mysql(&[]) else { return };
    run_scenario(database).await;
}
