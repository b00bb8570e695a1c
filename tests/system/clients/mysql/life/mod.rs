//! Applies random changes to MariaDB while the worker, node and database are killed and the binary
//! log is purged.
//!
//! Run it with `cargo xtask clients mariadb`. It runs for `OTTLA_TEST_MINUTES`, or for two events
//! if that is not set.

mod kinds;

use std::fs::File;
use std::path::Path;
use std::process::{Child, Stdio};

use ottla_sim_support::SimRng;

use super::{Database, run_client};
use crate::clients::connect::wait;
use crate::clients::life::{self, ColumnType, Side, Table, TestDatabase};
use crate::clients::node::Node;

/// Formats a value for display, abbreviating a long value to a prefix and a hash.
const SHOWN: &str = r"CREATE FUNCTION shown(v longtext CHARSET utf8mb4) RETURNS longtext CHARSET utf8mb4 DETERMINISTIC
    RETURN coalesce(if(length(v) > 40, concat(replace(left(v, 9), '\n', ' '), '...', md5(v)), replace(v, '\n', '\\n')), '-')";

/// A server with the databases `inventory` and `copy`.
struct Pair(Database);

impl Pair {
    fn new(database: Database) -> Pair {
        database.sql(&format!(
            "{SHOWN}; CREATE DATABASE copy; GRANT ALL ON copy.* TO mysqluser; USE copy; {SHOWN}"
        ));
        Pair(database)
    }
}

impl TestDatabase for Pair {
    const KINDS: &'static [ColumnType] = &kinds::KINDS;
    const TOPICS: &'static str = "srv.inventory.";
    const OBJECT: &'static str = "json_object";
    const AFTER_ALTER: &'static str = " BEGIN;";

    fn conflict(table: &Table) -> String {
        let set = table.columns.iter().map(|name| format!(", {name} = VALUES({name})"));
        format!("ON DUPLICATE KEY UPDATE id = id{}", set.collect::<String>())
    }

    fn storage(_table: &str, _column: &str, _kind: &ColumnType) -> Option<String> {
        None
    }

    fn create(table: &Table) -> String {
        // Partitioned tables do not support geometry columns, so this is also a plain table.
        table.create() + ";"
    }

    fn columns(table: &str) -> String {
        format!(
            "SELECT column_name FROM information_schema.columns WHERE table_schema = 'inventory' AND table_name = '{table}' \
             AND column_name NOT IN ('id', 'region') ORDER BY ordinal_position"
        )
    }

    fn source(&self, node: &Node) -> String {
        let class =
            if self.0.is_mariadb { "mariadb.MariaDbConnector" } else { "mysql.MySqlConnector" };
        format!(
            "name=source\nconnector.class=io.debezium.connector.{class}\ndatabase.hostname=127.0.0.1\ndatabase.port={}\n\
             database.user=debezium\ndatabase.password=dbz\ndatabase.server.id=184054\ntopic.prefix=srv\n\
             database.include.list=inventory\nschema.history.internal.kafka.bootstrap.servers={}\n\
             schema.history.internal.kafka.topic=history\nretriable.restart.connector.wait.ms=1000\n",
            self.0.port(),
            node.address
        )
    }

    fn connection(&self) -> String {
        let url = self.0.url().replace("inventory", "copy");
        format!("connection.url={url}\nconnection.user=mysqluser\nconnection.password=mysqlpw")
    }

    fn try_rows(&self, side: Side, sql: &str) -> Result<String, String> {
        let mut client = self.0.client(if side == Side::Copy { "copy" } else { "inventory" });
        let sql = format!("SET time_zone = '+00:00'; {sql}");
        run_client(client.args(["--raw", "--execute", &sql]).stdin(Stdio::null()))
    }

    fn script(&self, file: &Path) -> Child {
        let script = File::open(file).expect("a script");
        self.0.client("inventory").stdin(script).spawn().expect("the client runs")
    }

    fn kill(&mut self) {
        self.0.kill();
    }

    fn restart(&mut self) {
        self.0.restart();
    }

    fn lose_changes(&self, _dice: &SimRng, change: impl FnOnce()) {
        change();
        let logs = self.rows("FLUSH BINARY LOGS; SHOW BINARY LOGS");
        let last = logs.lines().last().and_then(|line| line.split('\t').next()).expect("a log");
        // The server keeps a log file until it is no longer needed for crash recovery.
        let purge = format!("PURGE BINARY LOGS TO '{last}'; SHOW BINARY LOGS");
        wait(|| (self.rows(&purge).lines().count() == 1).then_some(()));
    }
}

#[test]
fn values_of_every_kind_are_the_same_in_the_copy() {
    for start in [Database::mariadb, Database::mysql] {
        if let Some(database) = start(&[]) {
            life::every_kind_is_copied(&Pair::new(database));
        }
    }
}

#[test]
fn copies_are_equal_whatever_happens() {
    life::copies_are_equal(|rng| {
        let metadata = format!("--binlog-row-metadata={}", rng.pick(&["NO_LOG", "FULL"]));
        // The copy keeps the columns that the original drops, so its maximum row size can exceed
        // InnoDB's limit.
        Database::mariadb(&[&metadata, "--innodb-strict-mode=0"]).map(Pair::new)
    });
}
