//! A headless SQL server, whose source takes its columns from the schema registry.

use std::fs;
use std::net::SocketAddrV4;

use serde_json::json;

use super::{Release, await_values, values};
use crate::harness::service::Service;
use crate::harness::wait::{WAIT_TIMEOUT, retry};
use crate::kept::depot::joins::record;
use crate::kept::depot::node::Depot;

const QUERIES: &str = "
    CREATE STREAM readings (sensor INT KEY) WITH (KAFKA_TOPIC='readings', VALUE_FORMAT='AVRO');
    CREATE STREAM all_readings WITH (VALUE_FORMAT='JSON') AS SELECT * FROM readings;
    CREATE TABLE sums WITH (VALUE_FORMAT='JSON') AS SELECT sensor, SUM(level) AS total FROM readings GROUP BY sensor;
    CREATE TABLE spread WITH (VALUE_FORMAT='JSON') AS
      WITH r AS (SELECT sensor, level FROM readings) SELECT sensor, COUNT(DISTINCT level) AS n FROM r GROUP BY sensor;";

const VIEW: &str = "
    CREATE MATERIALIZED VIEW highest AS SELECT sensor, MAX(level) AS level FROM readings GROUP BY sensor;";

/// Runs the queries on the first readings, deletes those, and adds one that stays unread.
pub fn begin(depot: &Depot, release: Release) {
    depot.client().create_topic("readings", 1, &[]);
    let mut registry = start_registry(depot);
    register(&registry, &[json!({"name": "level", "type": "int"})]);
    write(depot, &[9, 2]);
    let mut server = start_server(depot, &registry, release);
    await_results(depot, release, &[9, 2], 2);
    server.process.stop();
    registry.process.stop();
    depot.client().delete_records("readings", 2);
    write(depot, &[2]);
}

/// The queries continue from their state, and write each result once.
pub fn continue_queries(depot: &Depot, release: Release) {
    let registry = start_registry(depot);
    if release.has_views() {
        // The server remembers its columns, so `SELECT *` does not gain this one.
        let unit = json!({"name": "unit", "type": "string", "default": "cm"});
        register(&registry, &[json!({"name": "level", "type": "int"}), unit]);
    }
    let mut server = start_server(depot, &registry, release);
    write(depot, &[4]);
    await_results(depot, release, &[9, 2, 2, 4], 3);
    // Any duplicate results have been written by the time the server stops.
    server.process.stop();
    await_results(depot, release, &[9, 2, 2, 4], 3);
}

fn start_registry(depot: &Depot) -> Service {
    let address = SocketAddrV4::new(*depot.setup.address().ip(), 8081);
    let settings = format!("kafkastore.bootstrap.servers=PLAINTEXT://{}\n", depot.setup.address());
    let mut registry =
        Service::registry(&depot.setup.directory().join("registry"), address, &settings);
    registry.start();
    registry
}

fn register(registry: &Service, fields: &[serde_json::Value]) {
    let schema = json!({"type": "record", "name": "Reading", "fields": fields});
    let body = json!({"schema": schema.to_string()}).to_string();
    registry.request_ok("POST", "/subjects/readings-value/versions", &body);
}

fn start_server(depot: &Depot, registry: &Service, release: Release) -> Service {
    let address = SocketAddrV4::new(*depot.setup.address().ip(), 8089);
    let settings = format!(
        "{}ksql.service.id=headless_\nksql.queries.file=queries.sql\nksql.schema.registry.url=http://{}\n",
        depot.sql.settings, registry.address
    );
    let mut server = Service::sql(&depot.setup.directory().join("headless"), address, &settings);
    let view = if release.has_views() { VIEW } else { "" };
    fs::write(server.process.directory.join("queries.sql"), format!("{QUERIES}{view}"))
        .expect("the write succeeds");
    server.start();
    server
}

/// Writes Avro records of one sensor, with the schema ID 1 and a level below 64.
fn write(depot: &Depot, levels: &[u8]) {
    let value = |level: u8| format!("\0\0\0\0\x01{}", char::from(level * 2));
    depot.write(levels.iter().map(|level| record("readings", 1, 0, value(*level))).collect());
}

#[track_caller]
fn await_results(depot: &Depot, release: Release, levels: &[u8], distinct: usize) {
    let await_all = |topic: &str, expected: Vec<String>| {
        await_values(depot, topic, &expected.iter().map(String::as_str).collect::<Vec<_>>());
    };
    await_all("ALL_READINGS", levels.iter().map(|it| format!(r#"{{"LEVEL":{it}}}"#)).collect());
    let totals = (1..=levels.len()).map(|count| levels[..count].iter().sum::<u8>());
    await_all("SUMS", totals.map(|total| format!(r#"{{"TOTAL":{total}}}"#)).collect());
    await_last(depot, "SPREAD", &format!(r#""N":{distinct}"#));
    if release.has_views() {
        await_last(depot, "HIGHEST", r#""LEVEL":9"#);
    }
}

/// Waits until the last value in a topic contains `field`.
#[track_caller]
fn await_last(depot: &Depot, topic: &str, field: &str) {
    retry(WAIT_TIMEOUT, || {
        let found = values(depot, &depot.client_settings(), topic);
        let is_done = found.last().is_some_and(|last| last.contains(field));
        if is_done { Ok(()) } else { Err(format!("{topic} has {found:?}")) }
    });
}
