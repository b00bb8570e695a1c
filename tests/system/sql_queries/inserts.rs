//! `INSERT … VALUES` with several rows.

use serde_json::json;

use super::push::create;
use super::server::SqlNode;

#[tokio::test]
async fn error_says_which_rows_were_written() {
    let sql = SqlNode::start().await;
    create(&sql, "STREAM", "s", 1).await;
    let insert = "INSERT INTO s (k, v) VALUES ('a', 1), (RPAD('b', 2000000, 'b'), 2), ('c', 3);";
    let error = sql.execute(insert).await.expect_err("the second record is too large");
    let outcome =
        "Row 2 of 3 was the first to fail. All rows before it and 1 after it were written.";
    assert!(error.contains(outcome), "{error}");
    let rows = sql.rows("SELECT v FROM s ORDER BY v;").await.expect("the query succeeds");
    assert_eq!(json!(rows), json!([[1], [3]]));
}
