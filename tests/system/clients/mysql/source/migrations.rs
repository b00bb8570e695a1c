//! Tests online schema changes and server-side time limits during snapshots.

use tempfile::TempDir;

use super::{Database, Events, config, put};
use crate::clients::connect::{Worker, wait};
use crate::clients::node::Node;

async fn cut_over_during_snapshots(database: Database) {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    let time_limit = if database.is_mariadb { "max_statement_time" } else { "max_execution_time" };
    database.sql(&format!(
        "CREATE TABLE first (id INT PRIMARY KEY); INSERT INTO first VALUES (1);
         CREATE TABLE orders (id INT PRIMARY KEY); INSERT INTO orders VALUES (1), (2), (3), (4);
         CREATE TABLE shadow (id INT PRIMARY KEY, note TEXT); INSERT INTO shadow (id) VALUES (1), (2);
         SET GLOBAL {time_limit} = 1000000"
    ));

    // The snapshot blocks on the first table while this session holds the lock. The query returns a
    // row only if there is no time limit.
    let mut gate = database.start_sql("DO GET_LOCK('gate', 0); DO SLEEP(600)");
    let gate_id = wait(|| database.session("info = 'DO SLEEP(600)'"));
    let select =
        format!("SELECT * FROM inventory.first WHERE GET_LOCK('gate', 600) AND @@{time_limit} = 0");
    let settings = [
        ("table.include.list", "inventory.first,inventory.orders"),
        ("snapshot.select.statement.overrides", "inventory.first"),
        ("snapshot.select.statement.overrides.inventory.first", &select),
    ];
    put(&worker, "srv", &config(&database, &node, "srv", &settings));
    wait(|| database.session("state = 'User lock'"));
    let mut cutover = database.start_sql(
        "INSERT INTO shadow (id) VALUES (3), (4); RENAME TABLE orders TO old, shadow TO orders;
         INSERT INTO orders (id) VALUES (5)",
    );
    wait(|| {
        let has_ended = cutover.try_wait().expect("a process").is_some();
        (has_ended || database.session("state LIKE '%metadata lock'").is_some()).then_some(())
    });
    database.sql(&format!("KILL {gate_id}"));
    gate.wait().expect("the client exits");
    assert!(cutover.wait().expect("the client exits").success());
    assert_eq!(
        Events::new(&node, "srv.inventory.orders").ids_until(&worker, 5).await,
        [1, 2, 3, 4, 5]
    );
    Events::new(&node, "srv.inventory.first").ids_until(&worker, 1).await;

    // An incremental snapshot is blocked before its second chunk, and resumes on the table that has
    // since taken over the name.
    database.sql(
        "CREATE TABLE signals (id VARCHAR(64) PRIMARY KEY, type VARCHAR(32), data VARCHAR(2048));
         GRANT INSERT ON inventory.signals TO debezium;
         CREATE TABLE next (added INT DEFAULT 7, id INT PRIMARY KEY); INSERT INTO next (id) SELECT id FROM orders;
         DELIMITER //
         CREATE TRIGGER hold BEFORE INSERT ON signals FOR EACH ROW
           IF NEW.type = 'snapshot-window-open' AND (SELECT COUNT(*) FROM signals) > 1 THEN DO GET_LOCK('chunk', 600); END IF//",
    );
    let mut gate = database.start_sql("DO GET_LOCK('chunk', 0); DO SLEEP(601)");
    let gate_id = wait(|| database.session("info = 'DO SLEEP(601)'"));
    let settings = [
        ("table.include.list", "inventory.orders"),
        ("snapshot.mode", "no_data"),
        ("signal.data.collection", "inventory.signals"),
        ("incremental.snapshot.chunk.size", "2"),
    ];
    put(&worker, "chunks", &config(&database, &node, "chunks", &settings));
    wait(|| {
        worker.send("GET", "/connectors/chunks/offsets", None).1.contains("file").then_some(())
    });
    database.sql(
        r#"INSERT INTO signals VALUES ('1', 'execute-snapshot', '{"data-collections": ["inventory.orders"]}')"#,
    );
    wait(|| database.session("state = 'User lock'"));
    database.sql(&format!("RENAME TABLE orders TO older, next TO orders; KILL {gate_id}"));
    gate.wait().expect("the client exits");
    let mut events = Events::new(&node, "chunks.inventory.orders");
    assert_eq!(events.ids_until(&worker, 5).await, [1, 2, 3, 4, 5]);
    events.expect(&worker, &[r#"orders r {"added":7,"id":3}"#]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshots_have_all_rows_despite_a_cutover_and_a_time_limit_on_mariadb() {
    let Some(database) = Database::mariadb(&[]) else { return };
    cut_over_during_snapshots(database).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshots_have_all_rows_despite_a_cutover_and_a_time_limit_on_mysql() {
    let Some(database) = Database::mysql(&[]) else { return };
    cut_over_during_snapshots(database).await;
}
