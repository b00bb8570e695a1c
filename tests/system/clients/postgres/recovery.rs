//! Tests failovers, restores, online schema changes and server-side time limits.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::process::{Child, Command, Stdio};

use ottla_client::{Consumer, ConsumerRecord};
use ottla_connect::api::json::Json;
use tempfile::TempDir;

use super::{Database, events, read};
use crate::clients::connect::{Worker, wait};
use crate::clients::node::Node;

/// Reads records until one has the key `last`, and returns the keys of all records.
async fn keys_until(
    consumer: &mut Consumer,
    records: &mut Vec<ConsumerRecord>,
    last: i64,
) -> Vec<i64> {
    let key = |record: &ConsumerRecord| {
        Json::parse(record.key.as_deref()?).ok()?.get("payload")?.get("id")?.as_i64()
    };
    while !records.iter().any(|record| key(record) == Some(last)) {
        let count = records.len() + 1;
        read(consumer, records, count).await;
    }
    records.iter().filter_map(key).collect::<BTreeSet<_>>().into_iter().collect()
}

/// A session with an open transaction.
struct Session(Child);

impl Session {
    /// Starts a transaction with an assigned ID, runs `sql` in it, and waits for that to finish.
    fn begin(database: &Database, name: &str, sql: &str) -> Session {
        let mut psql = database.psql("postgres");
        let child = psql.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().expect("psql starts");
        let mut session = Session(child);
        session.send(&format!(
            "BEGIN; SELECT txid_current(); {sql}; SET application_name = '{name}';"
        ));
        wait_for_session(database, &format!("application_name = '{name}'"));
        session
    }

    fn send(&mut self, sql: &str) {
        writeln!(self.0.stdin.as_mut().expect("stdio is piped"), "{sql}")
            .expect("the write succeeds");
    }

    fn commit(mut self) {
        self.send("COMMIT;");
        assert!(self.0.wait().expect("psql exits").success());
    }
}

fn wait_for_session(database: &Database, condition: &str) {
    let sql = format!("SELECT 1 FROM pg_stat_activity WHERE {condition}");
    wait(|| (!database.query("postgres", &sql).is_empty()).then_some(()));
}

