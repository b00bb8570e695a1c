//! Pull queries for several keys, and pull queries that need a scan.

use super::server::{SKIP, SQL_PORT, START_MS, SqlNode, record};

/// Starts a node with the given tables and the stream `s`, whose twelve keys are not where Java's
/// partitioner would put them.
async fn node_with(tables: &[&str]) -> SqlNode {
    let sql = SqlNode::start().await;
    let stream = "CREATE STREAM s (k STRING KEY, v INT) \
                  WITH (KAFKA_TOPIC='s', VALUE_FORMAT='DELIMITED', PARTITIONS=4);";
    sql.execute(stream).await.expect("creation succeeds");
    let numbered = |n: i32| record("s", n % 4, START_MS, format!("k{n}"), n.to_string());
    sql.produce((0..12).map(numbered).collect()).await.expect("the write succeeds");
    for table in tables {
        let id = sql.start_query(table).await.expect("startup succeeds");
        sql.wait_until_idle(&id, &["s".to_owned()]).await.expect("processed");
    }
    sql
}

const WINDOWED: &str = "CREATE TABLE windowed AS SELECT k, COUNT(*) AS n FROM s \
                        WINDOW HOPPING (SIZE 2 MINUTES, ADVANCE BY 1 MINUTE) GROUP BY k;";

#[tokio::test]
async fn list_of_keys_finds_the_windows_of_keys_from_another_partitioner() {
    let sql = node_with(&[WINDOWED]).await;
    for n in 1..12 {
        let query = format!("SELECT k FROM windowed WHERE k IN ('k{}', 'k{n}');", n - 1);
        assert_eq!(sql.rows(&query).await.map(|rows| rows.len()), Ok(4), "{query}");
    }
}

#[tokio::test]
async fn keys_and_warnings_are_complete_whichever_server_is_asked() {
    let sql = node_with(&[WINDOWED]).await;
    let second = sql.add_server().await;
    for port in [SQL_PORT, second.address.port()] {
        for n in 1..12 {
            let query = format!("SELECT k FROM windowed WHERE k IN ('k{}', 'k{n}');", n - 1);
            assert_eq!(sql.prompt_at(port, &query).0.lines().skip(1).count(), 4, "{port}: {query}");
        }
        let (_, errors) = sql.prompt_at(port, &format!("{SKIP} SELECT 1 / (n - 1) FROM windowed;"));
        assert!(errors.contains("warning: 24 rows had to be skipped"), "{port}: {errors}");
        for n in 0..12 {
            let query = format!("SELECT 1 / (n - 1) FROM windowed WHERE k = 'k{n}';");
            let errors = sql.prompt_error_at(port, &query);
            assert!(errors.contains("by zero") && errors.contains(SKIP), "{port}: {errors}");
        }
    }
}

#[tokio::test]
async fn only_one_range_of_string_keys_is_allowed_without_table_scans() {
    let sql = node_with(&[
        WINDOWED,
        "CREATE TABLE strings AS SELECT k, COUNT(*) AS n FROM s GROUP BY k;",
        "CREATE TABLE numbers AS SELECT v AS k, COUNT(*) AS n FROM s GROUP BY v;",
    ])
    .await;
    let without_scans = "SET 'ksql.query.pull.table.scan.enabled' = 'false';";
    let range = format!("{without_scans} SELECT k FROM strings WHERE k > 'k7';");
    assert_eq!(sql.rows(&range).await.map(|rows| rows.len()), Ok(2));
    for query in [
        "SELECT k FROM numbers WHERE k > 7;",
        "SELECT k FROM strings WHERE k < 'k1' OR k > 'k7';",
        "SELECT k FROM strings WHERE k = 'k1' OR k > 'k7';",
        "SELECT k FROM windowed WHERE k > 'k7';",
    ] {
        assert!(sql.rows(query).await.is_ok_and(|rows| !rows.is_empty()), "{query}");
        let error = sql.rows(&format!("{without_scans} {query}")).await.expect_err(query);
        assert!(error.contains("Query requires table scan to be enabled"), "{query}: {error}");
    }
}
