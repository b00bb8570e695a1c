//! Tests that the topics follow the changes for which the binary log has no rows.

use std::collections::BTreeMap;

use ottla_connect::api::json::Json;
use tempfile::TempDir;

use super::{Database, Events, at, config, put, request};
use crate::clients::connect::{Worker, wait};
use crate::clients::node::Node;

const TABLES: &str = "
    CREATE TABLE marker (id INT PRIMARY KEY, n INT); INSERT INTO marker VALUES (1, 0);
    CREATE TABLE t (id INT PRIMARY KEY, n DECIMAL(4, 1) DEFAULT 7, secret INT);
    INSERT INTO t VALUES (1, 1.2, 42), (2, NULL, 42), (3, 3.6, 42);
    CREATE TABLE parts (id INT PRIMARY KEY, n INT) PARTITION BY LIST (id DIV 10)
      (PARTITION p0 VALUES IN (0), PARTITION p1 VALUES IN (1), PARTITION p2 VALUES IN (2));
    INSERT INTO parts VALUES (1, 0), (2, 0), (3, 0), (11, 0), (21, 0);
    CREATE TABLE late (id INT PRIMARY KEY, n INT); INSERT INTO late VALUES (1, 0), (2, 0), (3, 0);
    CREATE TABLE wide (id INT PRIMARY KEY, n INT); INSERT INTO wide VALUES (1, 5)";
const FIRST_SETTINGS: [(&str, &str); 3] = [
    ("decimal.handling.mode", "string"),
    ("table.exclude.list", "inventory.late"),
    ("column.exclude.list", "inventory.t.secret,inventory.wide.n"),
];

/// Statements, each with the table that they change.
const CHANGES: [(&str, &str); 11] = [
    // The rows could also come from `wide`, so `n` is hidden too.
    ("backup", "CREATE TABLE backup (PRIMARY KEY (id)) AS SELECT * FROM t WHERE n IS NULL"),
    (
        "t_v2",
        "CREATE TABLE t_v2 (id INT PRIMARY KEY, n INT, secret INT); INSERT INTO t_v2 SELECT * FROM t",
    ),
    ("t", "ALTER TABLE t MODIFY n DECIMAL(4, 0), RENAME COLUMN secret TO tax"),
    ("t", "ALTER TABLE t DROP n; ALTER TABLE t ADD n INT NOT NULL DEFAULT 5"),
    (
        "t",
        "CREATE TABLE _t_new (id BIGINT PRIMARY KEY, tax INT, n INT); INSERT INTO _t_new SELECT * FROM t WHERE id > 1;
         RENAME TABLE t TO _t_old, _t_new TO t; DROP TABLE _t_old",
    ),
    ("t", "TRUNCATE t; INSERT INTO t VALUES (3, 42, 1), (4, 42, NULL)"),
    ("t", "DROP TABLE t; CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (4, 8), (5, 9)"),
    ("t", "ALTER TABLE t DROP PRIMARY KEY, ADD PRIMARY KEY (n); DELETE FROM t WHERE id = 4"),
    ("parts", "ALTER TABLE parts DROP PARTITION p2; ALTER TABLE parts TRUNCATE PARTITION p1"),
    (
        "parts",
        "CREATE TABLE staged (id INT PRIMARY KEY, n INT); INSERT INTO staged VALUES (2, 1), (4, 1), (5, 1);
         ALTER TABLE parts EXCHANGE PARTITION p0 WITH TABLE staged",
    ),
    ("staged", "ALTER TABLE late ADD gone INT NOT NULL; UPDATE staged SET n = 2 WHERE id = 1"),
];

struct Pipeline {
    worker: Worker,
    node: Node,
    database: Database,
    events: Events,
    _directory: TempDir,
}

impl Pipeline {
    fn configure(&self, extra: &[(&str, &str)]) {
        let extra = [extra, &[("incremental.snapshot.chunk.size", "2")]].concat();
        let config = config(&self.database, &self.node, "srv", &extra);
        put(&self.worker, "srv", &config);
    }

    /// Waits until a table's topic has the same rows as the table.
    async fn assert_copied(&mut self, table: &str) {
        let rows = self.database.sql(&format!("SELECT id, n FROM {table} ORDER BY id"));
        self.events.until(&self.worker, |events| copy(events, table) == rows).await;
    }

