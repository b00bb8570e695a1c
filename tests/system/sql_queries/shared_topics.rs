//! Joins between sources that read the same topic.

use serde_json::json;

use super::server::{START_MS, SqlNode, record};

const TOPIC: &str = "KAFKA_TOPIC='events', VALUE_FORMAT='JSON', PARTITIONS=2";
const WITHIN: &str = "WITHIN 1 MINUTE GRACE PERIOD 1 MINUTE";

#[tokio::test]
async fn each_source_has_its_own_columns() {
    let sql = SqlNode::start().await;
    let statements = format!(
        "CREATE STREAM orders (order_id INT, item STRING) WITH ({TOPIC}); \
         CREATE STREAM payments (k STRING KEY, amount DOUBLE, paid_order INT) WITH ({TOPIC});"
    );
    sql.execute(&statements).await.expect("creation succeeds");
    let order = json!({ "order_id": 7, "item": "pen" });
    let payment = json!({ "paid_order": 7, "amount": 2.5 });
    let records = vec![
        record("events", 0, START_MS, "a".to_owned(), order.to_string()),
        record("events", 1, START_MS + 1, "b".to_owned(), payment.to_string()),
    ];
    sql.produce(records).await.expect("the write succeeds");

    let query = format!(
        "SELECT order_id, item, k, amount FROM orders JOIN payments {WITHIN} ON order_id = paid_order"
    );
    let id = sql
        .start_query(&format!("CREATE STREAM paid AS {query};"))
        .await
        .expect("startup succeeds");
    sql.wait_until_idle(&id, &["events".to_owned()]).await.expect("the query should become idle");
    let expected = Ok(vec![vec![json!(7), json!("pen"), json!("b"), json!(2.5)]]);
    assert_eq!(sql.rows("SELECT * FROM paid;").await, expected);
    assert_eq!(sql.rows(&format!("{query} EMIT CHANGES LIMIT 1;")).await, expected);
}

#[tokio::test]
async fn different_keys_or_timestamps_need_postgresqls_language() {
    let sql = SqlNode::start().await;
    let statements = format!(
        "CREATE STREAM plain (k STRING KEY, v BIGINT) WITH ({TOPIC}); \
         CREATE STREAM numbered (k INT KEY, v BIGINT) WITH ({TOPIC}); \
         CREATE STREAM timed (k STRING KEY, v BIGINT) WITH ({TOPIC}, TIMESTAMP='v');"
    );
    sql.execute(&statements).await.expect("creation succeeds");
    for (other, difference) in [("numbered", "keys"), ("timed", "TIMESTAMP columns")] {
        let query = format!(
            "CREATE STREAM pairs AS SELECT * FROM plain p JOIN {other} o {WITHIN} ON p.v = o.v;"
        );
        let error = sql.execute(&query).await.expect_err(&query);
        assert!(error.contains(&format!("with different {difference}")), "{error}");
    }

    // The first record is within a minute of itself only if both sides use the same timestamp.
    let records = [("aaaa", START_MS - 90_000), ("bbbb", START_MS)]
        .map(|(key, v)| record("events", 0, START_MS, key, json!({ "v": v }).to_string()));
    sql.produce(records.into()).await.expect("the write succeeds");
    for (other, key) in [("numbered", json!(0x6161_6161)), ("timed", json!("bbbb"))] {
        let query = format!(
            "SELECT o.k FROM plain p JOIN {other} o {WITHIN} ON p.v = o.v ORDER BY 1 LIMIT 1;"
        );
        assert_eq!(sql.rows(&query).await, Ok(vec![vec![key]]), "{query}");
    }
}
