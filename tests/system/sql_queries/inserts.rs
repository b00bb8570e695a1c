//! The errors of `INSERT … VALUES`.

use serde_json::json;

use super::push::create;
use super::server::SqlNode;

#[tokio::test]
async fn error_says_which_rows_were_written() {
    let sql = SqlNode::start().await;
    create(&sql, "STREAM", "s", 1).await;
    let insert = "INSERT INTO s (k, v) VALUES ('a', 1), (RPAD('b', 2000000, 'b'), 2), ('c', 3);";
    let error = sql.execute(insert).await.expect_err("the second record is too large");
    let outcome = "Of the 3 rows, only these were written: 1, 3.";
    assert!(error.contains(outcome), "{error}");
    let rows = sql.rows("SELECT v FROM s ORDER BY v;").await.expect("the query succeeds");
    assert_eq!(json!(rows), json!([[1], [3]]));
}

#[tokio::test]
async fn value_that_cannot_be_computed_or_does_not_fit_is_an_error() {
    let sql = SqlNode::start().await;
    create(&sql, "STREAM", "s", 1).await;
    let insert = |value: &str| format!("INSERT INTO s (k, v) VALUES ('a', 1), ('b', {value});");
    for (value, cause) in [
        ("'12x'::INT", "12x"),
        ("3000000000::INT", "3000000000"),
        ("UNIX_TIMESTAMP('2026-02-30'::TIMESTAMP)", "2026-02-30"),
        ("UNIX_DATE(PARSE_DATE('soon', 'yyyy-MM-dd'))", "soon"),
        ("ARRAY[1 / 0][1]", "zero"),
    ] {
        let error = sql.execute(&insert(value)).await.expect_err(value);
        let (message, _statement) = error.split_once("statementText").expect("a statement's error");
        assert!(message.contains(cause), "{error}");
    }
    for value in ["'12'::INT", "IFNULL(CAST(NULL AS INT), 3)", "CAST(2.5 AS INT)"] {
        assert_eq!(sql.execute(&insert(value)).await, Ok(json!(null)), "{value}");
    }
    let rows = sql.rows("SELECT v FROM s;").await.expect("the query succeeds");
    assert_eq!(json!(rows), json!([[1], [12], [1], [3], [1], [2]]));
}
