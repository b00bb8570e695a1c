//! The warning that an at-least-once aggregate may count rows twice after a crash.

use std::net::SocketAddrV4;

use harness::node::Setup;
use harness::service::Service;
use harness::wait::until_true;

use super::server::SQL_PORT;

const STATEMENTS: &str = "\
    CREATE STREAM s (k STRING KEY, v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1);
    CREATE TABLE exact AS SELECT k, MAX(v) AS v FROM s GROUP BY k;
    SET 'processing.guarantee'='at_least_once';
    CREATE TABLE ksqldb AS SELECT k, MAX(v) AS v FROM s GROUP BY k;
    CREATE STREAM copied AS SELECT * FROM s;";
const RESULTS: [&str; 3] = ["KSQLDB", "COPIED", "EXACT"];

/// Waits until all queries are running, and returns the results of those that have warned.
fn warned_results(server: &Service, value: i32) -> Vec<&'static str> {
    server.run(&format!("INSERT INTO s VALUES ('a', {value});")).expect("the row is inserted");
    for name in RESULTS {
        let select = format!("SELECT MAX(v) AS v FROM {name};");
        until_true(&select, || server.run(&select) == Ok(format!("v\n{value}\n")));
    }
    let output = server.process.output();
    let warnings: Vec<_> =
        output.lines().filter(|line| line.contains("count rows twice")).collect();
    RESULTS.into_iter().filter(|name| warnings.iter().any(|line| line.contains(name))).collect()
}

#[test]
fn only_at_least_once_aggregates_warn_and_only_after_a_crash() {
    let setup =
        Setup::new().set("group.initial.rebalance.delay.ms", 0).set("ottla.sql.listener", "");
    let node = setup.start();
    let settings = format!(
        "bootstrap.servers={}
         ksql.streams.state.dir=state
         ksql.streams.commit.interval.ms=100
         ksql.server.command.response.timeout.ms=60000",
        node.address
    );
    let address = SocketAddrV4::new(*setup.address().ip(), SQL_PORT);
    let mut server = Service::sql(&setup.directory().join("sql"), address, &settings);
    server.start();
    server.run(STATEMENTS).expect("the queries start");
    assert_eq!(warned_results(&server, 1), [""; 0], "the first start");

    server.process.stop();
    server.start();
    assert_eq!(warned_results(&server, 2), [""; 0], "after a clean shutdown");

    server.process.kill();
    server.start();
    assert_eq!(warned_results(&server, 3), ["KSQLDB"], "after a crash");
}
