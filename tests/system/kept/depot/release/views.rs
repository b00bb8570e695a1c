//! Plain and materialized views of every kind.
//!
//! The input that the views have read is deleted, so only their stored state gives the results.

use super::values;
use crate::harness::wait::{WAIT_TIMEOUT, retry};
use crate::kept::depot::joins::record;
use crate::kept::depot::node::Depot;

/// The time of the first records. A time in the future would not advance a declared watermark.
const START_MS: i64 = 1_767_225_600_000;

const STATEMENTS: &str = "
    CREATE TABLE customers (id INT PRIMARY KEY, name STRING)
      WITH (KAFKA_TOPIC='customers', VALUE_FORMAT='JSON');
    CREATE STREAM orders (customer INT KEY, total INT, t TIMESTAMP, WATERMARK FOR t AS t - INTERVAL '1' SECOND)
      WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');
    CREATE MATERIALIZED VIEW dropped AS SELECT total FROM orders;
    DROP MATERIALIZED VIEW dropped;
    CREATE VIEW large AS SELECT customer, total FROM orders WHERE total > 1;
    CREATE MATERIALIZED VIEW spending AS
      SELECT c.name, SUM(o.total) AS spent FROM large o JOIN customers c ON o.customer = c.id GROUP BY c.name;
    CREATE MATERIALIZED VIEW best AS SELECT name, spent FROM spending ORDER BY spent DESC LIMIT 1;
    CREATE MATERIALIZED VIEW replaced AS SELECT customer, COUNT(*) AS n FROM orders GROUP BY customer;
    CREATE OR REPLACE MATERIALIZED VIEW replaced AS
      SELECT customer, COUNT(DISTINCT total) AS n FROM orders WHERE customer = 1 GROUP BY customer;
    CREATE MATERIALIZED VIEW closed AS
      SELECT COUNT(*) AS n, SUM(total) AS total
      FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(t), INTERVAL '10' SECOND))
      GROUP BY window_start, window_end EMIT FINAL;
    CREATE MATERIALIZED VIEW invoices AS
      SELECT c.name, o.total FROM orders o JOIN customers FOR SYSTEM_TIME AS OF o.ROWTIME AS c
      ON o.customer = c.id WHERE o.total > 5;
    CREATE MATERIALIZED VIEW paused AS SELECT SUM(n) AS total FROM undeclared;";

/// Runs the views on the first input, and stops the server before the second.
pub fn begin(depot: &mut Depot) {
    for topic in ["customers", "orders", "undeclared"] {
        depot.client().create_topic(topic, 1, &[]);
    }
    write_customer(depot, 1, "Ann", 0);
    write_customer(depot, 2, "Bob", 0);
    write_orders(depot, &[(1, 3, 1), (2, 7, 2), (1, 1, 3), (1, 3, 12)]);
    depot.write(vec![record("undeclared", 1, 0, r#"{"n":10}"#.to_owned())]);
    depot.sql.start();
    depot.sql.run(STATEMENTS).expect("valid statements");
    await_rows(depot, "spending", "Ann,6 Bob,7");
    await_rows(depot, "best", "Bob,7");
    await_rows(depot, "replaced", "1,2");
    await_rows(depot, "closed", "3,11");
    await_rows(depot, "invoices", "Bob,7");
    await_rows(depot, "paused", "10");
    depot.sql.run("PAUSE paused;").expect("the view exists");
    depot.sql.process.stop();
    depot.client().delete_records("orders", 4);
    depot.client().delete_records("undeclared", 1);
    write_orders(depot, &[(1, 6, 14)]);
    depot.write(vec![record("undeclared", 1, 0, r#"{"n":5}"#.to_owned())]);
}

/// The views of a running server continue from their state.
pub fn continue_views(depot: &Depot) {
    write_customer(depot, 2, "Bea", 20);
    write_orders(depot, &[(1, 3, 15), (2, 2, 25)]);
    await_rows(depot, "spending", "Ann,15 Bea,9");
    await_rows(depot, "best", "Ann,15");
    await_rows(depot, "replaced", "1,3");
    await_rows(depot, "closed", "3,11 3,12");
    await_rows(depot, "invoices", "Ann,6 Bob,7");
    await_rows(depot, "large", "1,3 1,6 2,2");
    await_rows(depot, "paused", "10");
    depot.sql.run("RESUME paused;").expect("the view exists");
    await_rows(depot, "paused", "15");
    let listing = depot.sql.run("SHOW VIEWS;").expect("a listing");
    for word in ["DROPPED", "INCOMPLETE", "FAILED", "ERROR"] {
        assert!(!listing.lines().skip(1).any(|line| line.contains(word)), "{listing}");
    }

    // The rebuilt view overwrites the same keys, and its topic keeps the spelling of its fields.
    let replacement = "CREATE OR REPLACE MATERIALIZED VIEW best AS
        SELECT name, spent + 1 AS spent FROM spending ORDER BY 2 DESC LIMIT 1;";
    depot.sql.run(replacement).expect("the view's source has all of its rows");
    await_rows(depot, "best", "Ann,16");
    let records = values(depot, &depot.client_settings(), "BEST");
    assert!(records.iter().any(|value| value == r#"{"NAME":"Ann","SPENT":16}"#), "{records:?}");
}

fn write_customer(depot: &Depot, id: i32, name: &str, second: i64) {
    let customer = record("customers", id, 0, format!(r#"{{"name":"{name}"}}"#));
    depot.write(vec![customer.with_timestamp(START_MS + second * 1000)]);
}

/// Writes orders, each with its customer, total and second.
fn write_orders(depot: &Depot, orders: &[(i32, i32, i64)]) {
    let orders = orders.iter().map(|&(customer, total, second)| {
        let time = START_MS + second * 1000;
        let value = format!(r#"{{"total":{total},"t":{time}}}"#);
        record("orders", customer, 0, value).with_timestamp(time)
    });
    depot.write(orders.collect());
}

/// Waits until a view has exactly these rows, which are sorted and separated by spaces.
#[track_caller]
fn await_rows(depot: &Depot, view: &str, expected: &str) {
    retry(WAIT_TIMEOUT, || {
        let output = depot.sql.run(&format!("SELECT * FROM {view};"))?;
        let mut rows: Vec<&str> = output.lines().skip(1).collect();
        rows.sort_unstable();
        if rows.join(" ") == expected { Ok(()) } else { Err(format!("{view} has {rows:?}")) }
    });
}
