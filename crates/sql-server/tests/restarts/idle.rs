//! Queries without input write nothing, and resume when input arrives.

use ottla_client::TopicPartition;
use ottla_client::admin::{IsolationLevel, OffsetSpec};

use super::topics::wait_until;
use super::views::{server, wait_for_rows};
use super::*;

/// Several times the interval of heartbeats and of exactly-once commits.
const SILENCE: Duration = Duration::from_millis(1500);

/// Returns the sum of all end offsets, including those of the brokers' internal topics.
fn written_records(cluster: &Cluster) -> i64 {
    cluster.runtime.block_on(async {
        let image = cluster.admin.cluster().metadata_of_all().await.expect("metadata");
        let mut queries = Vec::new();
        for topic in image.topics.values() {
            for partition in &topic.partitions {
                let key = TopicPartition::new(&*topic.name, partition.partition);
                queries.push((key, OffsetSpec::Latest));
            }
        }
        let listed = cluster.admin.list_offsets(&queries, IsolationLevel::ReadUncommitted).await;
        let listed = listed.expect("a response").into_iter();
        listed.map(|(_, found)| found.expect("an offset").offset).sum()
    })
}

fn wait_for_silence(cluster: &Cluster) {
    let last_change = std::cell::Cell::new((-1, Instant::now()));
    let is_silent = || {
        let written = written_records(cluster);
        if written != last_change.get().0 {
            last_change.set((written, Instant::now()));
        }
        last_change.get().1.elapsed() >= SILENCE
    };
    wait_until(is_silent, "idle queries keep writing");
}

#[test]
fn idle_queries_write_nothing_and_resume_on_two_servers() {
    let cluster = Cluster::start();
    let settings = [
        ("processing.guarantee", "exactly_once_v2"),
        ("ottla.sql.watermark.idle.ms", "200"),
        ("ksql.streams.heartbeat.interval.ms", "200"),
    ];
    let mut first = server(&cluster, "first", &settings);
    let mut second = server(&cluster, "second", &settings);
    first.run(
        "CREATE STREAM s (k INT KEY, t BIGINT, WATERMARK FOR t AS t - INTERVAL '0' SECOND) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=4);
         CREATE TABLE u (k INT PRIMARY KEY, v INT, t BIGINT) WITH (KAFKA_TOPIC='u', VALUE_FORMAT='JSON', PARTITIONS=4, TIMESTAMP='t');
         CREATE MATERIALIZED VIEW pairs AS SELECT COUNT(*) AS n FROM u a JOIN u b ON a.v = b.v;
         CREATE MATERIALIZED VIEW sums AS SELECT window_start, window_end, SUM(v) AS total
             FROM TABLE(TUMBLE(TABLE s, DESCRIPTOR(t), INTERVAL '1' SECOND)) w
             JOIN u FOR SYSTEM_TIME AS OF w.t AS u ON w.k = u.k GROUP BY 1, 2 EMIT FINAL;
         INSERT INTO u VALUES (1, 10, 1); INSERT INTO s VALUES (1, 100);",
    );
    wait_for_rows(&first, "SELECT n FROM pairs;", "[1]");
    wait_for_silence(&cluster);
    // The row passes the join and closes the window only if all silent partitions report again.
    first.run("INSERT INTO s VALUES (1, 1100);");
    wait_for_rows(&first, "SELECT total FROM sums;", "[10]");
    second.stop();
    wait_for_silence(&cluster);
    first.run("INSERT INTO s VALUES (1, 2100);");
    wait_for_rows(&first, "SELECT total FROM sums;", "[10] [10]");
    first.stop();
    cluster.stop();
}