    /// Checks that the statements that leave a row in its table delete only its old keys.
    async fn assert_remaining_rows_get_no_deletes(&mut self) {
        self.database.sql(
            "CREATE TABLE kept (id INT PRIMARY KEY, n INT); INSERT INTO kept VALUES (0, 0), (5, 0);
             SET binlog_format = STATEMENT;
             CREATE TEMPORARY TABLE kept (id INT); TRUNCATE kept; DROP TEMPORARY TABLE kept",
        );
        // This gives row 0 a new key.
        self.database.sql("ALTER TABLE kept MODIFY id BIGINT AUTO_INCREMENT");
        self.assert_copied("kept").await;
        self.database.sql("ALTER TABLE kept RENAME COLUMN id TO k");
        let keys = |events: &Events, operation: &str| -> Vec<String> {
            let matching = events.all.iter().filter(|event| {
                at(event, "topic").as_str() == Some("srv.inventory.kept")
                    && at(event, "value.payload.op").as_str() == Some(operation)
            });
            matching.map(|event| at(event, "key.payload").to_string()).collect()
        };
        self.events.until(&self.worker, |events| keys(events, "d").len() >= 3).await;
        let mut deleted = keys(&self.events, "d");
        deleted.sort();
        let ids = self.database.sql("SELECT 0 UNION SELECT k FROM kept ORDER BY 1");
        assert_eq!(deleted, Vec::from_iter(ids.lines().map(|id| format!(r#"{{"id":{id}}}"#))));
        assert!(keys(&self.events, "r").contains(&r#"{"k":5}"#.to_owned()));
    }

    /// Checks that a sink that takes a date for its midnight lacks at most one row at a time.
    async fn assert_new_key_type_keeps_the_copy_filled(&mut self) {
        self.database.sql(
            "CREATE TABLE days (day DATE PRIMARY KEY, id INT, n INT);
             INSERT INTO days VALUES ('2026-01-01', 1, 0), ('2026-01-02', 2, 0), ('2026-01-03', 3, 0);
             ALTER TABLE days MODIFY day DATETIME",
        );
        let operations = |events: &Events| -> String {
            let is_own = |event: &&Json| at(event, "topic").as_str() == Some("srv.inventory.days");
            let own = events.all.iter().filter(is_own);
            own.filter_map(|event| at(event, "value.payload.op").as_str()).collect()
        };
        self.events.until(&self.worker, |events| operations(events).len() >= 12).await;
        assert_eq!(operations(&self.events), "cccrrrdrdrdr");
        self.assert_copied("days").await;
    }

    /// Checks that a snapshot does not undo a change that the server has logged but not committed.
    async fn assert_snapshot_waits_for_slow_commit(&mut self) {
        self.database.sql(
            "CREATE TABLE slow (id INT PRIMARY KEY, n INT);
             INSERT INTO slow WITH RECURSIVE ids (id) AS (SELECT 1 UNION SELECT id + 1 FROM ids WHERE id < 200)
               SELECT id, 0 FROM ids;
             ALTER TABLE slow ADD more INT NOT NULL;
             SET GLOBAL sync_binlog = 0, GLOBAL binlog_group_commit_sync_delay = 1000000;
             UPDATE slow SET n = 1; SET GLOBAL binlog_group_commit_sync_delay = 0",
        );
        let is_last = |event: &Json| {
            at(event, "value.payload.op").as_str() == Some("r")
                && at(event, "key.payload.id").as_i64() == Some(200)
        };
        self.events.until(&self.worker, |events| events.all.iter().any(is_last)).await;
        self.assert_copied("slow").await;
    }

    /// Waits until the stored offset is past all changes, and has no pending snapshot.
    fn settle(&self) {
        self.database.sql("FLUSH BINARY LOGS; UPDATE marker SET n = n + 1");
        let logs = self.database.sql("SHOW BINARY LOGS");
        let file = logs.lines().last().and_then(|line| line.split('\t').next()).expect("a file");
        wait(|| {
            let offsets = self.worker.send("GET", "/connectors/srv/offsets", None).1;
            (offsets.contains(file) && !offsets.contains("incremental_snapshot")).then_some(())
        });
    }

    fn stop(&self) {
        request(&self.worker, "PUT", "/connectors/srv/stop", None);
        self.worker.wait_for_states("srv", "STOPPED");
    }

    fn resume(&self, extra: &[(&str, &str)]) {
        self.configure(extra);
        request(&self.worker, "PUT", "/connectors/srv/resume", None);
    }
}

/// Returns the `id` and `n` of the rows that a sink would have, as the client prints them.
fn copy(events: &Events, table: &str) -> String {
    let topic = format!("srv.inventory.{table}");
    let mut rows = BTreeMap::new();
    for event in events.all.iter().filter(|event| at(event, "topic").as_str() == Some(&topic)) {
        let key = at(event, "key.payload").to_string();
        match at(event, "value.payload.after") {
            Json::Null => _ = rows.remove(&key),
            row => _ = rows.insert(key, row),
        }
    }
    let mut rows: Vec<_> = rows.into_values().collect();
    rows.sort_by_key(|row| at(row, "id").as_i64());
    let line = |row: &Json| format!("{}\t{}", at(row, "id"), at(row, "n")).replace('"', "");
    rows.into_iter().map(line).collect::<Vec<_>>().join("\n").replace("null", "NULL")
}

async fn topics_follow_their_tables(database: Database) {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    database.sql(TABLES);
    let events = Events::new(&node, "srv.");
    let mut pipeline = Pipeline { worker, node, database, events, _directory: directory };
    pipeline.configure(&FIRST_SETTINGS);
    pipeline.assert_copied("t").await;
    for (table, statements) in CHANGES {
        pipeline.database.sql(statements);
        pipeline.assert_copied(table).await;
    }
    let status = pipeline.worker.send("GET", "/connectors/srv/status", None).1;
    assert!(status.contains("inventory.backup may be a copy, and hides n, secret;"), "{status}");
    pipeline.assert_remaining_rows_get_no_deletes().await;
    // The later settings exclude no columns.
    pipeline.database.sql("DROP TABLE backup, t_v2");
    pipeline.assert_new_key_type_keeps_the_copy_filled().await;
    if !pipeline.database.is_mariadb {
        pipeline.assert_snapshot_waits_for_slow_commit().await;
    }

    // The connector reads these statements when their table is already gone.
    pipeline.stop();
    pipeline.database.sql("ALTER TABLE staged ADD more INT NOT NULL; DROP TABLE staged");
    pipeline.resume(&[]);
    pipeline.assert_copied("wide").await;
    pipeline.assert_copied("late").await;
    pipeline.events.until(&pipeline.worker, |events| copy(events, "staged").is_empty()).await;
    pipeline.settle();
    let status = pipeline.worker.send("GET", "/connectors/srv/status", None).1;
    assert!(!status.contains("message"), "a healthy task has no warnings: {status}");

    // A new snapshot finds the deletes that it replaces.
    pipeline.stop();
    pipeline.database.sql("SET sql_log_bin = 0; DELETE FROM late WHERE id = 2");
    if !pipeline.database.is_mariadb {
        pipeline.database.sql(
            "SET GLOBAL enforce_gtid_consistency = ON; SET GLOBAL gtid_mode = OFF_PERMISSIVE;
             SET GLOBAL gtid_mode = ON_PERMISSIVE; SET GLOBAL gtid_mode = ON",
        );
    }
    pipeline.resume(&[("snapshot.mode", "always")]);
    pipeline.assert_copied("late").await;
    pipeline.database.sql("UPDATE wide SET n = 6; ALTER TABLE wide DROP n, ADD n INT");
    pipeline.assert_copied("wide").await;
    pipeline.settle();

    // Without snapshots, deletes are still derived.
    pipeline.stop();
    pipeline.database.sql("ALTER TABLE late DROP n, ADD n INT DEFAULT 99; TRUNCATE parts");
    pipeline.resume(&[("snapshot.mode", "no_data")]);
    pipeline.settle();
    pipeline.database.sql("INSERT INTO late (id, gone, n) VALUES (7, 0, 7)");
    let Pipeline { worker, events, .. } = &mut pipeline;
    events.until(worker, |events| copy(events, "late").ends_with("7\t7")).await;
    assert_eq!(copy(events, "late"), "1\t0\n3\t0\n7\t7");
    pipeline.assert_copied("parts").await;

    for event in &pipeline.events.all {
        let row = at(event, "value.payload.after");
        assert!(row.get("secret").or(row.get("tax")).is_none(), "{event}");
        assert_ne!(at(event, "value.payload.op").as_str(), Some("t"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn topics_follow_their_tables_on_mariadb() {
    let Some(database) = Database::mariadb(&[]) else { return };
    topics_follow_their_tables(database).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn topics_follow_their_tables_on_mysql() {
    let Some(database) = Database::mysql(&["--gtid-mode=OFF"]) else { return };
    topics_follow_their_tables(database).await;
}
