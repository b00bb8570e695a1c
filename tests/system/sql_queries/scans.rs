//! Conditions on a record's position narrow the scan of a one-time query.

use serde_json::json;

use super::push::{backlog, create};
use super::server::{START_MS, SqlNode, record};

#[tokio::test]
async fn narrowed_scan_has_the_rows_of_a_full_scan() {
    let sql = SqlNode::start().await;
    create(&sql, "STREAM", "s", 4).await;
    sql.produce(backlog("s", 3)).await.expect("the write succeeds");
    // Timestamps are not in order.
    let late = record("s", 1, START_MS, "late", "-1");
    sql.produce(vec![late]).await.expect("the write succeeds");
    let recent = START_MS + 5_990_000;
    for condition in [
        "ROWOFFSET < 3".to_owned(),
        "3 < ROWOFFSET AND ROWOFFSET <= 5 + 1".to_owned(),
        "ROWOFFSET BETWEEN 1990 AND 9000 AND ROWPARTITION <> 0".to_owned(),
        "ROWOFFSET IN (7, 2000, 1) AND ROWPARTITION IN (1, 3, 9)".to_owned(),
        "ROWPARTITION IN (0, 1) AND ROWPARTITION IN (1, 2)".to_owned(),
        "ROWPARTITION = 3".to_owned(),
        "ROWOFFSET < 0".to_owned(),
        "ROWOFFSET < 2 OR ROWPARTITION = 2".to_owned(),
        "NOT ROWOFFSET > 1".to_owned(),
        format!("ROWTIME >= {recent}"),
        format!("ROWTIME = {START_MS}"),
        format!("ROWTIME > {recent} + 100000"),
    ] {
        let narrowed = format!("SELECT COUNT(*), SUM(v) FROM s WHERE {condition};");
        let full = format!(
            "SELECT COUNT(*) FILTER (WHERE {condition}), SUM(v) FILTER (WHERE {condition}) FROM s;"
        );
        let expected = sql.rows(&full).await.expect(&full);
        assert_eq!(
            json!(sql.rows(&narrowed).await.expect(&narrowed)),
            json!(expected),
            "{condition}"
        );
    }
}

#[tokio::test]
async fn records_outside_of_the_range_are_not_read() {
    let sql = SqlNode::start().await;
    create(&sql, "STREAM", "s", 2).await;
    let records = vec![
        record("s", 0, START_MS, "k", "unreadable"),
        record("s", 0, START_MS + 1, "k", "1"),
        record("s", 1, START_MS + 1, "k", "2"),
    ];
    sql.produce(records).await.expect("the write succeeds");
    for (condition, reads_first_record) in [
        ("v > 0".to_owned(), true),
        ("ROWOFFSET > 0".to_owned(), false),
        ("ROWPARTITION = 1".to_owned(), false),
        (format!("ROWTIME > {START_MS}"), false),
    ] {
        let (_, errors) = sql.prompt_skipping(&format!("SELECT v FROM s WHERE {condition};"));
        assert_eq!(
            errors.contains("could not be read"),
            reads_first_record,
            "{condition}: {errors}"
        );
    }
}
