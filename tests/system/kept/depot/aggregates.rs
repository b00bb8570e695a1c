//! SQL aggregations as release bdd752ba left them, with offsets but without topic IDs or stored
//! progress.

use std::ops::RangeInclusive;

use super::joins::{record, results};
use super::node::Depot;
use crate::harness::wait::until_true;

const STATEMENTS: &str = "
    CREATE STREAM events (id INT KEY, kind INT) WITH (KAFKA_TOPIC='events', VALUE_FORMAT='JSON');
    SET 'auto.offset.reset'='latest';
    CREATE STREAM copied AS SELECT id, kind FROM events;
    CREATE TABLE kinds AS SELECT kind, COUNT(*) AS n FROM events GROUP BY kind;
    CREATE TABLE hours AS SELECT id, COUNT(*) AS n FROM events
      WINDOW TUMBLING (SIZE 1 HOUR, GRACE PERIOD 1 HOUR) GROUP BY id;";

const IDS: RangeInclusive<i32> = 1..=4;

/// Runs the queries on one round of events, and stops the server. The queries must never read the
/// round before their creation, and must not miss the round after the stop.
pub fn begin(depot: &mut Depot) {
    depot.client().create_topic("events", 2, &[]);
    write_round(depot);
    depot.sql.start();
    depot.sql.run(STATEMENTS).expect("valid statements");
    until_true("the queries have their positions", || {
        depot.sql.run("SHOW QUERIES EXTENDED;").is_ok_and(|queries| !queries.contains("REBALANC"))
            && ["kinds", "hours"]
                .iter()
                .all(|table| depot.sql.run(&format!("SELECT * FROM {table};")).is_ok())
    });
    write_round(depot);
    assert_results(depot, 1);
    depot.sql.process.stop();
    write_round(depot);
}

/// The queries resume where they stopped, also after a second restart.
pub fn continue_queries(depot: &mut Depot) {
    for rounds in [3, 4] {
        depot.sql.start();
        write_round(depot);
        assert_results(depot, rounds);
        // Any duplicate results have been written by the time the server stops.
        depot.sql.process.stop();
        assert_results(depot, rounds);
    }
}

/// Writes one event for each ID. All events have the same kind and window.
fn write_round(depot: &Depot) {
    depot.write(IDS.map(|id| record("events", id, 0, r#"{"kind":7}"#.to_owned())).collect());
}

#[track_caller]
fn assert_results(depot: &Depot, rounds: usize) {
    let events = rounds * IDS.count();
    let count = |count: usize| format!(r#"{{"N":{count}}}"#);
    let expected: [(&str, Vec<String>); 3] = [
        ("COPIED", vec![r#"{"KIND":7}"#.to_owned(); events]),
        ("KINDS", (1..=events).map(count).collect()),
        ("HOURS", IDS.flat_map(|_| (1..=rounds).map(count)).collect()),
    ];
    for (sink, mut values) in expected {
        values.sort();
        until_true(&format!("{events} results in {sink}"), || results(depot, sink).len() >= events);
        assert_eq!(results(depot, sink), values, "{sink}");
    }
}
