//! The watermark, late rows and state size that a query shows while its tasks move.

use std::net::SocketAddrV4;

use harness::node::Setup;
use harness::service::{Service, request};
use harness::wait::{WAIT_TIMEOUT, retry, until_true};

use super::server::{SQL_PORT, START_MS};

const CONSOLE_PORT: u16 = 8090;
const SOURCE: &str = "CREATE STREAM s (k STRING KEY, t BIGINT, WATERMARK FOR t AS t - INTERVAL '1' SECOND) \
                      WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=2);";
const COUNTS: &str = "CREATE MATERIALIZED VIEW counts AS SELECT k, window_end, COUNT(*) AS n \
                      FROM TABLE(TUMBLE(TABLE s, DESCRIPTOR(t), INTERVAL '10' SECONDS)) \
                      GROUP BY k, window_start, window_end EMIT FINAL;";
/// A key for each partition of the source.
const KEYS: [&str; 2] = ["a", "d"];
const ALL_TASKS: &str = "Tasks included: 2 of 2\n";

fn insert(server: &Service, partition: usize, seconds: i64) {
    let time = START_MS + seconds * 1000;
    let statement = format!("INSERT INTO s VALUES ('{}', {time});", KEYS[partition]);
    server.run(&statement).expect("the row is inserted");
}

/// Returns the first description that includes all tasks and has all of these parts.
#[track_caller]
fn describe_until(server: &Service, parts: &[&str]) -> String {
    retry(WAIT_TIMEOUT, || {
        let text = server.run("DESCRIBE counts EXTENDED;")?;
        let is_complete = text.contains(ALL_TASKS) && parts.iter().all(|part| text.contains(part));
        if is_complete { Ok(text) } else { Err(text) }
    })
}

/// Returns a metric's value for each of the server's tasks.
fn samples(server: &Service, name: &str) -> Vec<i64> {
    let page = server.request_ok("GET", "/metrics", "");
    let lines = page.lines().filter(|line| line.starts_with(name));
    lines.filter_map(|line| line.rsplit_once(' ')?.1.parse().ok()).collect()
}

#[test]
fn the_watermark_and_late_rows_cover_all_servers_and_survive_moves_and_restarts() {
    let setup = Setup::new();
    let host = *setup.address().ip();
    let console = SocketAddrV4::new(host, CONSOLE_PORT);
    let setup = setup
        .set("group.initial.rebalance.delay.ms", 0)
        .set("log.retention.ms", -1)
        .set("ottla.sql.listener", "")
        .set("ottla.console.listener", console)
        .set("ottla.console.sql.url", format!("http://{host}:{SQL_PORT}"));
    let node = setup.start();
    let settings = format!(
        "bootstrap.servers={}
         ksql.streams.state.dir=state
         ksql.streams.commit.interval.ms=100
         ksql.streams.heartbeat.interval.ms=200
         ksql.server.command.response.timeout.ms=60000",
        node.address
    );
    let [mut first, mut second] = [SQL_PORT, SQL_PORT + 1].map(|port| {
        let directory = setup.directory().join(format!("sql-{port}"));
        Service::sql(&directory, SocketAddrV4::new(host, port), &settings)
    });
    first.start();
    first.run(&format!("{SOURCE} {COUNTS}")).expect("the query starts");
    insert(&first, 0, 61);
    describe_until(
        &first,
        &["Watermark: none yet", "topic s, partition 1, which has had no record"],
    );

    let watermark = "Watermark: 2020-09-13T13:00:30.000 UTC";
    let holder = "Held back by: topic s, partition 1, which is furthest behind";
    let late_rows = "Late rows: 2\n";
    insert(&first, 1, 31);
    describe_until(&first, &[watermark, holder, "Late rows: 0\n"]);
    insert(&first, 0, 5);
    insert(&first, 1, 5);
    describe_until(&first, &[late_rows]);

    second.start();
    for server in [&second, &first] {
        until_true("the server has one task", || {
            samples(server, "ottla_sql_watermark_ms") == [START_MS + 30_000]
        });
        describe_until(server, &[watermark, holder, late_rows]);
    }
    retry(WAIT_TIMEOUT, || {
        let (_, page) =
            request(console, "GET", "/queries?id=VIEW_COUNTS_1", "").unwrap_or_default();
        if page.contains("13:00:30.000") && page.contains("2 of 2") { Ok(()) } else { Err(page) }
    });

    second.process.stop();
    first.process.kill();
    first.start();
    let text = describe_until(&first, &[]);
    assert!(text.contains(watermark) && text.contains(late_rows), "{text}");
    insert(&first, 1, 91);
    describe_until(&first, &["13:01:00.000", "partition 0, which is furthest behind", late_rows]);
    assert_eq!(samples(&first, "ottla_sql_late_rows_total").iter().sum::<i64>(), 2);
    assert!(samples(&first, "ottla_sql_state_bytes").iter().sum::<i64>() > 0);
}
