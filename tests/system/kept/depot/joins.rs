//! SQL joins over topics with four partitions.
//!
//! Every result after the upgrade needs a row stored before it, so a query that lost its state has
//! missing results. A query that was rebuilt has duplicate results.

use std::ops::RangeInclusive;

use ottla_client::ProducerRecord;

use super::node::Depot;
use crate::harness::wait::until_true;
use crate::restore::fixture::{SNAPSHOTS, tool, values};

const PARTITIONS: i32 = 4;

/// The first day of 2100. Retention never removes changelog records for windows with this
/// timestamp.
const TIME_MS: i64 = 4_102_444_800_000;

/// Kind, name and columns. Each source has a topic of the same name.
const SOURCES: [(&str, &str, &str); 5] = [
    ("TABLE", "customers", "id INT PRIMARY KEY, name STRING"),
    ("TABLE", "tiers", "id INT PRIMARY KEY, tier INT"),
    ("TABLE", "accounts", "id INT PRIMARY KEY, customer INT"),
    ("STREAM", "orders", "id INT KEY, customer INT"),
    ("STREAM", "payments", "id INT KEY, customer INT"),
];

/// The sink and statement for each query that the release computes correctly.
const CORRECT: [(&str, &str); 4] = [
    (
        "NAMED",
        "CREATE STREAM named AS SELECT o.customer, o.id AS n, c.name FROM orders o \
         JOIN customers c ON o.customer = c.id;",
    ),
    (
        "RANKED",
        "CREATE TABLE ranked AS SELECT c.id, c.name, t.tier FROM customers c JOIN tiers t ON c.id = t.id;",
    ),
    (
        "SETTLED",
        "CREATE STREAM settled AS SELECT o.id, o.customer AS buyer, p.customer AS payer FROM orders o \
         JOIN payments p WITHIN 1 HOUR GRACE PERIOD 1 HOUR ON o.id = p.id;",
    ),
    (
        "PAIRED",
        "CREATE STREAM paired AS SELECT o.customer, o.id AS n, p.id AS payment FROM orders o \
         JOIN payments p WITHIN 1 HOUR GRACE PERIOD 1 HOUR ON o.customer = p.customer;",
    ),
];

/// The sink and statement for each query whose internal topics the release partitions incorrectly.
const MISPARTITIONED: [(&str, &str); 2] = [
    (
        "OWNERS",
        "CREATE TABLE owners AS SELECT a.id, c.name FROM accounts a JOIN customers c ON a.customer = c.id;",
    ),
    (
        "RECEIPTS",
        "CREATE STREAM receipts AS SELECT o.customer, p.id, c.name FROM orders o \
         JOIN payments p WITHIN 1 HOUR GRACE PERIOD 1 HOUR ON o.customer = p.customer \
         JOIN customers c ON o.customer = c.id;",
    ),
];

/// The input written so far. Customers are numbered 1 to 12, and their first orders 101 to 112.
struct Input {
    tiers: RangeInclusive<i32>,
    orders: RangeInclusive<i32>,
    payments: RangeInclusive<i32>,
}

const BEFORE: Input = Input { tiers: 1..=6, orders: 101..=112, payments: 101..=106 };
const AFTER: Input = Input { tiers: 7..=12, orders: 113..=124, payments: 107..=112 };
const ALL: Input = Input { tiers: 1..=12, orders: 101..=124, payments: 101..=112 };

