//! Warnings about skipped records and failed expressions, and `PRINT` output.

use super::server::{START_MS, SqlNode, record, until};

#[tokio::test]
async fn every_kind_of_select_reports_unreadable_records_and_failed_expressions() {
    let sql = SqlNode::start().await;
    let stream = "CREATE STREAM s (k STRING KEY, id INT, total DOUBLE) \
                  WITH (KAFKA_TOPIC='s', VALUE_FORMAT='DELIMITED', PARTITIONS=1);";
    sql.execute(stream).await.expect("creation succeeds");
    let values = ["1,5.5", "2;7.5", "n/a,3.5", "4,1.5"];
    sql.produce(values.map(|value| record("s", 0, START_MS, value, value)).into())
        .await
        .expect("the write succeeds");
    let table = "CREATE TABLE t AS SELECT id, COUNT(*) AS n FROM s GROUP BY id;";
    let id = sql.start_query(table).await.expect("startup succeeds");
    sql.wait_until_idle(&id, &["s".to_owned()]).await.expect("processed");

    for (query, logger, entries, warning) in [
        (
            "SELECT id FROM s;",
            "query_s_",
            2,
            "warning: 2 records could not be read; first: s-0 offset 1: ",
        ),
        (
            "SELECT 1 / (id - 1) FROM s EMIT CHANGES LIMIT 2;",
            "transient_s_",
            3,
            "warning: 2 records could not be read and 1 value could not be computed; first: ",
        ),
        ("SELECT 1 / (id - 1) FROM t;", "query_", 1, "warning: 1 row had to be skipped"),
    ] {
        let logged = || async {
            let records = sql.consume("default_ksql_processing_log").await?;
            let values = records.into_iter().filter_map(|record| record.value);
            let own = format!("processing.{logger}");
            Ok::<_, String>(
                values.filter(|value| String::from_utf8_lossy(value).contains(&own)).count(),
            )
        };
        let before = logged().await.expect("a processing log");
        let (rows, errors) = sql.prompt_skipping(query);
        let skipped = usize::from(warning.contains("skipped"));
        assert_eq!(rows.lines().count(), 3 - skipped, "{query}: {rows}");
        assert!(errors.starts_with(warning) && errors.lines().count() == 1, "{query}: {errors}");
        let is_logged = || async { Ok((logged().await? == before + entries).then_some(())) };
        until(query, is_logged).await.expect("entries in the processing log");
        sql.node.wait_for_output(logger);
    }
    assert_eq!(sql.prompt("SELECT id FROM t;").1, "");
    // A client that does not ask for warnings gets only the parts that ksqlDB sends.
    for query in ["SELECT id FROM s;", "SELECT 1 / (id - 1) FROM t;"] {
        assert_eq!(sql.rows(query).await.map(|rows| rows.len()), Ok(2), "{query}");
    }
}

#[tokio::test]
async fn print_shows_keys_in_the_format_of_their_source_or_guesses_it() {
    let sql = SqlNode::start().await;
    let sales = format!(
        "CREATE STREAM sales (id BIGINT KEY, item STRING, price DOUBLE) \
         WITH (KAFKA_TOPIC='sales', VALUE_FORMAT='JSON', PARTITIONS=1); \
         INSERT INTO sales (ROWTIME, id, item, price) VALUES ({START_MS}, 2, 'tea', 1.5);"
    );
    sql.execute(&sales).await.expect("creation succeeds");
    for (name, clauses) in [
        ("TUMBLED", "item, COUNT(*) FROM sales WINDOW TUMBLING (SIZE 1 MINUTE) GROUP BY item"),
        ("SESSIONS", "item, COUNT(*) FROM sales WINDOW SESSION (1 MINUTE) GROUP BY item"),
        ("PRICES", "price, COUNT(*) FROM sales GROUP BY price"),
    ] {
        sql.execute(&format!("CREATE TABLE {name} AS SELECT {clauses};"))
            .await
            .expect("startup succeeds");
    }
    let assert_prints = |topic: &str, format: &str, key: &str| {
        let (lines, _) = sql.prompt(&format!("PRINT {topic} FROM BEGINNING LIMIT 1;"));
        assert!(lines.starts_with(&format!("Key format: {format}\n")), "{lines}");
        assert!(lines.contains(&format!(", key: {key}, value: ")), "{lines}");
    };
    let window = format!("[tea@{START_MS}/-]");
    let session = format!("[tea@{START_MS}/{START_MS}]");
    assert_prints("sales", "KAFKA_BIGINT", "2");
    assert_prints("PRICES", "KAFKA_DOUBLE", "1.5");
    assert_prints("TUMBLED", "TUMBLING(KAFKA_STRING)", &window);
    assert_prints("SESSIONS", "SESSION(KAFKA_STRING)", &session);

    let drops = "DROP TABLE tumbled; DROP TABLE sessions; DROP TABLE prices; DROP STREAM sales;";
    sql.execute(drops).await.expect("dropped");
    assert_prints("sales", "KAFKA_BIGINT or KAFKA_DOUBLE", "2");
    assert_prints("TUMBLED", "HOPPING(KAFKA_STRING) or TUMBLING(KAFKA_STRING)", &window);
    assert_prints("SESSIONS", "SESSION(KAFKA_STRING)", &session);
}
