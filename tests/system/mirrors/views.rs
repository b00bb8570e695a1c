//! A materialized view through a failover and the way back.

use std::net::SocketAddrV4;
use std::time::Duration;

use super::fixture::{Pair, start_cluster};
use crate::harness::cluster::Cluster;
use crate::harness::service::Service;
use crate::harness::wait::{WAIT_TIMEOUT, retry};

const SQL_PORT: u16 = 8088;
const TOTALS: &str =
    "MATERIALIZED VIEW totals AS SELECT item, SUM(n) AS n FROM orders GROUP BY item;";
const STOP: &str = "--stop --mirror m --topics .*";

/// Starts two clusters that copy group offsets only when the tool asks for it, and a view on the source.
fn start(mirror_settings: &str) -> (Pair, Service) {
    let settings = "mirror.metadata.refresh.interval.ms=3600000\ndefault.replication.factor=1\n\
                    transaction.state.log.num.partitions=1\n";
    let start = |nodes| start_cluster(nodes, settings, |setup| setup);
    let pair = Pair { source: start(1), destination: start(2) };
    let server = start_server(&pair.source);
    server.run_until_ok(
        "CREATE STREAM orders (item STRING, n INT) \
         WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='DELIMITED', PARTITIONS=2);",
    );
    run(&server, &format!("CREATE {TOTALS} INSERT INTO orders VALUES ('a', 1);"));
    wait_for_totals(&server, &["a,1"]);
    pair.create(mirror_settings);
    pair.wait_until_copied("totals");
    (pair, server)
}

fn start_server(cluster: &Cluster) -> Service {
    let setup = cluster.setup(1);
    let settings =
        format!("bootstrap.servers={}\nksql.streams.state.dir=state\n", cluster.bootstrap());
    let address = SocketAddrV4::new(*setup.address().ip(), SQL_PORT);
    let mut server = Service::sql(&setup.directory().join("sql"), address, &settings);
    server.start();
    server
}

#[track_caller]
fn run(server: &Service, statements: &str) -> String {
    server.run(statements).unwrap_or_else(|error| panic!("{statements}: {error}"))
}

#[track_caller]
fn wait_for_totals(server: &Service, expected: &[&str]) {
    retry(WAIT_TIMEOUT, || {
        let csv = server.run("SELECT * FROM totals ORDER BY item;")?;
        if csv.lines().skip(1).eq(expected.iter().copied()) { Ok(()) } else { Err(csv) }
    });
}

#[track_caller]
fn wait_for_output(server: &Service, statement: &str, text: &str) {
    retry(WAIT_TIMEOUT, || match server.run(statement)? {
        output if output.contains(text) => Ok(()),
        output => Err(output),
    });
}

/// Waits until the source has confirmed that nothing has changed for a while.
fn wait_until_quiet(pair: &Pair) {
    retry(WAIT_TIMEOUT, || {
        let before = pair.run("--describe --json").success().stdout;
        // The quiet period is the input of this test: a fetch, and the margin for clocks.
        std::thread::sleep(Duration::from_secs(4));
        let after = pair.run("--describe --json").success().stdout;
        if before == after { Ok(()) } else { Err(after) }
    });
}

#[test]
fn quiet_view_counts_exactly_through_a_failover_and_the_way_back() {
    let (pair, mut old) = start("");
    // The group's offsets on the standby are now older than the view's state.
    run(&old, "INSERT INTO orders VALUES ('a', 2); INSERT INTO orders VALUES ('b', 4);");
    wait_for_totals(&old, &["a,3", "b,4"]);
    wait_until_quiet(&pair);
    pair.run(STOP).success();

    // The former source continues, and its local state gets rows that the way back truncates.
    run(&old, "INSERT INTO orders VALUES ('a', 100); INSERT INTO orders VALUES ('x', 100);");
    wait_for_totals(&old, &["a,103", "b,4", "x,100"]);
    old.process.stop();
    let mut new = start_server(&pair.destination);
    new.run_until_ok("INSERT INTO orders VALUES ('a', 8);");
    wait_for_totals(&new, &["a,11", "b,4"]);
    for _ in 0..8 {
        run(&new, "INSERT INTO orders VALUES ('b', 2);");
    }
    wait_for_totals(&new, &["a,11", "b,20"]);
    new.process.stop();

    let pair = pair.reversed();
    pair.create("").prints("that the source lacks");
    pair.run("--promote --mirror m --topics .*").success();
    old.start();
    old.run_until_ok("INSERT INTO orders VALUES ('a', 32);");
    wait_for_totals(&old, &["a,43", "b,20"]);
    assert!(run(&old, "SHOW VIEWS;").contains("RUNNING"));
}

/// Kills the source after the mirror has copied the view's state, but not its last input.
fn lose_source_with_uncopied_input() -> Pair {
    let (mut pair, mut old) = start("");
    pair.wait_until_copied("orders");
    pair.run("--pause --mirror m --topics orders").success();
    run(&old, "INSERT INTO orders VALUES ('a', 2);");
    wait_for_totals(&old, &["a,3"]);
    wait_until_quiet(&pair);
    old.process.kill();
    pair.source.kill(1);
    pair
}

#[test]
fn view_whose_input_is_behind_its_state_waits_until_it_is_rebuilt() {
    let pair = lose_source_with_uncopied_input();
    pair.run(STOP).success().prints("The failover lost at least");

    let new = start_server(&pair.destination);
    wait_for_output(&new, "SHOW QUERIES;", "Rebuild the view");
    let status =
        pair.destination.try_tool("status", &["--sql", &format!("http://{}", new.address)]);
    assert!(status.as_ref().is_err_and(|status| status.contains("failover")), "{status:?}");
    run(&new, &format!("INSERT INTO orders VALUES ('a', 4); CREATE OR REPLACE {TOTALS}"));
    wait_for_totals(&new, &["a,5"]);
}

#[test]
fn view_waits_for_an_input_that_is_stopped_after_its_state() {
    let pair = lose_source_with_uncopied_input();
    pair.run("--stop --mirror m --topics _confluent.*,totals").success();

    let new = start_server(&pair.destination);
    wait_for_output(&new, "SHOW QUERIES;", "has not copied all the records of orders");
    pair.run("--stop --mirror m --topics orders").success();
    wait_for_output(&new, "SHOW QUERIES;", "Rebuild the view");
}

#[test]
fn failover_that_no_server_has_handled_is_remembered_on_the_way_back() {
    let (pair, mut old) = start("");
    run(&old, "INSERT INTO orders VALUES ('a', 2);");
    wait_for_totals(&old, &["a,3"]);
    wait_until_quiet(&pair);
    old.process.stop();
    pair.run(STOP).success();
    let pair = pair.reversed();
    pair.create("");
    pair.run("--promote --mirror m --topics .*").success();

    old.start();
    wait_for_output(&old, "SHOW QUERIES;", "Rebuild the view");
    run(&old, "RESUME totals; INSERT INTO orders VALUES ('a', 4);");
    wait_for_totals(&old, &["a,7"]);
    wait_for_output(&old, "SHOW VIEWS;", "INCOMPLETE");
}

#[test]
fn view_whose_progress_topic_is_not_mirrored_waits_and_becomes_incomplete() {
    let (pair, mut old) = start("topics.exclude=__.*,.*ottla-progress.*");
    wait_until_quiet(&pair);
    old.process.stop();
    pair.run(STOP).success();

    let new = start_server(&pair.destination);
    wait_for_output(&new, "SHOW QUERIES;", "Rebuild the view");
    run(&new, "RESUME totals;");
    wait_for_output(&new, "SHOW VIEWS;", "INCOMPLETE");
}
