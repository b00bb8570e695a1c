//! Tests for what a query inherits from its source and from the query that it replaces.

use ottla_client::admin::{ConfigResource, ConfigResourceKind, DescribeConfigsOptions};
use ottla_client::{Consumer, ConsumerConfig, TopicPartition};

use super::*;

fn server<'c>(cluster: &'c Cluster, service: &str, cache_bytes: &str) -> TestServer<'c> {
    let mut config = cluster.config(service, "http://127.0.0.1:9", service);
    config.settings.insert("cache.max.bytes.buffering".to_owned(), cache_bytes.to_owned());
    TestServer::new(cluster, config)
}

fn retention_ms(cluster: &Cluster, topic: &str) -> String {
    let topics = [ConfigResource { kind: ConfigResourceKind::Topic, name: topic.to_owned() }];
    let options = DescribeConfigsOptions {
        keys: Some(vec!["retention.ms".to_owned()]),
        ..Default::default()
    };
    let mut described = cluster
        .runtime
        .block_on(cluster.admin.describe_configs(&topics, &options))
        .expect("a response");
    described.remove(0).1.expect("a topic").remove(0).value.expect("a value")
}

#[test]
fn topics_inherit_retention_and_replacements_cannot_change_it() {
    let cluster = Cluster::start();
    let mut sql = server(&cluster, "kept_", "0");
    sql.run(
        "CREATE STREAM a (k INT KEY, v INT) WITH (KAFKA_TOPIC='a', VALUE_FORMAT='JSON', PARTITIONS=1, RETENTION_MS=172800000);
         CREATE STREAM b AS SELECT * FROM a;
         CREATE TABLE w AS SELECT k, COUNT(*) AS n FROM a WINDOW TUMBLING (SIZE 1 HOUR, RETENTION 3 DAYS) GROUP BY k;",
    );
    assert_eq!(retention_ms(&cluster, "kept_B"), "172800000");
    assert_eq!(retention_ms(&cluster, "kept_W"), "259200000");
    let replace = |property: &str| {
        format!("CREATE OR REPLACE STREAM b WITH ({property}) AS SELECT * FROM a;")
    };
    for property in ["RETENTION_MS=1000", "PARTITIONS=2"] {
        let error = sql.rejection(&replace(property));
        assert!(error.contains("CREATE OR REPLACE cannot change"), "{error}");
    }
    // The topic exists, so its retention is not the statement's.
    let declare = "CREATE OR REPLACE STREAM e (v INT) WITH (KAFKA_TOPIC='a', VALUE_FORMAT='JSON', RETENTION_MS=1000000);";
    sql.run(declare);
    sql.run(declare);
    sql.run("PAUSE CSAS_B_1;");
    sql.run(&replace("RETENTION_MS=172800000"));
    for _ in 0..2 {
        let described = sql.run("EXPLAIN CSAS_B_1;").to_string();
        assert!(described.contains(r#""state":"PAUSED""#), "{described}");
        sql.stop();
        sql.start();
    }
    sql.run(declare);
    sql.stop();
    cluster.stop();
}

#[test]
fn rows_from_an_earlier_filter_are_deleted() {
    let cluster = Cluster::start();
    for (service, cache_bytes) in [("uncached_", "0"), ("cached_", "1000000")] {
        let mut sql = server(&cluster, service, cache_bytes);
        let queries = |limit: i32| {
            format!(
                "CREATE OR REPLACE TABLE big AS SELECT * FROM t WHERE v > {limit};
                 CREATE OR REPLACE TABLE sums AS SELECT k, SUM(v) AS v FROM s GROUP BY k HAVING SUM(v) > {limit};"
            )
        };
        sql.run(&format!(
            "CREATE STREAM s (k INT KEY, v INT) WITH (KAFKA_TOPIC='{service}', VALUE_FORMAT='JSON', PARTITIONS=1);
             CREATE TABLE t (k INT PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='{service}', VALUE_FORMAT='JSON');
             {}
             CREATE TABLE big_copy AS SELECT * FROM big;
             CREATE TABLE sums_copy AS SELECT * FROM sums;
             INSERT INTO s VALUES (1, 1);",
            queries(0)
        ));
        let wait_for = |expected: &str| {
            sql.wait_for("SELECT k, v FROM big_copy;", expected);
            sql.wait_for("SELECT k, v FROM sums_copy;", expected);
        };
        wait_for("[1,1]");
        // A restart ensures that the predecessors have stopped before the next update.
        sql.run(&queries(5));
        sql.stop();
        sql.start();
        sql.run("INSERT INTO s VALUES (1, 2); INSERT INTO s VALUES (2, 10);");
        for table in ["big_copy", "sums_copy"] {
            let query = format!("SELECT k, v FROM {table};");
            sql.wait_for(&query, "[2,10]");
            let rows = sql.request("/query", &body(&query)).1.to_string();
            assert!(!rows.contains("[1,"), "{service}{table}: {rows}");
        }
        sql.stop();
    }
    cluster.stop();
}

#[test]
fn a_rebuilt_table_loses_only_its_leftover_rows() {
    let cluster = Cluster::start();
    for (service, guarantee) in [("once_", "exactly_once_v2"), ("least_", "at_least_once")] {
        let mut config = cluster.config(service, "http://127.0.0.1:9", service);
        config.settings.insert("processing.guarantee".to_owned(), guarantee.to_owned());
        let mut sql = TestServer::new(&cluster, config);
        let table = |name: &str, rest: &str| {
            format!("CREATE OR REPLACE TABLE {name} AS SELECT v, COUNT(*) AS n FROM {rest};")
        };
        sql.run(&format!(
            "CREATE STREAM s (k INT KEY, v INT) WITH (KAFKA_TOPIC='{service}', VALUE_FORMAT='JSON', PARTITIONS=2);
             CREATE TABLE t (k INT PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='{service}', VALUE_FORMAT='JSON');
             {} {}
             INSERT INTO s VALUES (1, 1); INSERT INTO s VALUES (2, 2); INSERT INTO s VALUES (3, 3);",
            table("ksqldb", "t GROUP BY v"),
            table("kept", "s GROUP BY v"),
        ));
        let keys = |name: &str| format!("SELECT SUM(v) FROM {name};");
        for name in ["ksqldb", "kept"] {
            sql.wait_for(&keys(name), "[6]");
        }
        sql.run("TERMINATE ALL;");
        let response = sql.run(&table("kept", "s WHERE v > 1 GROUP BY v")).to_string();
        assert!(response.contains("keeps the earlier rows"), "{response}");
        let response = sql.run(&table("ksqldb", "t WHERE v > 1 GROUP BY v"));
        assert!(!response.to_string().contains("earlier rows"), "{response}");
        sql.wait_for(&keys("ksqldb"), "[5]");
        assert_eq!(deleted_keys(&cluster, &format!("{service}KSQLDB")), [vec![0, 0, 0, 1]]);
        let response = sql.run("CREATE TABLE lasting WITH (RETENTION_MS=5000) AS SELECT * FROM t;");
        assert!(response.to_string().contains("RETENTION_MS does not"), "{response}");
        sql.wait_for(&keys("kept"), "[6]");
        sql.stop();
    }
    cluster.stop();
}

/// Returns the keys of a topic's tombstones.
fn deleted_keys(cluster: &Cluster, topic: &str) -> Vec<Vec<u8>> {
    cluster.runtime.block_on(async {
        let mut consumer =
            Consumer::new(ConsumerConfig::new(&cluster.broker, None)).expect("valid");
        let partitions = [0, 1].map(|index| TopicPartition::new(topic, index));
        consumer.assign(&partitions).await.expect("assigned");
        consumer.seek_to_beginning(&partitions).expect("assigned");
        let mut records = Vec::new();
        for (partition, end) in consumer.end_offsets(&partitions).await.expect("offsets") {
            while consumer.position(&partition).await.expect("a position") < end {
                records.extend(consumer.poll(POLL_INTERVAL).await.expect("records"));
            }
        }
        let tombstones = records.into_iter().filter(|record| record.value.is_none());
        tombstones.filter_map(|record| Some(record.key?.to_vec())).collect()
    })
}
