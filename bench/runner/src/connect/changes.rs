//! K2: captures a MariaDB table and its changes, comparing Ottla's worker with Debezium on Kafka
//! Connect. Both use the same node.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde_json::json;

use super::mariadb::MariaDb;
use super::{WAIT_TIMEOUT, worker};
use crate::server::{Process, ServerDirectory, Side, now_ns};
use crate::streams::output;
use crate::suite::{Metrics, Suite};
use crate::tools::Tools;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Row changes per transaction: six updates, two deletes, and two inserts that restore the deleted
/// rows.
const CHANGED: u64 = 10;
/// Records per transaction, including a tombstone after each delete.
const RECORDS: u64 = 12;

const TABLE: &str = "CREATE DATABASE shop CHARACTER SET utf8mb4;
    CREATE USER debezium IDENTIFIED BY 'dbz';
    GRANT SELECT, RELOAD, SHOW DATABASES, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO debezium;
    CREATE TABLE shop.orders (id BIGINT PRIMARY KEY, customer INT NOT NULL, email VARCHAR(80) NOT NULL,
        state VARCHAR(16) NOT NULL, quantity INT NOT NULL, price DECIMAL(10, 2) NOT NULL, placed DATETIME NOT NULL,
        note VARCHAR(200))";

/// Runs benchmark K2.
pub fn table(suite: &mut Suite) -> Result<()> {
    let rows = suite.scaled(1_000_000);
    let changes = suite.scaled(100_000);
    let mut server_dir = ServerDirectory::prepare(&suite.tools, Side::Ottla)?;
    let testbed = Testbed { node: server_dir.start()?, database: MariaDb::start(&suite.tools)? };
    let all = row("seq");
    testbed.database.run(&format!(
        "SET sql_log_bin = 0; {TABLE}; INSERT INTO shop.orders SELECT {all} FROM shop.seq_1_to_{rows}"
    ))?;
    let case = format!("{rows} rows, {changes} changes");
    suite.pairs(&case, |suite, side| testbed.measure(&suite.tools, side, rows, changes))?;
    testbed.node.stop()
}

/// Returns the SQL values of the row with this key.
fn row(id: &str) -> String {
    format!(
        "{id}, ({id}) % 50000, CONCAT('customer', ({id}) % 50000, '@example.com'), 'placed', 1 + ({id}) % 9, \
         ({id}) % 100000 / 100, '2026-01-01' + INTERVAL ({id}) SECOND, \
         IF(({id}) % 2, 'Leave it with the neighbours if nobody is at home.', NULL)"
    )
}

/// Returns a statement that makes `changes` row changes and leaves the table's set of keys
/// unchanged.
fn transactions(changes: u64) -> String {
    let last = changes / CHANGED - 1;
    let first = row("n * 10 + 7");
    let second = row("n * 10 + 8");
    format!(
        "USE shop $$ FOR n IN 0..{last} DO
            START TRANSACTION;
            UPDATE orders SET quantity = quantity + 1 WHERE id BETWEEN n * 10 + 1 AND n * 10 + 6;
            DELETE FROM orders WHERE id BETWEEN n * 10 + 7 AND n * 10 + 8;
            INSERT INTO orders VALUES ({first}), ({second});
            COMMIT;
        END FOR"
    )
}

/// The servers that both workers use.
struct Testbed {
    node: Process,
    database: MariaDb,
}

impl Testbed {
    /// Measures a new worker as it takes the initial snapshot and then streams live changes.
    /// Startup time is excluded.
    fn measure(&self, tools: &Tools, side: Side, rows: u64, changes: u64) -> Result<Metrics> {
        let name = format!("orders{}", now_ns());
        let topic = format!("{name}.shop.orders");
        self.tool(tools, &["topics", "--create", "--topic", &topic, "--partitions", "1"])?;
        let worker = self.worker(tools, side, &name)?;
        let started_at = Instant::now();
        let idle_cpu = worker.cpu_seconds()?;
        worker::request(&worker, &format!("PUT /connectors/{name}/config"), &self.config(&name))?;
        self.await_records(tools, &topic, rows, &worker)?;
        let seconds = started_at.elapsed().as_secs_f64();
        let copied_cpu = worker.cpu_seconds()?;
        self.database.run(&transactions(changes))?;
        let all = rows + changes / CHANGED * RECORDS;
        self.await_records(tools, &topic, all, &worker)?;
        let metrics = vec![
            ("rows_per_s", rows as f64 / seconds),
            ("rows_per_cpu_s", rows as f64 / (copied_cpu - idle_cpu)),
            ("changes_per_cpu_s", changes as f64 / (worker.cpu_seconds()? - copied_cpu)),
            ("peak_mb", worker.peak_mb()?),
        ];
        worker.stop()?;
        let written = self.records(tools, &topic)?;
        ensure!(written == all, "expected {all} records, but found {written}");
        self.tool(tools, &["topics", "--delete", "--topic", &topic])?;
        Ok(metrics)
    }

    fn worker(&self, tools: &Tools, side: Side, name: &str) -> Result<Process> {
        let directory = tools.directory.join(name);
        fs::create_dir_all(&directory)?;
        let mut settings = format!("bootstrap.servers={}\n", self.node.bootstrap());
        for part in ["key", "value"] {
            settings += &format!(
                "{part}.converter=org.apache.kafka.connect.json.JsonConverter\n{part}.converter.schemas.enable=false\n"
            );
        }
        if tools.ottla_binary(side).is_none() {
            let plugins = tools.debezium()?;
            settings += &format!("plugin.path={}\n", plugins.display());
            settings += "plugin.discovery=service_load\n";
        }
        worker::start(tools, side, &directory, &settings, &[])
    }

    fn config(&self, name: &str) -> String {
        let config = json!({
            "connector.class": "io.debezium.connector.mariadb.MariaDbConnector",
            "database.hostname": "127.0.0.1",
            "database.port": self.database.port.to_string(),
            "database.user": "debezium",
            "database.password": "dbz",
            "database.server.id": "184054",
            "topic.prefix": name,
            "database.include.list": "shop",
            "schema.history.internal.kafka.bootstrap.servers": self.node.bootstrap(),
            "schema.history.internal.kafka.topic": format!("{name}-history"),
        });
        config.to_string()
    }

    fn await_records(
        &self,
        tools: &Tools,
        topic: &str,
        requested: u64,
        worker: &Process,
    ) -> Result<()> {
        worker.poll(&format!("{requested} records"), WAIT_TIMEOUT, POLL_INTERVAL, || {
            Ok((self.records(tools, topic)? >= requested).then_some(()))
        })
    }

    fn records(&self, tools: &Tools, topic: &str) -> Result<u64> {
        let line = self.tool(tools, &["get-offsets", "--topic", topic])?;
        let end = line.trim().rsplit(':').next().and_then(|end| end.parse().ok());
        end.with_context(|| format!("not an offset: {line}"))
    }

    fn tool(&self, tools: &Tools, arguments: &[&str]) -> Result<String> {
        let mut command = Command::new(&tools.binary);
        output(command.args(arguments).args(["--bootstrap-server", self.node.bootstrap()]))
    }
}
