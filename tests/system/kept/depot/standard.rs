//! Standard SQL queries that were stopped with state in every kind of operator.

use std::ops::Range;

use ottla_client::ProducerRecord;

use super::joins::record;
use super::node::Depot;
use crate::harness::wait::{WAIT_TIMEOUT, retry};

const SOURCES: &str = "
    SET 'ottla.sql.watermark.delay.ms'='0';
    SET 'ottla.sql.watermark.idle.ms'='-1';
    CREATE STREAM s (id INT KEY, v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON');
    CREATE TABLE t (id INT PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');";

/// Rows with a negative value only advance the watermark.
const WITH: &str = "WITH e AS (SELECT id, v, ROWTIME AS at FROM s WHERE v >= 0),
    w AS (SELECT id, window_start, window_end, SUM(v) AS n
      FROM TABLE(HOP(TABLE e, DESCRIPTOR(at), INTERVAL '5' SECOND, INTERVAL '10' SECOND))
      GROUP BY id, window_start, window_end)";

/// Each part has two numeric columns. They form one query, so that the archive has few topics.
const PARTS: [&str; 12] = [
    "SELECT id, COUNT(DISTINCT v) FROM e GROUP BY id",
    "SELECT a.id, MIN(b.id) FROM t a LEFT JOIN t b ON a.v = b.v AND a.id <> b.id GROUP BY a.id",
    "SELECT id, rn FROM (SELECT id, ROW_NUMBER() OVER (ORDER BY v, id) AS rn FROM t) WHERE rn < 3",
    "SELECT e.v, t.id FROM e JOIN t ON e.id = t.id",
    "SELECT id, v FROM e WHERE v IN (SELECT id FROM t)",
    "SELECT COUNT(*), MAX(n) FROM w GROUP BY window_start, window_end",
    "SELECT id, n FROM (SELECT *, ROW_NUMBER()
       OVER (PARTITION BY window_start, window_end ORDER BY n, id) AS rn FROM w) WHERE rn < 3",
    "SELECT id, SUM(v) FROM TABLE(SESSION(TABLE e PARTITION BY id, DESCRIPTOR(at), INTERVAL '4' SECOND))
       GROUP BY id, window_start, window_end",
    "SELECT v, COUNT(*) FROM TABLE(SESSION(TABLE e PARTITION BY id, DESCRIPTOR(at), INTERVAL '4' SECOND))
       GROUP BY v, window_start, window_end",
    "SELECT a.id, b.id FROM e a LEFT JOIN e b
       ON a.v = b.v AND b.at > a.at AND b.at < a.at + INTERVAL '7' SECOND",
    "SELECT id, v FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY v ORDER BY at) AS rn FROM e) WHERE rn = 1",
    "SELECT LAG(v) OVER (PARTITION BY id ORDER BY at), SUM(v)
       OVER (PARTITION BY id ORDER BY at RANGE BETWEEN INTERVAL '9' SECOND PRECEDING AND CURRENT ROW) FROM e",
];

/// Starts the query, and stops its server while windows are open.
pub fn begin(depot: &mut Depot) {
    for topic in ["s", "t"] {
        depot.client().create_topic(topic, 2, &[]);
    }
    write_table(depot, 2);
    write_events(depot, 1..14);
    depot.sql.start();
    depot.sql.run(&format!("{SOURCES} CREATE TABLE r AS {};", query())).expect("valid statements");
    // Only the sessions have no result yet.
    retry(WAIT_TIMEOUT, || {
        let parts = depot.sql.run("SELECT 100 + COUNT(DISTINCT part) AS n FROM r;")?;
        if parts.contains("110") { Ok(()) } else { Err(parts) }
    });
    depot.sql.process.stop();
}

/// The query continues from its state, and ends with the result of a one-time query.
pub fn continue_query(depot: &mut Depot) {
    write_table(depot, 3);
    write_events(depot, 14..24);
    depot.write(vec![event(98, -1), event(99, -1)]);
    depot.sql.start();
    let expected = depot.sql.run(&format!("{} ORDER BY 1, 2, 3;", query())).expect("a result");
    assert!(expected.lines().count() > 3 * PARTS.len(), "{expected}");
    retry(WAIT_TIMEOUT, || {
        let rows = depot.sql.run("SELECT * FROM r ORDER BY 1, 2, 3;")?;
        if rows == expected { Ok(()) } else { Err(format!("{rows}\nexpected:\n{expected}")) }
    });
}

fn query() -> String {
    let mut parts = vec!["SELECT -1 AS part, id AS x, v AS y FROM t WHERE id < 0".to_owned()];
    for (number, part) in PARTS.iter().enumerate() {
        parts.push(part.replacen("SELECT", &format!("SELECT {number},"), 1));
    }
    let parts = parts.join(" UNION ALL ");
    format!("{WITH} SELECT part, x, y, COUNT(*) AS copies FROM ({parts}) GROUP BY part, x, y")
}

fn write_table(depot: &Depot, values: i32) {
    depot.write(
        (0..4).map(|id| record("t", id, 0, format!(r#"{{"v":{}}}"#, id % values))).collect(),
    );
}

fn write_events(depot: &Depot, seconds: Range<i32>) {
    depot.write(seconds.map(|second| event(second, second % 5)).collect());
}

fn event(second: i32, value: i32) -> ProducerRecord {
    let event = record("s", second % 3, i64::from(second) * 1000, format!(r#"{{"v":{value}}}"#));
    ProducerRecord { partition: Some(second % 2), ..event }
}