fn wait_until_connector_waits_for(database: &Database, name: &str) {
    let blocker = format!("(SELECT pid FROM pg_stat_activity WHERE application_name = '{name}')");
    wait_for_session(database, &format!("{blocker} = ANY (pg_blocking_pids(pid))"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_survives_a_table_swap_and_ignores_statement_timeout() {
    let Some(database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    database.query(
        "postgres",
        "CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1), (2), (3), (4); \
         CREATE TABLE shadow (id int PRIMARY KEY); INSERT INTO shadow VALUES (1), (2); \
         ALTER ROLE admin SET statement_timeout = '1000 s'",
    );
    let source = database.source(
        "postgres",
        "table.include.list=public.orders\nsnapshot.select.statement.overrides=public.orders\n\
         snapshot.select.statement.overrides.public.orders=\
         SELECT * FROM orders WHERE current_setting('statement_timeout') = '0'",
    );
    // Creating a slot waits for two generations of transactions. The third is still open when the snapshot is taken.
    let first = Session::begin(&database, "first", "");
    let worker = Worker::start(&node, directory.path(), &[], &[&source]);
    wait_until_connector_waits_for(&database, "first");
    let second = Session::begin(&database, "second", "");
    first.commit();
    wait_until_connector_waits_for(&database, "second");
    let cutover = Session::begin(
        &database,
        "cutover",
        "INSERT INTO shadow VALUES (3), (4); ALTER TABLE orders RENAME TO old; ALTER TABLE shadow RENAME TO orders",
    );
    second.commit();
    wait_until_connector_waits_for(&database, "cutover");
    cutover.commit();
    wait_for_session(&database, "query LIKE 'START_REPLICATION%'");
    database.query("postgres", "INSERT INTO orders VALUES (5)");
    assert_eq!(keys_until(&mut events(&node), &mut Vec::new(), 5).await, [1, 2, 3, 4, 5]);
    worker.stop();
}

/// Copies the data directory while the server is down.
fn copy_disk(database: &mut Database) {
    database.crash();
    let copied = Command::new("cp")
        .args(["-a", "data", "copy"])
        .current_dir(database.directory.path())
        .status();
    assert!(copied.expect("cp runs").success());
    database.resume();
}

/// Stops the server, and replaces its data directory with the copy.
fn restore_disk(database: &mut Database) {
    database.crash();
    let data = database.directory.path().join("data");
    std::fs::remove_dir_all(&data).expect("the removal succeeds");
    std::fs::rename(database.directory.path().join("copy"), &data).expect("moved");
}

/// Starts the stopped server as a standby, and promotes it.
pub fn promote(database: &mut Database) {
    std::fs::write(database.directory.path().join("data/standby.signal"), "")
        .expect("the write succeeds");
    database.resume();
    assert_eq!(database.query("postgres", "SELECT pg_promote()"), "t");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failover_continues_unless_the_standby_lacks_changes_that_were_read() {
    let Some(mut database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let mut consumer = events(&node);
    let mut records = Vec::new();
    database.query("postgres", "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)");
    let source = database.source("postgres", "");
    let worker = Worker::start(&node, directory.path(), &[], &[&source]);
    keys_until(&mut consumer, &mut records, 1).await;

    // The first standby has everything.
    database.crash();
    promote(&mut database);
    database.query("postgres", "INSERT INTO t VALUES (2)");
    keys_until(&mut consumer, &mut records, 2).await;

    // The second standby is copied at this point, so it misses the next transaction.
    copy_disk(&mut database);
    let transaction =
        database.query("postgres", "INSERT INTO t VALUES (-1) RETURNING txid_current()");
    let offsets = || worker.send("GET", "/connectors/source/offsets", None).1;
    wait(|| offsets().contains(&format!(r#""txId":{transaction}"#)).then_some(()));
    worker.stop();
    restore_disk(&mut database);
    promote(&mut database);
    database.query("postgres", "INSERT INTO t VALUES (3)");
    let worker = Worker::start(&node, directory.path(), &[], &[&source]);
    let status = worker.wait_for_states("source", "RUNNING,FAILED");
    assert!(
        status.contains("after a failover") && status.contains("snapshot.mode=when_needed"),
        "{status}"
    );
    worker.stop();

    let source = database.source("postgres", "snapshot.mode=when_needed");
    let worker = Worker::start(&node, directory.path(), &[], &[&source]);
    keys_until(&mut consumer, &mut records, 3).await;
    database.query("postgres", "INSERT INTO t VALUES (4)");
    keys_until(&mut consumer, &mut records, 4).await;
    worker.stop();
}

/// Runs `sql` in a transaction, stops the worker at a logical decoding message, and then commits.
/// The commit record directly follows the message, unless the server writes a record of its own.
pub fn stop_before_commit(database: &Database, worker: Worker, sql: &str) {
    let session = Session::begin(database, "open", sql);
    let message = database
        .query("postgres", "SELECT pg_logical_emit_message(false, 'heartbeat', '') - '0/0'");
    let message: i64 = message.parse().expect("an LSN");
    wait(|| {
        let (_, offsets) = worker.send("GET", "/connectors/source/offsets", None);
        let (lsn, _) = offsets.split_once(r#""lsn_commit":"#)?.1.split_once(',')?;
        (lsn.parse::<i64>().ok()? >= message).then_some(())
    });
    worker.stop();
    session.commit();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offsets_survive_messages_and_crashes_but_not_a_restore() {
    let Some(mut database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let mut consumer = events(&node);
    let mut records = Vec::new();
    database.query("postgres", "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)");
    let start = |database: &Database, extra: &str| {
        let source = database.source("postgres", extra);
        Worker::start(&node, directory.path(), &["offset.flush.interval.ms=100"], &[&source])
    };
    let worker = start(&database, "");
    keys_until(&mut consumer, &mut records, 1).await;
    database.query("postgres", "INSERT INTO t VALUES (2)");
    stop_before_commit(&database, worker, "INSERT INTO t VALUES (3)");

    // The crash moves the slot back, just as the restore will.
    copy_disk(&mut database);
    let worker = start(&database, "");
    database.query("postgres", "INSERT INTO t VALUES (4)");
    assert_eq!(keys_until(&mut consumer, &mut records, 4).await, [1, 2, 3, 4]);
    worker.stop();

    restore_disk(&mut database);
    database.resume();
    database.query("postgres", "INSERT INTO t VALUES (5)");
    database.query("postgres", "SELECT pg_switch_wal()");
    let worker = start(&database, "");
    let status = worker.wait_for_states("source", "RUNNING,FAILED");
    assert!(status.contains("restored from a copy"), "{status}");
    worker.stop();

    let worker = start(&database, "snapshot.mode=when_needed");
    keys_until(&mut consumer, &mut records, 5).await;
    database.query("postgres", "INSERT INTO t VALUES (50)");
    keys_until(&mut consumer, &mut records, 50).await;
    // The restore has removed a row.
    let mut values = records.iter().filter_map(ConsumerRecord::value_str);
    assert!(values.any(|event| event.contains(r#""before":{"id":4}"#)));
    worker.stop();
    let worker = start(&database, "");
    database.query("postgres", "INSERT INTO t VALUES (6)");
    keys_until(&mut consumer, &mut records, 6).await;

    // An offset that a user moves past a transaction does not indicate a restore.
    worker.send("PUT", "/connectors/source/stop", None);
    worker.wait_for_states("source", "STOPPED");
    database.query("postgres", "INSERT INTO t VALUES (7)");
    let end = database.query("postgres", "SELECT pg_current_wal_lsn() - '0/0'");
    let offsets = worker.send("GET", "/connectors/source/offsets", None).1;
    let (before, after) = offsets.split_once(r#""lsn_commit":"#).expect("a commit");
    let moved =
        format!(r#"{before}"lsn_commit":{end}{}"#, after.trim_start_matches(char::is_numeric));
    assert_eq!(worker.send("PATCH", "/connectors/source/offsets", Some(&moved)).0, 200);
    worker.send("PUT", "/connectors/source/resume", None);
    database.query("postgres", "INSERT INTO t VALUES (8)");
    assert!(!keys_until(&mut consumer, &mut records, 8).await.contains(&7));
    worker.stop();
}

#[test]
fn frequent_heartbeats_do_not_interrupt_an_idle_stream() {
    let Some(database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let source = database.source("postgres", "heartbeat.interval.ms=10\nerrors.max.retries=0");
    let worker =
        Worker::start(&node, directory.path(), &["offset.flush.interval.ms=20"], &[&source]);
    let mut status_updates = BTreeSet::new();
    wait(|| {
        status_updates
            .insert(database.query("postgres", "SELECT reply_time FROM pg_stat_replication"));
        (status_updates.len() > 15).then_some(())
    });
    worker.stop();
}
