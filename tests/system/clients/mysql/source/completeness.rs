//! Tests that a connector delivers every selected change, or reports what it cannot deliver.

use tempfile::TempDir;

use super::failures::assert_fails;
use super::{Database, Events, at, config, parsed, put, request};
use crate::clients::connect::{Worker, wait};
use crate::clients::node::Node;

/// The settings for a user with privileges on single tables and columns.
const RESTRICTED: [(&str, &str); 2] =
    [("database.user", "restricted"), ("column.exclude.list", "inventory.t.secret")];

struct Pipeline {
    worker: Worker,
    node: Node,
    database: Database,
    _directory: TempDir,
}

impl Pipeline {
    fn start(database: Database) -> Pipeline {
        let node = Node::start();
        let directory = TempDir::new().expect("temp dir is created");
        let worker = Worker::start(&node, directory.path(), &[], &[]);
        database
            .sql("CREATE TABLE t (id INT PRIMARY KEY, secret INT); INSERT INTO t VALUES (1, 0)");
        Pipeline { worker, node, database, _directory: directory }
    }

    fn configure(&self, extra: &[(&str, &str)]) {
        put(&self.worker, "srv", &config(&self.database, &self.node, "srv", extra));
    }

    /// Returns all validation errors.
    fn validate(&self, extra: &[(&str, &str)]) -> String {
        let config =
            config(&self.database, &self.node, "srv", &[extra, &[("name", "srv")]].concat());
        let class =
            config.get("connector.class").and_then(|class| class.as_str()).expect("a class");
        let path = format!("/connector-plugins/{class}/config/validate");
        let (status, response) = self.worker.send("PUT", &path, Some(&config.to_string()));
        assert_eq!(status, 200, "{response}");
        let response = parsed(Some(response.as_bytes()));
        let settings = at(&response, "configs").elements().iter();
        settings
            .flat_map(|setting| at(setting, "value.errors").elements())
            .map(ToString::to_string)
            .collect()
    }

    fn assert_invalid(&self, extra: &[(&str, &str)], words: &str) {
        let errors = self.validate(extra);
        assert!(errors.contains(words), "expected {words}: {errors}");
    }

    fn status(&self) -> String {
        self.worker.send("GET", "/connectors/srv/status", None).1
    }

    fn wait_for_warning(&self, words: &str) {
        wait(|| {
            Some(self.status())
                .filter(|status| status.contains(words) && !status.contains("FAILED"))
        });
    }

    fn check_validation(&self) {
        assert_eq!(self.validate(&[]), "");
        self.database.sql(
            "CREATE DATABASE unlogged; CREATE TABLE unlogged.t (id INT);
             CREATE DATABASE twins; CREATE TABLE twins.`a b` (id INT); CREATE TABLE twins.a_b (id INT);
             CREATE USER restricted IDENTIFIED BY 'dbz'; GRANT SELECT (id) ON t TO restricted;
             GRANT RELOAD, REPLICATION CLIENT ON *.* TO restricted",
        );
        self.assert_invalid(&[("database.include.list", "unlogged")], "binlog_ignore_db");
        self.assert_invalid(&[("database.include.list", "twins")], "would share the topic");
        self.database.sql("DROP DATABASE twins");
        self.assert_invalid(&RESTRICTED, "REPLICATION SLAVE");
        self.assert_invalid(&RESTRICTED, "grant SHOW VIEW");
        self.database.sql(
            "GRANT SHOW VIEW ON t TO restricted; GRANT REPLICATION SLAVE ON *.* TO restricted",
        );
        self.assert_invalid(&RESTRICTED[..1], "grant SELECT on its key");
        assert_eq!(self.validate(&RESTRICTED), "");
    }

