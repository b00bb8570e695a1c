//! Push queries over backlogs that span many polls, and over topics that change.

use std::collections::BTreeMap;

use ottla_client::admin::{NewPartitions, TopicRef};
use ottla_client::{Producer, ProducerConfig, ProducerRecord};
use serde_json::json;

use super::server::{START_MS, SqlNode, record};

pub const RECORDS: i64 = 6000;

pub async fn create(sql: &SqlNode, kind: &str, name: &str, partitions: i32) {
    let key = if kind == "TABLE" { "PRIMARY KEY" } else { "KEY" };
    let statement = format!(
        "CREATE {kind} {name} (k STRING {key}, v BIGINT) \
         WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='DELIMITED', PARTITIONS={partitions});"
    );
    sql.execute(&statement).await.expect("creation succeeds");
}

/// One record per second, with twelve keys.
pub fn backlog(topic: &str, partitions: i32) -> Vec<ProducerRecord> {
    let numbered = |n: i64| {
        let key = (n % 12) as i32;
        record(topic, key % partitions, START_MS + n * 1000, format!("k{key}"), n.to_string())
    };
    (0..RECORDS).map(numbered).collect()
}

pub async fn transactional_producer(sql: &SqlNode) -> Producer {
    let producer = Producer::new(ProducerConfig {
        transactional_id: Some("writer".to_owned()),
        ..ProducerConfig::new(&sql.node.address.to_string())
    })
    .expect("the config is valid");
    producer.init_transactions().await.expect("a producer ID");
    producer
}

/// Joins two backlogs in which each record has exactly one match.
async fn join_backlogs(left_partitions: i32, right_partitions: i32, column: &str) {
    let sql = SqlNode::start().await;
    for (name, partitions) in [("l", left_partitions), ("r", right_partitions)] {
        create(&sql, "STREAM", name, partitions).await;
        sql.produce(backlog(name, partitions)).await.expect("the write succeeds");
    }
    let query = format!(
        "SELECT l.v, r.v FROM l JOIN r WITHIN 1 SECOND GRACE PERIOD 0 SECONDS \
         ON l.{column} = r.{column} EMIT CHANGES LIMIT {RECORDS};"
    );
    let mut rows = sql.rows(&query).await.expect("all matches");
    rows.sort_by_key(|row| row[0].as_i64());
    assert!(rows.into_iter().eq((0..RECORDS).map(|n| vec![json!(n), json!(n)])));
}

#[tokio::test]
async fn join_of_streams_finds_every_match_in_a_backlog() {
    join_backlogs(1, 1, "k").await;
}

#[tokio::test]
async fn repartitioned_join_of_streams_finds_every_match_in_a_backlog() {
    join_backlogs(3, 3, "v").await;
}

#[tokio::test]
async fn join_of_streams_with_different_partition_counts_finds_every_match_in_a_backlog() {
    join_backlogs(2, 3, "k").await;
}

#[tokio::test]
async fn windows_count_every_record_of_a_backlog_in_several_partitions() {
    let sql = SqlNode::start().await;
    create(&sql, "STREAM", "s", 4).await;
    sql.produce(backlog("s", 4)).await.expect("the write succeeds");
    for group in ["k", "v % 5"] {
        let query = format!(
            "SELECT {group}, WINDOWSTART, COUNT(*) FROM s \
             WINDOW TUMBLING (SIZE 1 MINUTE, GRACE PERIOD 0 SECONDS) GROUP BY {group} EMIT CHANGES;"
        );
        let mut result = sql.select(&query).await.expect("startup succeeds");
        let mut counts = BTreeMap::new();
        let mut total = 0;
        while total < RECORDS {
            let row = result.next().await.expect("all records are counted").expect("a row").columns;
            let count = row[2].as_i64().expect("a count");
            total += count - counts.insert(json!(row[..2]).to_string(), count).unwrap_or(0);
        }
        assert_eq!(total, RECORDS);
    }
}

#[tokio::test]
async fn partition_that_lags_in_event_time_keeps_its_windows_open() {
    let sql = SqlNode::start().await;
    create(&sql, "STREAM", "s", 2).await;
    let query = "SELECT k, COUNT(*) FROM s WINDOW TUMBLING (SIZE 1 MINUTE, GRACE PERIOD 0 SECONDS) \
                 GROUP BY k EMIT CHANGES;";
    let mut result = sql.select(query).await.expect("startup succeeds");
    for (partition, key, timestamp) in [(0, "ahead", START_MS + 3_600_000), (1, "late", START_MS)] {
        sql.produce(vec![record("s", partition, timestamp, key, "1")])
            .await
            .expect("the write succeeds");
        let change = result.next().await.expect("the record is counted").expect("a row");
        assert_eq!(change.columns, [json!(key), json!(1)]);
    }
}

