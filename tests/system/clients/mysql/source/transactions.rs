//! Checks that only committed rows produce events, with rollbacks, savepoints, large transactions
//! and XA.

use tempfile::TempDir;

use super::{Database, Events, config, put, request};
use crate::clients::connect::Worker;
use crate::clients::node::Node;

fn prepare(xid: &str, statements: &str) -> String {
    format!("XA START {xid}; {statements}; XA END {xid}; XA PREPARE {xid}")
}

/// Returns statements that insert more data than the connector holds in memory.
fn large_inserts(first_id: usize) -> String {
    let insert = |id| format!("INSERT INTO t VALUES ({id}, REPEAT('x', 6000000))");
    (first_id..first_id + 3).map(insert).collect::<Vec<_>>().join("; ")
}

async fn run_scenario(database: Database) {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    let mut events = Events::new(&node, "srv.inventory.t");
    database.sql("CREATE TABLE t (id INT PRIMARY KEY, padding LONGBLOB); CREATE TABLE audit (id INT) ENGINE=MyISAM");

    // This transaction is neither in the snapshot nor in the log that follows it. Its XID has been used before.
    database.sql(&format!(
        "{}; XA ROLLBACK 'early'",
        prepare("'early'", "INSERT INTO t (id) VALUES (-1)")
    ));
    database.sql(&prepare("'early'", "INSERT INTO t (id) VALUES (2)"));
    database.sql("FLUSH BINARY LOGS; INSERT INTO t (id) VALUES (1)");
    let settings = [("column.exclude.list", "inventory.t.padding")];
    put(&worker, "srv", &config(&database, &node, "srv", &settings));
    events.ids_until(&worker, 1).await;
    database.sql("XA COMMIT 'early'");

    database.sql(
        "BEGIN; INSERT INTO t (id) VALUES (-2); CREATE TEMPORARY TABLE scratch (id INT); ROLLBACK;
         BEGIN; INSERT INTO t (id) VALUES (3); SAVEPOINT s; INSERT INTO t (id) VALUES (-3);
         INSERT INTO audit VALUES (1); ROLLBACK TO s; COMMIT",
    );
    database.sql(&format!(
        "BEGIN; {}; SAVEPOINT s; INSERT INTO t (id) VALUES (-4); INSERT INTO audit VALUES (2); ROLLBACK TO s; COMMIT",
        large_inserts(4)
    ));
    database.sql(&format!("{}; XA ROLLBACK 'a'", prepare("'a'", "INSERT INTO t (id) VALUES (-5)")));
    database
        .sql("XA START 'b'; INSERT INTO t (id) VALUES (7); XA END 'b'; XA COMMIT 'b' ONE PHASE");

    // These transactions are completed after a restart.
    database.sql(&prepare("'c', 'branch', 7", &large_inserts(9)));
    database.sql(&prepare("'d'", "INSERT INTO t (id) VALUES (-6)"));
    database.sql(&prepare("'e'", "INSERT INTO t (id) VALUES (12)"));
    database.sql("INSERT INTO t (id) VALUES (8)");
    assert_eq!(events.ids_until(&worker, 8).await, Vec::from_iter(1..=8));
    request(&worker, "PUT", "/connectors/srv/stop", None);
    worker.wait_for_states("srv", "STOPPED");
    database.sql("XA COMMIT 'c', 'branch', 7; XA ROLLBACK 'd'; XA COMMIT 'e'; INSERT INTO t (id) VALUES (13)");
    request(&worker, "PUT", "/connectors/srv/resume", None);
    assert_eq!(events.ids_until(&worker, 13).await, Vec::from_iter(1..=13));
    worker.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_committed_rows_have_events_on_mariadb() {
    let Some(database) = Database::mariadb(&[]) else { return };
    run_scenario(database).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_committed_rows_have_events_on_mysql() {
    let Some(database) = Database::mysql(&[]) else { return };
    run_scenario(database).await;
}
