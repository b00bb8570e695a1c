//! Tests unknown tables, purged logs and unusual tables.

use tempfile::TempDir;

use super::{Database, Events, at, config, put, request};
use crate::clients::connect::{Worker, wait};
use crate::clients::node::Node;

/// Waits until the task fails with an error that contains `words` but not the password.
pub fn assert_fails(worker: &Worker, name: &str, words: &[&str]) {
    let status = || worker.send("GET", &format!("/connectors/{name}/status"), None).1;
    let status = wait(|| {
        Some(status()).filter(|status| status.contains("FAILED") && status.contains(words[0]))
    });
    assert!(words.iter().all(|word| status.contains(word)) && !status.contains("dbz"), "{status}");
}

/// Waits until the offset is past all transactions.
fn wait_until_caught_up(worker: &Worker, name: &str, database: &Database) {
    let gtids = format!("\"{}\"", database.sql("SELECT @@gtid_binlog_pos"));
    let offsets = || worker.send("GET", &format!("/connectors/{name}/offsets"), None).1;
    wait(|| offsets().contains(&gtids).then_some(()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failures_name_the_setting_that_ends_them() {
    let Some(database) = Database::mariadb(&[]) else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    let set = |extra: &[(&str, &str)]| put(&worker, "srv", &config(&database, &node, "srv", extra));
    let mut events = Events::new(&node, "srv");
    database.sql("CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1); SET GLOBAL binlog_row_image = MINIMAL");
    set(&[]);
    assert_fails(&worker, "srv", &["binlog_row_image is 'MINIMAL' but must be 'FULL'"]);
    database.sql("SET GLOBAL binlog_row_image = FULL");
    set(&[("snapshot.locking.mode", "none")]);
    events.expect(&worker, &[r#"t r {"id":1}"#]).await;

    // A column change that is not written to the log.
    database.sql("SET sql_log_bin = 0; ALTER TABLE t ADD a INT; SET sql_log_bin = 1; INSERT INTO t VALUES (2, 2)");
    assert_fails(
        &worker,
        "srv",
        &["inventory.t whose schema isn't known", "have 2 columns", "snapshot.mode=recovery"],
    );
    set(&[("snapshot.mode", "recovery")]);
    events.expect(&worker, &[r#"t c {"id":2,"a":2}"#]).await;
    wait_until_caught_up(&worker, "srv", &database);

    // A missing schema history.
    let new_history = ("schema.history.internal.kafka.topic", "history-anew");
    set(&[new_history]);
    assert_fails(
        &worker,
        "srv",
        &["schema history in topic history-anew is missing", "snapshot.mode=recovery"],
    );
    database.sql("INSERT INTO t VALUES (3, 3)");
    set(&[new_history, ("snapshot.mode", "recovery")]);
    events.expect(&worker, &[r#"t c {"id":3,"a":3}"#]).await;

    // A row with missing values. Column names in the log also substitute for a table definition.
    set(&[new_history]);
    database.sql("SET binlog_row_image = MINIMAL; UPDATE t SET a = 0 WHERE id = 3");
    assert_fails(&worker, "srv", &["column inventory.t.a: the binary log lacks its value"]);
    set(&[new_history, ("event.processing.failure.handling.mode", "warn")]);
    database.sql(
        "SET GLOBAL binlog_row_metadata = FULL; SET sql_log_bin = 0; ALTER TABLE t CHANGE a b INT UNSIGNED, ADD c ENUM('x', 'y');
         SET sql_log_bin = 1; INSERT INTO t VALUES (4, 4000000000, 'y')",
    );
    events.expect(&worker, &[r#"t c {"id":4,"b":4000000000,"c":"y"}"#]).await;

    // The offset advances through a log with no relevant events, until the server purges events
    // that have not been read.
    database.sql(
        "CREATE DATABASE other; CREATE TABLE other.t (id INT); INSERT INTO other.t VALUES (1)",
    );
    wait_until_caught_up(&worker, "srv", &database);
    request(&worker, "PUT", "/connectors/srv/stop", None);
    worker.wait_for_states("srv", "STOPPED");
    database.sql("KILL USER debezium; INSERT INTO t (id) VALUES (5); FLUSH BINARY LOGS");
    let purge = "PURGE BINARY LOGS TO 'mysql-bin.000002'; SHOW BINARY LOGS";
    wait(|| (!database.sql(purge).contains("000001")).then_some(()));
    request(&worker, "PUT", "/connectors/srv/resume", None);
    assert_fails(
        &worker,
        "srv",
        &["binary log cannot be resumed from", "snapshot.mode=when_needed"],
    );
    set(&[new_history, ("snapshot.mode", "when_needed")]);
    events.expect(&worker, &[r#"t r {"id":5,"b":null,"c":null}"#]).await;
    worker.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unusual_tables_and_users_are_read() {
    let Some(database) =
        Database::mariadb(&["--log-bin-compress=ON", "--log-bin-compress-min-len=10"])
    else {
        return;
    };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    let own = "'123e4567-e89b-12d3-a456-426614174000', '2001:db8::', '10.0.0.0', 'long', 16777217";
    database.sql(&format!(
        "CREATE USER hosted IDENTIFIED BY 'h'; GRANT SELECT, LOCK TABLES, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO hosted;
         CREATE TABLE t (id INT PRIMARY KEY, u UUID, six INET6, four INET4, note TEXT UNIQUE, f FLOAT INVISIBLE);
         INSERT INTO t (id, u, six, four, note, f) VALUES (1, {own}), (9, NULL, NULL, NULL, NULL, NULL)"
    ));
    // A user without the global lock privilege locks only the captured tables.
    let hosted = [
        ("database.user", "hosted"),
        ("database.password", "h"),
        ("snapshot.select.statement.overrides", "inventory.t"),
        (
            "snapshot.select.statement.overrides.inventory.t",
            "SELECT *, f FROM inventory.t WHERE id < 9",
        ),
        ("include.query", "true"),
        ("heartbeat.interval.ms", "100"),
        ("topic.heartbeat.name", "srv-beats"),
    ];
    put(&worker, "srv", &config(&database, &node, "srv", &hosted));
    let mut events = Events::new(&node, "srv");
    let row = r#""u":"123e4567-e89b-12d3-a456-426614174000","six":"2001:db8::","four":"10.0.0.0","note":"long","f":1.6777216E7}"#;
    events.expect(&worker, &[&format!(r#"t r {{"id":1,{row}"#), "srv-beats - null"]).await;
    database.sql(
        "UPDATE t SET id = 2 WHERE id = 1; CREATE TABLE made SELECT 7 AS n; CREATE SEQUENCE s; SELECT NEXTVAL(s);
         XA START 'x'; INSERT INTO made VALUES (8); XA END 'x'; XA PREPARE 'x'; XA COMMIT 'x';
         SET sql_mode = 'ANSI_QUOTES'; ALTER TABLE \"made\" ADD \"m\" CHAR(2) CHARACTER SET latin1; INSERT INTO made VALUES (9, 'é')",
    );
    let moved = format!(r#"t c {{"id":2,{row}"#);
    let expected = [&moved, r#"made c {"n":7}"#, r#"made c {"n":8}"#, r#"made c {"n":9,"m":"é"}"#];
    events.expect(&worker, &expected).await;
    let has =
        |path: &str, text: &str| events.all.iter().any(|event| at(event, path).to_string() == text);
    assert!(has("value.payload.source.query", r#""UPDATE t SET id = 2 WHERE id = 1""#));
    assert!(!has("value.payload.after.id", "9"));

    // Without a snapshot, all table definitions come from the oldest log.
    put(&worker, "old", &config(&database, &node, "old", &[("snapshot.mode", "never")]));
    Events::new(&node, "old").expect(&worker, &expected).await;
    worker.stop();
}
