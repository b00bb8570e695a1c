//! The queries of a server share one memory budget.

use std::sync::Arc;

use serde_json::json;
use tokio::task::JoinSet;

use super::push::{RECORDS, backlog, create};
use super::server::SqlNode;
use crate::harness::node::Setup;

#[tokio::test]
async fn query_fails_before_it_exhausts_the_memory_of_its_process() {
    let setup = Setup::new().shell("ulimit -d 800000");
    let sql = SqlNode::start_on(setup, "ksql.streams.auto.offset.reset=earliest").await;
    create(&sql, "STREAM", "s", 3).await;
    sql.produce(backlog("s", 3)).await.expect("the write succeeds");
    let wide = |bytes: usize| format!("CONCAT(k, '{}')", "x".repeat(bytes));
    let large = wide(200_000);
    for query in [
        format!("SELECT {large} FROM s ORDER BY v;"),
        "SELECT LEN(LPAD(k, 100000000, 'x')) FROM s EMIT CHANGES;".to_owned(),
        format!("SELECT v, LEN(MAX({large})) FROM s GROUP BY v EMIT CHANGES;"),
        format!("SUBSCRIBE (SELECT v, LEN(MAX({large})) FROM s GROUP BY v);"),
    ] {
        let error = sql.rows(&query).await.map(drop).expect_err("the query is too large");
        let message = "together need more than 204800000 bytes";
        assert!(error.contains(message), "{query:.50}: {error}");
    }

    // The failed queries have released their memory.
    let fitting = format!("SELECT COUNT(*) FROM (SELECT DISTINCT v, {} FROM s);", wide(5000));
    assert_eq!(json!(sql.rows(&fitting).await.expect("the query fits")), json!([[RECORDS]]));
}

#[tokio::test]
async fn temporary_values_of_concurrent_queries_count_toward_the_budget() {
    let sql = Arc::new(SqlNode::start_on(Setup::new().shell("ulimit -d 1200000"), "").await);
    let query = "SELECT MAX(LENGTH(s)) \
                 FROM (SELECT REPEAT('x', 900000 + n) AS s FROM GENERATE_SERIES(1, 100) n);";
    let mut running = JoinSet::new();
    for sql in std::iter::repeat_n(Arc::clone(&sql), 30) {
        running.spawn(async move { sql.rows(query).await });
    }
    for outcome in running.join_all().await {
        match outcome {
            Ok(rows) => assert_eq!(json!(rows), json!([[900_100]])),
            Err(error) => assert!(error.contains("together need more than"), "{error}"),
        }
    }
    assert_eq!(json!(sql.rows(query).await.expect("one query fits")), json!([[900_100]]));
}