/// Runs the queries on the first input, stops the server, and returns the inventory.
pub fn begin(depot: &mut Depot) -> String {
    depot.sql.start();
    let run = |statement: &str| {
        depot.sql.run(statement).unwrap_or_else(|error| panic!("{statement}: {error}"));
    };
    for (kind, name, columns) in SOURCES {
        depot.client().create_topic(name, PARTITIONS, &[SNAPSHOTS]);
        run(&format!(
            "CREATE {kind} {name} ({columns}) WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='JSON');"
        ));
    }
    let customer = |id| record("customers", id, -1, format!(r#"{{"name":"c{id}"}}"#));
    depot.write((1..=12).map(customer).collect());
    depot.write((101..=112).map(|id| customer_record("accounts", id)).collect());
    BEFORE.write(depot);
    for (sink, statement) in CORRECT.into_iter().chain(MISPARTITIONED) {
        run(statement);
        let snapshots = format!("{}={}", SNAPSHOTS.0, SNAPSHOTS.1);
        tool(&depot.setup, &format!("configs --alter --topic {sink} --add-config {snapshots}"));
    }
    BEFORE.wait_for_results(depot);
    for (sink, _) in MISPARTITIONED {
        until_true(&format!("a result in {sink}"), || !results(depot, sink).is_empty());
    }
    let inventory = inventory(depot);
    depot.sql.process.stop();
    inventory
}

/// The correct queries resume with the same IDs, topics and state. The others still load, but are
/// flagged.
pub fn continue_queries(depot: &mut Depot, expected_inventory: &str) {
    depot.sql.start();
    AFTER.write(depot);
    ALL.wait_for_results(depot);
    assert_eq!(inventory(depot), expected_inventory);
    let queries = depot.sql.run("SHOW QUERIES;").expect("the server responds");
    for (sink, _) in CORRECT {
        let line = line_of(&queries, sink);
        assert!(line.contains("RUNNING") && !line.contains("ERROR"), "{line}");
    }
    for (sink, _) in MISPARTITIONED {
        until_true(&format!("the query of {sink} is flagged"), || {
            let queries = depot.sql.run("SHOW QUERIES;").expect("the server responds");
            line_of(&queries, sink).contains("misses matches")
        });
        depot.sql.run(&format!("DESCRIBE {sink};")).expect("the sink is known");
    }
    // Any duplicate results have been written by the time the server stops.
    depot.sql.process.stop();
    for (sink, expected) in ALL.results() {
        assert_eq!(results(depot, sink), expected, "{sink}");
    }
}

/// Each correct query's ID and internal topics.
fn inventory(depot: &Depot) -> String {
    let queries = depot.sql.run("SHOW QUERIES;").expect("the server responds");
    let topics = tool(&depot.setup, "topics --list");
    let mut lines = Vec::new();
    for (sink, _) in CORRECT {
        let id = line_of(&queries, sink).split(',').next().expect("an id");
        lines.push(format!("query {id}\n"));
        let internal = topics.lines().filter(|topic| {
            topic.contains(id) && !topic.ends_with(crate::kept::inventory::PROGRESS_SUFFIX)
        });
        lines.extend(internal.map(|topic| format!("topic {topic}\n")));
    }
    lines.concat()
}

/// The `SHOW QUERIES` row for the query that writes to a sink.
#[track_caller]
fn line_of<'a>(queries: &'a str, sink: &str) -> &'a str {
    let prefixes = [format!("CSAS_{sink}_"), format!("CTAS_{sink}_")];
    let line = queries.lines().find(|line| prefixes.iter().any(|prefix| line.starts_with(prefix)));
    line.unwrap_or_else(|| panic!("no query writes to {sink}:\n{queries}"))
}

/// The values in a sink, sorted.
pub fn results(depot: &Depot, sink: &str) -> Vec<String> {
    let mut found = values(&depot.runtime, depot.node.address, sink);
    found.sort();
    found
}

impl Input {
    fn write(self, depot: &Depot) {
        let tiers = self.tiers.map(|id| record("tiers", id, 0, format!(r#"{{"tier":{id}}}"#)));
        let orders = self.orders.map(|id| customer_record("orders", id));
        let payments = self.payments.map(|id| customer_record("payments", id));
        depot.write(tiers.chain(orders).chain(payments).collect());
    }

    /// The sorted values that each correct query computes from this input.
    fn results(&self) -> [(&'static str, Vec<String>); 4] {
        let named =
            self.orders.clone().map(|id| format!(r#"{{"N":{id},"NAME":"c{}"}}"#, customer_of(id)));
        let ranked = self.tiers.clone().map(|id| format!(r#"{{"NAME":"c{id}","TIER":{id}}}"#));
        let settled = self
            .payments
            .clone()
            .map(|id| format!(r#"{{"BUYER":{0},"PAYER":{0}}}"#, customer_of(id)));
        let paired = self.payments.clone().flat_map(|payment| {
            let orders =
                self.orders.clone().filter(move |id| customer_of(*id) == customer_of(payment));
            orders.map(move |id| format!(r#"{{"N":{id},"PAYMENT":{payment}}}"#))
        });
        let mut results: [(_, Vec<String>); 4] = [
            ("NAMED", named.collect()),
            ("RANKED", ranked.collect()),
            ("SETTLED", settled.collect()),
            ("PAIRED", paired.collect()),
        ];
        results.iter_mut().for_each(|(_, values)| values.sort());
        results
    }

    #[track_caller]
    fn wait_for_results(&self, depot: &Depot) {
        for (sink, expected) in self.results() {
            let what = format!("{} results in {sink}", expected.len());
            until_true(&what, || results(depot, sink).len() >= expected.len());
            assert_eq!(results(depot, sink), expected, "{sink}");
        }
    }
}

fn customer_of(id: i32) -> i32 {
    (id - 101) % 12 + 1
}

fn customer_record(topic: &str, id: i32) -> ProducerRecord {
    record(topic, id, id.into(), format!(r#"{{"customer":{}}}"#, customer_of(id)))
}

pub fn record(topic: &str, id: i32, after_ms: i64, value: String) -> ProducerRecord {
    let record = ProducerRecord::new(topic, value).with_key(id.to_be_bytes().to_vec());
    record.with_timestamp(TIME_MS + after_ms)
}
