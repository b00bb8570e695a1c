//! Joins of topics that other clients have partitioned, on two servers.

use std::collections::BTreeSet;

use ottla_client::wire::murmur2::partition_for_key;

use super::push::create;
use super::server::{START_MS, SqlNode, record, text, until};
use crate::harness::node::Setup;

const KEYS: i64 = 3000;

type Partitioner = fn(&[u8], i32) -> i32;

/// The default partitioner of librdkafka.
fn crc32(key: &[u8], partitions: i32) -> i32 {
    let shift = |crc: u32, _| (crc >> 1) ^ if crc & 1 == 1 { 0xEDB8_8320 } else { 0 };
    let crc = !key.iter().fold(u32::MAX, |crc, byte| (0..8).fold(crc ^ u32::from(*byte), shift));
    (crc % partitions.cast_unsigned()).cast_signed()
}

/// The default partitioner of Sarama.
fn fnv1a(key: &[u8], partitions: i32) -> i32 {
    let step = |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
    (key.iter().fold(0x811C_9DC5, step).cast_signed() % partitions).abs()
}

/// Writes a record for each key `n` and each version, which is a value and its delay after `10 * n`.
async fn fill(
    sql: &SqlNode,
    name: &str,
    (partitioner, partitions): (Partitioner, i32),
    versions: &[(i64, i64)],
) {
    let mut rows: Vec<_> = (0..KEYS)
        .flat_map(|n| versions.iter().map(move |(delay, value)| (10 * n + delay, n, *value)))
        .collect();
    rows.sort_unstable();
    let records = rows.into_iter().map(|(time, n, value)| {
        let key = format!("k{n}");
        record(
            name,
            partitioner(key.as_bytes(), partitions),
            START_MS + time,
            key,
            value.to_string(),
        )
    });
    sql.produce(records.collect()).await.expect("the write succeeds");
}

/// Waits until a query's group is stable with a member on each server.
async fn wait_for_both_servers(sql: &SqlNode, id: &str) {
    let groups = [format!("_confluent-ksql-default_query_{id}")];
    let has_both = || async {
        let (_, group) = sql.admin.describe_groups(&groups).await.map_err(text)?.remove(0);
        let is_stable =
            group.is_ok_and(|group| group.members.len() == 2 && group.state == "Stable");
        Ok(is_stable.then_some(()))
    };
    until("both servers have joined", has_both).await.expect("two members");
}

#[tokio::test]
async fn stream_table_join_over_a_backlog_finds_every_match_in_timestamp_order() {
    // With this delay, both servers have joined before a query reads its backlog.
    let earliest = "ksql.streams.auto.offset.reset=earliest";
    let sql = SqlNode::start_with_delay(Setup::new(), earliest, 1000).await;
    let _second = sql.add_server().await;
    let murmur2: Partitioner = partition_for_key;
    let cases: [(&str, (Partitioner, i32), (Partitioner, i32)); 5] = [
        ("JAVA", (murmur2, 4), (murmur2, 4)),
        ("LIBRDKAFKA", (crc32, 4), (murmur2, 4)),
        ("SARAMA", (murmur2, 4), (fnv1a, 4)),
        ("MIXED", (fnv1a, 4), (crc32, 4)),
        ("COUNTS", (murmur2, 4), (murmur2, 3)),
    ];
    for (name, stream, table) in cases {
        let sources = [format!("{name}_S"), format!("{name}_T")];
        let [s, t] = &sources;
        create(&sql, "STREAM", s, stream.1).await;
        create(&sql, "TABLE", t, table.1).await;
        // Only the version with the value 1 is current when the stream looks up its key.
        fill(&sql, t, table, &[(0, 1), (2, 2)]).await;
        fill(&sql, s, stream, &[(1, 0)]).await;
        let id = sql
            .start_query(&format!(
                "SET 'heartbeat.interval.ms'='200';
                 CREATE STREAM {name} AS SELECT s.k, t.v FROM {s} s JOIN {t} t ON s.k = t.k; "
            ))
            .await
            .expect("startup succeeds");
        wait_for_both_servers(&sql, &id).await;
        sql.wait_until_idle(&id, &sources).await.expect("the query should become idle");

        let results = sql.consume(name).await.expect("the results");
        let keys: BTreeSet<_> = results.iter().map(|result| &result.key).collect();
        let current = results.iter().filter(|result| result.value_str() == Some("1")).count();
        assert_eq!([results.len(), keys.len(), current], [KEYS as usize; 3], "{name}");
        let explained = sql.execute(&format!("EXPLAIN {id};")).await.expect("a description");
        assert_eq!(explained.to_string().contains("repartition"), name != "JAVA", "{name}");

        let join = format!("SELECT t.v FROM {s} s LEFT JOIN {t} t ON s.k = t.k");
        let pushed = sql.rows(&format!("{join} EMIT CHANGES LIMIT 500;")).await.expect("rows");
        assert_eq!(pushed.iter().filter(|row| row[0] == 1).count(), 500, "{name}");
    }
}

#[tokio::test]
async fn join_that_precedes_its_records_finds_every_match() {
    let sql = SqlNode::start().await;
    create(&sql, "STREAM", "S", 4).await;
    create(&sql, "TABLE", "T", 4).await;
    let join = "AS SELECT s.k, t.v FROM s JOIN t ON s.k = t.k;";
    let id = sql.start_query(&format!("CREATE STREAM j {join}")).await.expect("startup succeeds");
    fill(&sql, "T", (crc32, 4), &[(0, 1)]).await;
    fill(&sql, "S", (partition_for_key, 4), &[(1, 0)]).await;
    sql.wait_until_idle(&id, &["S".to_owned(), "T".to_owned()]).await.expect("an idle query");
    assert_eq!(sql.consume("J").await.expect("the results").len(), KEYS as usize);
}

#[tokio::test]
async fn empty_topics_of_queries_are_not_repartitioned() {
    let sql = SqlNode::start().await;
    create(&sql, "STREAM", "RAW", 4).await;
    let inputs = "CREATE STREAM s AS SELECT * FROM raw;
                  CREATE TABLE t AS SELECT k, COUNT(*) AS v FROM raw GROUP BY k;";
    sql.execute(inputs).await.expect("two queries");
    let join = "CREATE STREAM j AS SELECT s.k, t.v FROM s JOIN t ON s.k = t.k;";
    let id = sql.start_query(join).await.expect("startup succeeds");
    let explained = sql.execute(&format!("EXPLAIN {id};")).await.expect("a description");
    assert!(!explained.to_string().contains("repartition"), "{explained}");
}
