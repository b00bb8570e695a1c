//! The errors and warnings of `INSERT … VALUES`.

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
async fn cast_that_changes_a_value_causes_a_warning() {
    let sql = SqlNode::start().await;
    create(&sql, "STREAM", "s", 1).await;
    let insert = |value: &str| format!("INSERT INTO s (k, v) VALUES ('a', 1), ('b', {value});");
    for (value, written) in [("'abc'::INT", "null"), ("3000000000::INT", "-1294967296")] {
        let response = sql.execute(&insert(value)).await.expect("the rows are written");
        let message = response["message"].as_str().expect("a warning");
        assert!(message.starts_with(&format!("The value {written} was inserted")), "{message}");
    }
    for value in ["'12'::INT", "CAST(NULL AS INT)", "CAST(2.5 AS INT)"] {
        assert_eq!(sql.execute(&insert(value)).await, Ok(json!(null)), "{value}");
    }
}
