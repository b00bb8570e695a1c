//! Record order across repartition topics: persistent queries with no grace period, over a backlog
//! that spans many polls.

use super::push::{RECORDS, backlog, create};
use super::server::SqlNode;

/// Runs a query until it is idle, over streams that have the same backlog.
async fn run(settings: &str, sources: &[&str], query: &str) -> SqlNode {
    let sql = SqlNode::start().await;
    for name in sources {
        create(&sql, "STREAM", name, 4).await;
        sql.produce(backlog(name, 4)).await.expect("the write succeeds");
    }
    let id = sql.start_query(&format!("{settings} {query}")).await.expect("startup succeeds");
    let topics: Vec<_> = sources.iter().map(|name| (*name).to_owned()).collect();
    sql.wait_until_idle(&id, &topics).await.expect("the query should become idle");
    sql
}

#[tokio::test]
async fn repartitioned_windows_count_every_record() {
    let query = "CREATE TABLE counts WITH (FORMAT='JSON') AS SELECT v % 5 AS g, COUNT(*) AS n FROM s \
                 WINDOW TUMBLING (SIZE 1 MINUTE, RETENTION 1 DAY, GRACE PERIOD 0 SECONDS) GROUP BY v % 5;";
    // Small buffers make the thread pause partitions while it waits for others.
    let sql = run("SET 'buffered.records.per.partition' = '100';", &["s"], query).await;
    let rows = sql.rows("SELECT n FROM counts;").await.expect("the counts");
    let total: i64 = rows.iter().filter_map(|row| row[0].as_i64()).sum();
    assert_eq!(total, RECORDS);
}

#[tokio::test]
async fn repartitioned_join_of_streams_finds_every_match() {
    let query = "CREATE STREAM pairs AS SELECT l.v, r.k FROM l \
                 JOIN r WITHIN 1 SECOND GRACE PERIOD 0 SECONDS ON l.v = r.v;";
    let sql = run("", &["l", "r"], query).await;
    assert_eq!(sql.consume("PAIRS").await.expect("the results").len() as i64, RECORDS);
}

#[tokio::test]
async fn join_of_two_streams_on_one_topic_finds_every_match() {
    let query = "CREATE STREAM pairs AS SELECT l.k, r.v FROM l JOIN r WITHIN 1 SECOND GRACE PERIOD 0 SECONDS \
                 ON l.k = CONCAT('k', CAST(r.v % 12 AS STRING));";
    let second = "CREATE STREAM r (k STRING KEY, v BIGINT) WITH (KAFKA_TOPIC='l', VALUE_FORMAT='DELIMITED');";
    let sql = SqlNode::start().await;
    create(&sql, "STREAM", "l", 1).await;
    sql.execute(second).await.expect("creation succeeds");
    sql.produce(backlog("l", 1)).await.expect("the write succeeds");
    let id = sql.start_query(query).await.expect("startup succeeds");
    sql.wait_until_idle(&id, &["l".to_owned()]).await.expect("the query should become idle");
    assert_eq!(sql.consume("PAIRS").await.expect("the results").len() as i64, RECORDS);
}
