//! Persistent queries whose server crashes or whose source topic changes.

use std::fs;
use std::net::SocketAddrV4;
use std::process::{Command, Output};

use harness::node::{Node, Setup, program};
use harness::service::Service;
use harness::wait::{until, until_true};

use super::server::SQL_PORT;

const SOURCE: &str = "CREATE STREAM s (k STRING KEY, n INT) \
                      WITH (KAFKA_TOPIC='s', VALUE_FORMAT='DELIMITED', PARTITIONS=1);";
const COUNTS: &str = "CREATE TABLE counts AS SELECT k, COUNT(*) AS c FROM s GROUP BY k;";

/// A node and a separate SQL server, whose sessions outlast the test.
struct Deployment {
    sql: Service,
    node: Node,
    setup: Setup,
}

impl Deployment {
    fn start() -> Self {
        let setup = Setup::new().set("ottla.sql.listener", "");
        let node = setup.start();
        let directory = setup.directory().join("sql");
        fs::create_dir(&directory).expect("the directory is writable");
        let settings = format!(
            "bootstrap.servers={}
             ksql.streams.state.dir=state
             ksql.streams.commit.interval.ms=100
             ksql.streams.processing.guarantee=exactly_once_v2
             ksql.streams.session.timeout.ms=600000
             ksql.streams.metadata.max.age.ms=200
             ksql.logging.processing.topic.auto.create=true",
            node.address
        );
        let address = SocketAddrV4::new(*setup.address().ip(), SQL_PORT);
        let mut sql = Service::sql(&directory, address, &settings);
        sql.start();
        Self { sql, node, setup }
    }

    #[track_caller]
    fn run(&self, statements: &str) -> String {
        self.sql.run(statements).expect("the statements succeed")
    }

    fn tool(&self, arguments: &str) -> Output {
        let mut command = Command::new(program());
        command.args(arguments.split(' ')).current_dir(self.setup.directory());
        command.args(["--bootstrap-server", &self.node.address.to_string()]);
        command.output().expect("the tool starts")
    }

    /// Inserts one row for each of eight keys.
    fn insert(&self) {
        self.run(
            &(0..8).map(|key| format!("INSERT INTO s VALUES ('{key}', 1);")).collect::<String>(),
        );
    }

    #[track_caller]
    fn wait_for_counts(&self, count: usize) {
        until_true("all keys have their count", || {
            let rows = self.sql.run("SELECT c FROM counts;").unwrap_or_default();
            rows.lines().skip(1).eq(vec![count.to_string(); 8])
        });
    }
}

#[test]
fn queries_survive_crashes_and_report_gaps() {
    let mut deployment = Deployment::start();
    // The query is still waiting for `group.initial.rebalance.delay.ms` when the server is killed.
    deployment.run(&format!("{SOURCE} {COUNTS}"));
    deployment.insert();
    deployment.sql.process.kill();
    deployment.sql.start();
    deployment.wait_for_counts(1);

    deployment.run("PAUSE ALL;");
    deployment.sql.process.stop();
    fs::write(deployment.setup.directory().join("cut.json"), CUT)
        .expect("the directory is writable");
    let produced = deployment
        .tool("producer-perf-test --topic s --num-records 3 --record-size 1 --throughput -1");
    assert!(produced.status.success(), "{produced:?}");
    assert!(deployment.tool("delete-records --offset-json-file cut.json").status.success());
    deployment.sql.start();
    deployment.run("RESUME ALL;");
    deployment.insert();
    deployment.wait_for_counts(2);
    let gap = "Offsets 8 to 10 of s-0 were deleted before they were read";
    assert!(deployment.sql.process.output().contains(gap));
    let log = "PRINT 'default_ksql_processing_log' FROM BEGINNING LIMIT 1;";
    assert!(deployment.run(log).contains(gap));

    deployment.sql.process.kill();
    deployment.sql.start();
    deployment.wait_for_counts(2);
    assert!(deployment.run("DESCRIBE counts EXTENDED;").contains(gap));
    let status = deployment.tool(&format!("status --sql http://{}", deployment.sql.address));
    assert!(String::from_utf8_lossy(&status.stdout).contains(gap), "{status:?}");
}

const CUT: &str = r#"{"version":1,"partitions":[{"topic":"s","partition":0,"offset":11}]}"#;

#[test]
fn the_statements_in_the_error_repair_a_query_whose_source_has_grown() {
    let mut deployment = Deployment::start();
    deployment.run(&format!("{SOURCE} {COUNTS}"));
    deployment.insert();
    deployment.wait_for_counts(1);
    assert!(deployment.tool("topics --alter --topic s --partitions 4").status.success());
    let repair = until("the query fails", || {
        let body = deployment.sql.request_ok("POST", "/ksql", r#"{"ksql":"SHOW QUERIES;"}"#);
        let shown: serde_json::Value = serde_json::from_str(&body).expect("JSON");
        let (_, repair) = shown[0]["queries"][0]["cause"].as_str()?.split_once("run: ")?;
        Some(repair.to_owned())
    });
    // A new server knows the new partitions, so most keys now have rows in two partitions.
    deployment.sql.process.stop();
    deployment.sql.start();
    deployment.insert();
    deployment.run(&repair);
    deployment.wait_for_counts(2);
}

#[test]
fn server_stops_cleanly_while_its_broker_is_down() {
    let mut deployment = Deployment::start();
    // The shutdown has an open transaction to commit.
    deployment.run(&format!(
        "SET 'commit.interval.ms'='600000';
         SET 'ksql.streams.producer.transaction.timeout.ms'='600000';
         {SOURCE} {COUNTS}"
    ));
    deployment.insert();
    deployment.wait_for_counts(1);
    deployment.insert();
    deployment.wait_for_counts(2);
    deployment.node.kill();
    deployment.sql.process.stop();
    let output = deployment.sql.process.output();
    assert!(!output.contains("panicked"), "{output}");
    assert!(output.contains("to NOT_RUNNING"), "{output}");
}
