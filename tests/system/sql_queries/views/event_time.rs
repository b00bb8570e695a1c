//! Input on which ksqlDB statements lose or repeat rows. A view must be exact.

use ottla_client::ProducerRecord;

use super::platform::{Platform, now_ms};

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;

/// Declares a stream whose time column is `t`.
fn stream(name: &str, columns: &str, partitions: i32) -> String {
    format!(
        "CREATE STREAM {name} ({columns}, t BIGINT, WATERMARK FOR t AS t - INTERVAL '1' SECOND) \
         WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='DELIMITED', PARTITIONS={partitions});"
    )
}

fn sums(input: &str, size: &str) -> String {
    format!(
        "SELECT window_start, SUM(n) AS n FROM TABLE(TUMBLE(TABLE {input}, DESCRIPTOR(t), \
         INTERVAL {size})) GROUP BY window_start, window_end"
    )
}

#[test]
fn a_window_over_another_view_counts_a_whole_backfill() {
    let platform = Platform::start(1, 1);
    platform.run(&stream("orders", "customer STRING, n INT", 6));
    let start = now_ms() / HOUR_MS * HOUR_MS - 52 * HOUR_MS;
    for partition in 0..6 {
        let numbers = (i64::from(partition)..17_280).step_by(6);
        let lines = numbers.map(|number| format!("c{},1,{}", number % 49, start + number * 10_000));
        platform.produce_lines("orders", partition, lines);
    }
    platform.run(&format!(
        "CREATE MATERIALIZED VIEW by_customer AS
           SELECT customer, t, SUM(n) AS n FROM orders GROUP BY customer, t;
         CREATE MATERIALIZED VIEW chained AS {};",
        sums("by_customer", "'1' MINUTE")
    ));
    // The first query waits for both views.
    assert_eq!(platform.rows("SELECT COUNT(*), SUM(n) FROM chained;"), ["2880,17280"]);
}

#[test]
fn three_crashes_count_no_row_twice() {
    let mut platform = Platform::start(1, 1);
    let query = sums("s", "'1' HOUR");
    platform.run(&format!(
        "{} CREATE MATERIALIZED VIEW open AS {query};
         CREATE MATERIALIZED VIEW closed AS {query} EMIT FINAL;",
        stream("s", "n INT", 1)
    ));
    let time = now_ms() - 3 * HOUR_MS;
    let mut sent = 0;
    for _ in 0..3 {
        let before = platform.rows("SELECT n FROM open;");
        let mut produce = || {
            platform.produce_lines("s", 0, (0..50).map(|_| format!("1,{time}")));
            sent += 50;
        };
        produce();
        while platform.rows("SELECT n FROM open;") == before {
            produce();
        }
        produce();
        platform.kill_and_restart(0);
    }
    platform.run(&format!("INSERT INTO s VALUES (0, {});", now_ms()));
    platform.wait_for_rows("SELECT n FROM closed;", &[&sent.to_string()]);
    platform.wait_for_rows("SELECT SUM(n) FROM open;", &[&sent.to_string()]);
}

#[test]
fn a_row_from_the_future_makes_no_other_row_late() {
    let platform = Platform::start(1, 1);
    let query = sums("s", "'2' SECONDS");
    platform.run(&format!(
        "{} CREATE MATERIALIZED VIEW open AS {query};
         CREATE MATERIALIZED VIEW closed AS {query} EMIT FINAL;",
        stream("s", "n INT", 1)
    ));
    let start = now_ms() - 10 * MINUTE_MS;
    platform.produce_lines("s", 0, [format!("100,{}", now_ms() + 30 * MINUTE_MS)].into_iter());
    platform.wait_for_rows("SELECT SUM(n) FROM open;", &["100"]);
    platform.produce_lines("s", 0, (0..20).map(|second| format!("1,{}", start + 1000 * second)));
    platform.run(&format!("INSERT INTO s VALUES (0, {});", start + MINUTE_MS));
    platform.wait_for_rows("SELECT SUM(n) FROM open;", &["120"]);
    platform.wait_for_rows("SELECT SUM(n) FROM closed;", &["20"]);
    assert_eq!(platform.view("CLOSED")["lateRows"], 0);
}

#[test]
fn orders_join_a_view_that_has_only_the_latest_customers() {
    let platform = Platform::start(1, 2);
    platform.run(
        "CREATE STREAM changes (id STRING KEY, name STRING)
           WITH (KAFKA_TOPIC='changes', VALUE_FORMAT='DELIMITED', PARTITIONS=2);
         CREATE STREAM orders (customer STRING, total INT)
           WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='DELIMITED', PARTITIONS=3);",
    );
    let start = now_ms() - HOUR_MS;
    let names = |count: i32, name: &'static str, time: i64| {
        (0..count).map(move |id| ProducerRecord {
            timestamp: Some(time),
            ..ProducerRecord::new("changes", name).with_key(format!("c{id}"))
        })
    };
    platform.produce(names(100, "old", start));
    platform.produce_lines("orders", 1, (0..100).map(|id| format!("c{id},5")));
    platform.produce(names(80, "new", now_ms()));
    platform.run(
        "CREATE MATERIALIZED VIEW customers AS SELECT id, name FROM
           (SELECT *, ROW_NUMBER() OVER (PARTITION BY id ORDER BY ROWTIME DESC) AS rn FROM changes)
           WHERE rn = 1;
         CREATE MATERIALIZED VIEW joined AS
           SELECT customer, total, name FROM orders o JOIN customers c ON o.customer = c.id;",
    );
    let counts = "SELECT name, COUNT(*) FROM joined GROUP BY name;";
    assert_eq!(platform.rows(counts), ["new,80", "old,20"]);
    platform.produce(names(100, "newest", now_ms() + 1));
    platform.wait_for_rows(counts, &["newest,100"]);
}

#[test]
fn a_stalled_producer_makes_no_paid_order_unpaid() {
    let platform = Platform::start(1, 1);
    let unpaid = "SELECT id FROM orders o WHERE NOT EXISTS
        (SELECT * FROM receipts r WHERE r.id = o.id AND r.t BETWEEN o.t AND o.t + 900000)";
    platform.run(&format!(
        "{} {} CREATE MATERIALIZED VIEW open AS {unpaid};
         CREATE MATERIALIZED VIEW closed AS {unpaid} EMIT FINAL;
         SET 'ottla.sql.watermark.idle.ms'='10000';
         CREATE MATERIALIZED VIEW impatient AS {unpaid} EMIT FINAL;",
        stream("orders", "id INT", 1),
        stream("receipts", "id INT", 1)
    ));
    let start = now_ms() - 4 * HOUR_MS;
    let line = |delay_ms: i64| move |id: i64| format!("{id},{}", start + id * MINUTE_MS + delay_ms);
    platform.produce_lines("receipts", 0, (1..2).map(line(5000)));
    platform.produce_lines("orders", 0, (0..62).map(line(0)));
    // The silence is long enough to mislead a view that was told to rely on it.
    platform.wait_for_rows("SELECT COUNT(*) > 1 FROM impatient;", &["true"]);
    assert_eq!(platform.rows("SELECT COUNT(*) FROM closed;"), ["0"]);
    let holder = platform.view("CLOSED")["heldBackBy"].to_string();
    assert!(holder.contains("receipts"), "{holder}");

    platform.produce_lines("receipts", 0, (2..62).chain([200]).map(line(5000)));
    platform.produce_lines("orders", 0, [200].into_iter().map(line(0)));
    platform.wait_for_rows("SELECT * FROM open;", &["0"]);
    platform.wait_for_rows("SELECT * FROM closed;", &["0"]);
}
