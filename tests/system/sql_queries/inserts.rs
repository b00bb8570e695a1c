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

#[tokio::test]
async fn stream_row_joins_the_table_row_that_precedes_it_in_a_request() {
    let sql = SqlNode::start().await;
    super::push::create(&sql, "STREAM", "S", 4).await;
    super::push::create(&sql, "TABLE", "T", 4).await;
    let pair = |n| format!("INSERT INTO t VALUES ('k{n}', 1); INSERT INTO s VALUES ('k{n}', 2);");
    sql.execute(&(0..50).map(pair).collect::<String>()).await.expect("the rows are written");
    let join = "CREATE STREAM j AS SELECT s.k, t.v FROM s JOIN t ON s.k = t.k;";
    let id = sql.start_query(join).await.expect("startup succeeds");
    sql.wait_until_idle(&id, &["S".to_owned(), "T".to_owned()]).await.expect("an idle query");
    assert_eq!(sql.consume("J").await.expect("the results").len(), 50);
}