#[tokio::test]
async fn stream_record_meets_the_table_as_of_its_time_unless_it_is_read_from_the_latest_offset() {
    let sql = SqlNode::start().await;
    create(&sql, "TABLE", "prices", 1).await;
    create(&sql, "STREAM", "orders", 1).await;
    let order = || record("orders", 0, START_MS + 10_500, "tea", "1");
    let price = |n: i64| record("prices", 0, START_MS + n * 1000, "tea", n.to_string());
    sql.produce((0..RECORDS).map(price).chain([order()]).collect())
        .await
        .expect("the write succeeds");
    let query = "SELECT p.v FROM orders o JOIN prices p ON o.k = p.k EMIT CHANGES LIMIT 1;";
    assert_eq!(sql.rows(query).await, Ok(vec![vec![json!(10)]]));

    // Without the setting, streams start at the latest offset and tables at the earliest.
    let sql = SqlNode::start_with("").await;
    create(&sql, "TABLE", "prices", 1).await;
    create(&sql, "STREAM", "orders", 1).await;
    sql.produce((0..RECORDS).map(price).collect()).await.expect("the write succeeds");
    let mut result = sql.select(query).await.expect("startup succeeds");
    sql.produce(vec![order()]).await.expect("the write succeeds");
    let change = result.next().await.expect("a match").expect("a row");
    assert_eq!(change.columns, [json!(RECORDS - 1)]);
}

#[tokio::test]
async fn repartitioned_table_is_loaded_before_the_stream_if_the_setting_says_so() {
    let sql = SqlNode::start().await;
    create(&sql, "STREAM", "orders", 1).await;
    let table = "CREATE TABLE prices (k STRING PRIMARY KEY, v BIGINT) WITH (KAFKA_TOPIC='prices', \
                 KEY_FORMAT='JSON', VALUE_FORMAT='DELIMITED', PARTITIONS=1);";
    sql.execute(table).await.expect("creation succeeds");
    let order = record("orders", 0, START_MS + 10_500, "tea", "1");
    let price = |n: i64| record("prices", 0, START_MS + n * 1000, "\"tea\"", n.to_string());
    sql.produce((0..RECORDS).map(price).chain([order]).collect())
        .await
        .expect("the write succeeds");
    let query = "SELECT p.v FROM orders o JOIN prices p ON o.k = p.k EMIT CHANGES LIMIT 1;";
    assert_eq!(sql.rows(query).await, Ok(vec![vec![json!(10)]]));
    let table_first = format!("SET 'ksql.join.table.first' = 'true'; {query}");
    assert_eq!(sql.rows(&table_first).await, Ok(vec![vec![json!(RECORDS - 1)]]));
}

#[tokio::test]
async fn partition_that_is_added_while_the_query_runs_is_read() {
    let sql = SqlNode::start().await;
    create(&sql, "STREAM", "s", 1).await;
    let query = "SELECT k FROM s EMIT CHANGES;";
    let mut result = sql.select(query).await.expect("startup succeeds");
    let addition = NewPartitions { topic: "s".to_owned(), total: 2, assignments: None };
    sql.admin.create_partitions(&[addition], false).await.expect("added");
    sql.produce(vec![record("s", 1, START_MS, "new", "1")]).await.expect("the write succeeds");
    let change = result.next().await.expect("the record is read").expect("a row");
    assert_eq!(change.columns, [json!("new")]);
}

#[tokio::test]
async fn foreign_key_join_of_windowed_tables_is_rejected() {
    let sql = SqlNode::start().await;
    for name in ["l", "r"] {
        let statement = format!(
            "CREATE TABLE {name} (k STRING PRIMARY KEY, f STRING) WITH (KAFKA_TOPIC='{name}', \
             VALUE_FORMAT='JSON', PARTITIONS=1, WINDOW_TYPE='TUMBLING', WINDOW_SIZE='1 SECOND');"
        );
        sql.execute(&statement).await.expect("creation succeeds");
    }
    let query = "SELECT * FROM l JOIN r ON l.f = r.k EMIT CHANGES;";
    let started = sql.select(query).await;
    let error = started.map(drop).expect_err("should be rejected");
    assert!(error.contains("not supported on windowed tables"), "{error}");
}

#[tokio::test]
async fn subscription_sends_tombstones_and_ends_at_its_limit() {
    let sql = SqlNode::start_with("").await;
    create(&sql, "TABLE", "t", 2).await;
    sql.produce(vec![record("t", 1, START_MS, "a", "5")]).await.expect("the write succeeds");
    let query = "SUBSCRIBE (SELECT k, v FROM t WHERE v > 0) LIMIT 2;";
    let mut result = sql.select(query).await.expect("startup succeeds");
    let change = result.next().await.expect("the existing row is read").expect("a row");
    assert_eq!(change.columns, [json!("a"), json!(5)]);
    sql.produce(vec![record("t", 1, START_MS, "a", "0")]).await.expect("the write succeeds");
    let change = result.next().await.expect("the update is read").expect("a row");
    assert!(change.is_tombstone);
    assert_eq!(change.columns, [json!("a"), json!(null)]);
    assert!(result.next().await.expect("the query ends").is_none());
}

