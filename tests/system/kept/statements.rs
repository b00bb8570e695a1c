//! The shop's statements, in the order they were sent.

/// One request each. Some create a query that is later dropped or replaced, which must not change
/// the IDs of subsequent queries.
pub const STATEMENTS: [&str; 14] = [
    "ALTER SYSTEM 'ksql.streams.auto.offset.reset' = 'earliest';",
    "CREATE STREAM orders (customer STRING KEY, amount BIGINT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='KAFKA');",
    "CREATE STREAM payments (customer STRING KEY, amount BIGINT) WITH (KAFKA_TOPIC='payments', VALUE_FORMAT='KAFKA');",
    "CREATE TABLE people (name STRING PRIMARY KEY) WITH (KAFKA_TOPIC='people', VALUE_FORMAT='AVRO');",
    "CREATE STREAM passing WITH (VALUE_FORMAT='JSON') AS SELECT customer, amount FROM orders;",
    "DROP STREAM passing DELETE TOPIC;",
    "CREATE STREAM doubled WITH (VALUE_FORMAT='AVRO') AS SELECT customer, amount * 2 AS twice FROM orders;",
    "CREATE OR REPLACE STREAM doubled WITH (VALUE_FORMAT='AVRO') AS SELECT customer, amount * 2 AS twice FROM orders \
     WHERE amount > 0;",
    "CREATE STREAM sales WITH (VALUE_FORMAT='JSON') AS SELECT customer, amount FROM orders;",
    "CREATE STREAM paid_sales WITH (VALUE_FORMAT='JSON') AS SELECT customer, amount FROM payments;",
    "CREATE TABLE sums WITH (VALUE_FORMAT='JSON') AS SELECT customer, COUNT(*) AS n, SUM(amount) AS total FROM sales \
     GROUP BY customer;",
    "CREATE TABLE tens WITH (VALUE_FORMAT='JSON') AS SELECT customer, COUNT(*) AS n FROM sales \
     WINDOW TUMBLING (SIZE 10 SECONDS, GRACE PERIOD 0 SECONDS) GROUP BY customer EMIT FINAL;",
    "CREATE STREAM placed WITH (VALUE_FORMAT='JSON') AS SELECT o.customer, o.amount, p.town FROM sales o \
     JOIN people p ON o.customer = p.name;",
    "CREATE STREAM settled WITH (VALUE_FORMAT='JSON') AS SELECT o.customer, o.amount, p.amount AS paid FROM sales o \
     JOIN paid_sales p WITHIN 10 SECONDS GRACE PERIOD 0 SECONDS ON o.customer = p.customer;",
];