    async fn check_stream(&self) {
        let Pipeline { worker, node, database, .. } = self;
        database.sql(
            "CREATE TABLE child (id INT PRIMARY KEY, big BIGINT UNSIGNED, day DATE NOT NULL,
               FOREIGN KEY (id) REFERENCES t (id) ON DELETE CASCADE);
             GRANT SELECT ON child TO restricted",
        );
        self.configure(&RESTRICTED);
        let mut events = Events::new(node, "srv.");
        events.expect(worker, &[r#"t r {"id":1}"#]).await;
        self.wait_for_warning("only some tables of database inventory");
        assert!(!self.status().contains("foreign key"), "no parent row has been deleted");
        database.sql(
            "INSERT INTO t VALUES (9, 0); INSERT INTO child VALUES (9, 0, '1970-01-01');
             DELETE FROM t WHERE id = 9",
        );
        if database.sql("SHOW VARIABLES LIKE 'innodb_native_foreign_keys'").is_empty() {
            self.wait_for_warning("the foreign key of inventory.child");
        } else {
            events.expect(worker, &[r#"child d {"id":9,"big":0,"day":0}"#]).await;
        }

        database.sql(
            "SET sql_mode = ALLOW_INVALID_DATES; INSERT INTO child VALUES (1, ~0, '0000-00-00');
             UPDATE child SET day = '2024-02-30'; UPDATE child SET big = 1, day = '1970-01-03'",
        );
        assert_fails(worker, "srv", &["inventory.child.big", "handling.mode=precise"]);
        self.configure(&[("event.converting.failure.handling.mode", "warn")]);
        events
            .expect(
                worker,
                &[r#"child c {"id":1,"big":null,"day":0}"#, r#"child u {"id":1,"big":1,"day":2}"#],
            )
            .await;
        self.wait_for_warning("inventory.child.day has zero dates");
        self.wait_for_warning("the date does not exist");

        database.sql("SET binlog_format = STATEMENT; INSERT INTO t VALUES (2, 0)");
        assert_fails(worker, "srv", &["without binlog_format=ROW changed table inventory.t"]);
        self.configure(&[("errors.tolerance", "all")]);
        self.wait_for_warning("skipped a change");

        // Without a filter, the table may belong to a tool.
        self.configure(&[("database.include.list", ""), ("topic.prefix", "all")]);
        Events::new(node, "all.inventory.t").ids_until(worker, 2).await;
        self.wait_for_warning("does not log changes to table unlogged.t");
        database.sql("SET binlog_format = STATEMENT; INSERT INTO t VALUES (3, 0)");
        self.wait_for_warning("skipped a change to inventory.t");
        self.configure(&[("errors.tolerance", "all")]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn undeliverable_changes_are_reported_on_mariadb() {
    let Some(database) = Database::mariadb(&["--binlog-ignore-db=unlogged"]) else { return };
    let pipeline = Pipeline::start(database);
    pipeline.check_validation();
    pipeline.check_stream().await;
    pipeline.database.sql(
        "CREATE TABLE bookings (room INT, starts DATE, ends DATE, PERIOD FOR stay (starts, ends),
           PRIMARY KEY (room, stay WITHOUT OVERLAPS));
         ALTER TABLE bookings ADD guest INT;
         INSERT INTO bookings VALUES (1, '2024-01-01', '2024-01-02', 1)",
    );
    assert_fails(&pipeline.worker, "srv", &["key column inventory.bookings.stay"]);
    assert_eq!(pipeline.validate(&[("message.key.columns", "inventory.bookings:room,starts")]), "");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn undeliverable_changes_are_reported_on_mysql() {
    let options = ["--binlog-ignore-db=unlogged", "--log-replica-updates=OFF", "--gtid-mode=OFF"];
    let Some(database) = Database::mysql(&options) else { return };
    let pipeline = Pipeline::start(database);
    pipeline.check_validation();
    pipeline.check_stream().await;

    // The same file and position mean nothing on another server.
    let Pipeline { worker, database, .. } = &pipeline;
    request(worker, "PUT", "/connectors/srv/stop", None);
    worker.wait_for_states("srv", "STOPPED");
    let offsets = worker.send("GET", "/connectors/srv/offsets", None).1;
    let foreign = offsets.replace(&database.sql("SELECT @@server_uuid"), "0-0");
    request(worker, "PATCH", "/connectors/srv/offsets", Some(&parsed(Some(foreign.as_bytes()))));
    request(worker, "PUT", "/connectors/srv/resume", None);
    assert_fails(worker, "srv", &["belongs to another server"]);

    database.sql(&format!(
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {};
         START REPLICA SQL_THREAD; SET GLOBAL read_only = ON",
        database.port()
    ));
    pipeline.assert_invalid(&[], "log_replica_updates");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_commit_of_a_two_phase_alter_is_applied() {
    let Some(database) = Database::mariadb(&["--binlog-alter-two-phase=ON"]) else { return };
    let pipeline = Pipeline::start(database);
    let Pipeline { worker, node, database, .. } = &pipeline;
    pipeline.configure(&[]);
    let mut events = Events::new(node, "srv.");
    events.ids_until(worker, 1).await;
    let failing = "INSERT INTO t VALUES (2, 0); ALTER TABLE t RENAME COLUMN secret TO code, ADD UNIQUE (code)";
    assert!(database.try_sql(failing).is_err());
    database.sql("ALTER TABLE t ADD total INT; INSERT INTO t VALUES (3, 0, 7)");
    events.expect(worker, &[r#"t c {"id":3,"secret":0,"total":7}"#]).await;
    let status = pipeline.status();
    assert!(!status.contains("message"), "a healthy task has no warnings: {status}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_snapshots_removed_partitions_are_warnings_but_unlogged_rows_fail_the_task() {
    let Some(database) = Database::mariadb(&[]) else { return };
    let pipeline = Pipeline::start(database);
    let Pipeline { worker, node, database, .. } = &pipeline;
    let never = ("snapshot.mode", "never");
    pipeline.configure(&[never]);
    Events::new(node, "srv.").ids_until(worker, 1).await;
    database.sql(
        "SET sql_mode = ALLOW_INVALID_DATES; ALTER TABLE t ADD day DATE DEFAULT '2024-02-30', ADD zero DATE DEFAULT '0000-00-00',
           ADD code BINARY(1) DEFAULT 0xff;
         CREATE TABLE staged LIKE t; INSERT INTO staged VALUES (2, 0, NULL, NULL, NULL);
         ALTER TABLE t PARTITION BY HASH (id); ALTER TABLE t TRUNCATE PARTITION p0",
    );
    pipeline.wait_for_warning("without logging them");
    // An exchange with an empty table archives the partition.
    pipeline.configure(&[never, ("skipped.operations", "d")]);
    database.sql(
        "SET sql_mode = ALLOW_INVALID_DATES; CREATE TABLE archive LIKE staged;
         ALTER TABLE t TRUNCATE PARTITION p0; ALTER TABLE t EXCHANGE PARTITION p0 WITH TABLE archive",
    );
    pipeline.wait_for_warning("rows of table inventory.archive");
    database.sql(
        "SET sql_mode = ALLOW_INVALID_DATES; ALTER TABLE t EXCHANGE PARTITION p0 WITH TABLE staged",
    );
    assert_fails(worker, "srv", &["added rows to table inventory.t"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_that_does_not_log_is_captured_until_its_peer_writes() {
    let Some(database) = Database::mariadb(&[]) else { return };
    let Some(peer) = Database::mariadb(&["--server-id=2", "--log-slave-updates"]) else { return };
    for (replica, primary) in [(&database, &peer), (&peer, &database)] {
        primary.sql("RESET MASTER");
        replica.sql(&format!(
            "CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {}, MASTER_USER = 'debezium',
               MASTER_PASSWORD = 'dbz'; START SLAVE",
            primary.port()
        ));
    }
    let pipeline = Pipeline::start(database);
    let Pipeline { worker, node, database, .. } = &pipeline;
    pipeline.configure(&[]);
    let mut events = Events::new(node, "srv.");
    events.ids_until(worker, 1).await;
    database.sql("INSERT INTO t VALUES (2, 0)");
    events.ids_until(worker, 2).await;
    wait(|| peer.try_sql("SELECT COUNT(*) FROM t").ok().filter(|count| count == "2"));
    pipeline.wait_for_warning("fails when one arrives");
    assert_eq!(pipeline.validate(&[]), "");

    peer.sql("STOP SLAVE; INSERT INTO t VALUES (3, 0)");
    assert_fails(worker, "srv", &["log_slave_updates"]);
    // Only the offset shows the gap once the server has written again.
    database.sql("INSERT INTO t VALUES (4, 0)");
    wait(|| pipeline.validate(&[]).contains("log_slave_updates").then_some(()));
    pipeline.configure(&[("event.processing.failure.handling.mode", "warn")]);
    events.ids_until(worker, 4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_active_side_of_a_mysql_pair_is_captured_until_its_peer_writes() {
    let options = ["--log-replica-updates=OFF", "--gtid-mode=ON", "--enforce-gtid-consistency"];
    let Some(database) = Database::mysql(&options) else { return };
    let Some(peer) = Database::mysql(&[&options[..], &["--server-id=2"]].concat()) else { return };
    let replicate = |replica: &Database, primary: &Database| {
        replica.sql(&format!(
            "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {},
               SOURCE_USER = 'debezium', SOURCE_PASSWORD = 'dbz', GET_SOURCE_PUBLIC_KEY = 1;
             START REPLICA",
            primary.port()
        ));
        wait(|| (!primary.sql("SHOW REPLICAS").is_empty()).then_some(()));
    };
    for server in [&database, &peer] {
        server.sql("RESET BINARY LOGS AND GTIDS");
    }
    replicate(&database, &peer);
    let pipeline = Pipeline::start(database);
    let Pipeline { worker, node, database, .. } = &pipeline;
    pipeline.assert_invalid(&[], "log_replica_updates");

    replicate(&peer, database);
    pipeline.configure(&[]);
    Events::new(node, "srv.").ids_until(worker, 1).await;
    pipeline.wait_for_warning("fails when one arrives");
    wait(|| peer.try_sql("SELECT COUNT(*) FROM t").ok().filter(|count| count == "1"));
    peer.sql("INSERT INTO t VALUES (2, 0)");
    assert_fails(worker, "srv", &["log_replica_updates"]);
}