#[tokio::test]
async fn subscription_joins_new_records_of_all_partitions_with_the_whole_table() {
    let sql = SqlNode::start_with("").await;
    create(&sql, "TABLE", "t", 3).await;
    create(&sql, "STREAM", "s", 1).await;
    sql.produce(backlog("t", 3)).await.expect("the write succeeds");
    sql.produce(backlog("s", 1)).await.expect("the write succeeds");
    let query = "SUBSCRIBE (SELECT s.v, t.v FROM s JOIN t FOR SYSTEM_TIME AS OF s.ROWTIME AS t
                 ON s.k = t.k AND s.v <= t.v);";
    let mut result = sql.select(query).await.expect("startup succeeds");
    for _ in 0..RECORDS {
        let row = result.next().await.expect("all matches").expect("a row").columns;
        assert_eq!(row[0], row[1]);
    }

    let addition = NewPartitions { topic: "s".to_owned(), total: 2, assignments: None };
    sql.admin.create_partitions(&[addition], false).await.expect("added");
    let new = record("s", 1, START_MS + RECORDS * 1000, "k11", "-1");
    sql.produce(vec![new]).await.expect("the write succeeds");
    let change = result.next().await.expect("the record is read").expect("a row");
    assert_eq!(change.columns, [json!(-1), json!(RECORDS - 1)]);
}

/// Creates a stream with two partitions and a watermark.
async fn create_timed(sql: &SqlNode, name: &str) {
    let statement = format!(
        "CREATE STREAM {name} (k STRING KEY, v BIGINT, WATERMARK FOR ROWTIME AS ROWTIME - INTERVAL '1' SECOND) \
         WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='DELIMITED', PARTITIONS=2);"
    );
    sql.execute(&statement).await.expect("creation succeeds");
}

/// Returns a subscription to the sum of a stream's first window.
fn first_sum(name: &str, idle_ms: i64) -> String {
    format!(
        "SET 'ottla.sql.watermark.idle.ms' = '{idle_ms}';
         SUBSCRIBE (SELECT SUM(v) FROM TABLE(TUMBLE(TABLE {name}, DESCRIPTOR(ROWTIME), INTERVAL '1' MINUTE))
           GROUP BY window_start, window_end EMIT FINAL) LIMIT 1;"
    )
}

#[tokio::test]
async fn window_of_a_subscription_waits_for_an_open_transaction() {
    let sql = SqlNode::start().await;
    for name in ["s", "control"] {
        create_timed(&sql, name).await;
        let records = [0, 600_000].map(|delay| record(name, 0, START_MS + delay, "k", "1"));
        sql.produce(records.into()).await.expect("the write succeeds");
    }
    let producer = transactional_producer(&sql).await;
    producer.begin_transaction().expect("no transaction is open");
    let delivery = producer.send(record("s", 1, START_MS, "k", "10")).await;
    delivery.expect("the record is queued").await.expect("the write succeeds");
    let mut result = sql.select(&first_sum("s", 0)).await.expect("startup succeeds");
    // Without a transaction, even a later query with a longer idle time closes its window.
    assert_eq!(sql.rows(&first_sum("control", 1000)).await, Ok(vec![vec![json!(1)]]));
    producer.commit_transaction().await.expect("the commit succeeds");
    let row = result.next().await.expect("the query runs").expect("a row");
    assert_eq!(row.columns, [json!(11)]);
}

#[tokio::test]
async fn idle_partition_does_not_wait_until_the_others_are_fully_read() {
    let sql = SqlNode::start().await;
    create_timed(&sql, "s").await;
    let at = |delay: i64| record("s", 0, START_MS + delay, "k", "1");
    sql.produce(vec![at(0), at(600_000)]).await.expect("the write succeeds");
    // An open transaction acts as a backlog that does not end.
    let producer = transactional_producer(&sql).await;
    producer.begin_transaction().expect("no transaction is open");
    let delivery = producer.send(at(600_000)).await;
    delivery.expect("the record is queued").await.expect("the write succeeds");
    assert_eq!(sql.rows(&first_sum("s", 1000)).await, Ok(vec![vec![json!(1)]]));
    producer.commit_transaction().await.expect("the transaction is still open");
}

#[tokio::test]
async fn subscription_follows_a_table_that_grows_or_is_recreated() {
    let sql = SqlNode::start().await;
    create(&sql, "TABLE", "t", 1).await;
    create(&sql, "STREAM", "s", 1).await;
    // Slow fetches let the query see a high watermark before the records below it.
    let query = "SET 'fetch.min.bytes' = '100000';
                 SUBSCRIBE (SELECT t.v FROM s LEFT JOIN t FOR SYSTEM_TIME AS OF s.ROWTIME AS t ON s.k = t.k);";
    let mut result = sql.select(query).await.expect("startup succeeds");
    let mut assert_joins = async |partition: i32, key: &'static str, time: i64| {
        for (topic, partition) in [("t", partition), ("s", 0)] {
            sql.produce(vec![record(topic, partition, time, key, "1")])
                .await
                .expect("the write succeeds");
        }
        let row = result.next().await.expect("the query runs").expect("a row");
        assert_eq!(row.columns, [json!(1)], "{key}");
    };
    let addition = NewPartitions { topic: "t".to_owned(), total: 2, assignments: None };
    sql.admin.create_partitions(&[addition], false).await.expect("added");
    assert_joins(1, "more", START_MS).await;

    for (key, delay) in [("fewer", 60_000), ("as many", 120_000), ("as many again", 180_000)] {
        recreate(&sql, "TABLE", "t").await;
        assert_joins(0, key, START_MS + delay).await;
    }
}

/// Replaces a source and its topic with empty ones.
async fn recreate(sql: &SqlNode, kind: &str, name: &str) {
    sql.admin.delete_topics(&[TopicRef::Name(name.to_owned())]).await.expect("deleted");
    sql.execute(&format!("DROP {kind} {name};")).await.expect("dropped");
    create(sql, kind, name, 1).await;
}

/// Makes a query read one batch per fetch, and makes each fetch wait as long as it may.
const SLOW_FETCHES: &str =
    "SET 'fetch.min.bytes' = '1000000'; SET 'max.partition.fetch.bytes' = '1';";

/// Writes the values below `count`, each in its own batch.
async fn produce_batches(sql: &SqlNode, topic: &str, count: i64) {
    for value in 0..count {
        let record = record(topic, 0, START_MS, "k", value.to_string());
        sql.produce(vec![record]).await.expect("the write succeeds");
    }
}

#[tokio::test]
async fn stream_that_is_recreated_while_a_table_loads_is_read_from_the_beginning() {
    let sql = SqlNode::start().await;
    for (kind, name, count) in [("TABLE", "t", 15), ("STREAM", "s", 1)] {
        create(&sql, kind, name, 1).await;
        produce_batches(&sql, name, count).await;
    }
    let query = format!(
        "{SLOW_FETCHES} SET 'auto.offset.reset' = 'latest';
         SELECT s.v FROM s LEFT JOIN t ON s.k = t.k EMIT CHANGES;"
    );
    let mut result = sql.select(&query).await.expect("startup succeeds");
    recreate(&sql, "STREAM", "s").await;
    produce_batches(&sql, "s", 2).await;
    let row = result.next().await.expect("the query runs").expect("a row");
    assert_eq!(row.columns, [json!(0)]);
}

#[tokio::test]
async fn pull_query_fails_if_its_topic_is_deleted_or_recreated() {
    let sql = SqlNode::start().await;
    create(&sql, "STREAM", "s", 1).await;
    for is_recreated in [true, false] {
        produce_batches(&sql, "s", 300).await;
        let query = format!("{SLOW_FETCHES} SELECT v FROM s WHERE v < 0;");
        let mut result = sql.select(&query).await.expect("startup succeeds");
        if is_recreated {
            recreate(&sql, "STREAM", "s").await;
        } else {
            sql.admin.delete_topics(&[TopicRef::Name("s".to_owned())]).await.expect("deleted");
        }
        let Err(error) = result.next().await else { panic!("the query should fail") };
        assert!(error.contains("the result is incomplete"), "{error}");
    }
}

#[tokio::test]
async fn protobuf_sink_without_a_registry_needs_a_representation_only_for_an_existing_topic() {
    let sql = SqlNode::start().await;
    create(&sql, "STREAM", "s", 1).await;
    create(&sql, "STREAM", "old", 1).await;
    sql.execute("DROP STREAM old;").await.expect("dropped");
    let view = |name: &str| {
        format!(
            "CREATE MATERIALIZED VIEW {name} WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='PROTOBUF_NOSR') \
             AS SELECT * FROM s;"
        )
    };
    sql.execute(&view("fresh")).await.expect("the topic is new");
    let error = sql.execute(&view("old")).await.expect_err("the topic exists");
    assert!(error.contains("VALUE_PROTOBUF_NULLABLE_REPRESENTATION"), "{error}");
}
