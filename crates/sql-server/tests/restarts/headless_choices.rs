//! A queries file gives new statements today's defaults, and keeps those of the others.

use std::path::Path;

use ottla_client::wire::murmur2::partition_for_key;

use super::topics::{create, write};
use super::*;

const STATEMENTS: &str = "
    CREATE STREAM s (k INT KEY, v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=2);
    CREATE TABLE t (k INT PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON', PARTITIONS=2);
    CREATE STREAM joined AS SELECT s.k, t.v FROM s JOIN t ON s.k = t.k;
    CREATE STREAM unkeyed AS SELECT v FROM s PARTITION BY NULL;";

fn topic(cluster: &Cluster, name: &str, partitions: i32) {
    let partitions = Some(partitions);
    create(cluster, NewTopic { name: name.to_owned(), partitions, ..NewTopic::default() });
}

fn start<'c>(cluster: &'c Cluster, file: &Path, registry: &str, state: &str) -> TestServer<'c> {
    let mut config = cluster.config("file_", registry, state);
    config.settings.remove("processing.guarantee");
    config.queries_file = Some(file.to_owned());
    TestServer::new(cluster, config)
}

fn shows(sql: &TestServer<'_>, statement: &str, expected: &str) -> bool {
    sql.run(statement).to_string().contains(expected)
}

/// Returns true if a query that has written a row uses transactions.
fn is_transactional(cluster: &Cluster, query: &str) -> bool {
    let listed = cluster.runtime.block_on(cluster.admin.list_transactions(&Default::default()));
    format!("{:?}", listed.expect("a response")).contains(query)
}

#[test]
fn new_queries_keep_their_choices_when_the_evidence_is_gone() {
    let cluster = Cluster::start();
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("queries.sql");
    std::fs::write(&file, STATEMENTS).expect("written");
    ["s", "t"].into_iter().for_each(|name| topic(&cluster, name, 2));
    let expected = partition_for_key(&[0, 0, 0, 1], 2);
    write(&cluster, "t", 1 - expected, 1);
    for (state, count) in [("first", "[1]"), ("second", "[2]")] {
        let mut sql = start(&cluster, &file, "", state);
        write(&cluster, "s", expected, 1);
        sql.wait_for("SELECT COUNT(*) FROM joined;", count);
        sql.wait_for("SELECT COUNT(*) FROM unkeyed;", count);
        assert!(shows(&sql, "EXPLAIN CSAS_JOINED_0;", "repartition"), "{state}");
        assert!(shows(&sql, "DESCRIBE unkeyed;", r#""keyFormat":"NONE""#), "{state}");
        assert!(is_transactional(&cluster, "CSAS_JOINED_0"));
        sql.stop();
        // The misplaced key is no longer among the latest ones.
        let deletion = [(ottla_client::TopicPartition::new("t", 1 - expected), 1)];
        cluster.runtime.block_on(cluster.admin.delete_records(&deletion)).expect("deleted");
    }
    cluster.stop();
}

#[test]
fn statements_that_an_earlier_release_has_run_keep_their_rules() {
    let cluster = Cluster::start();
    let registry = cluster.registry(1, "127.0.0.1:0");
    let address = registry.addresses[0].to_string();
    let schema = r#"{"schemaType":"PROTOBUF","schema":"syntax = \"proto3\"; message E { oneof kind { string a = 1; } }"}"#;
    let path = "/subjects/events-value/versions";
    assert_eq!(cluster.send(&address, Method::POST, path, "*/*", schema.to_owned()).0, 200);
    ["s", "t", "events"].into_iter().for_each(|name| topic(&cluster, name, 2));
    let misplaced = 1 - partition_for_key(&[0, 0, 0, 1], 2);
    write(&cluster, "t", misplaced, 1);
    write(&cluster, "s", misplaced, 1);
    // Each query of an earlier release has left at least its progress topic.
    for query in ["CSAS_JOINED_0", "CSAS_UNKEYED_1"] {
        topic(&cluster, &format!("_confluent-ksql-file_query_{query}-ottla-progress-changelog"), 1);
    }
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("queries.sql");
    let events = |name| {
        format!("CREATE STREAM {name} WITH (KAFKA_TOPIC='events', VALUE_FORMAT='PROTOBUF');")
    };
    let earlier = format!("{STATEMENTS} {}", events("earlier"));
    let extended = format!("{earlier} {} CREATE STREAM added AS SELECT * FROM s;", events("later"));
    for (state, statements) in [("first", &earlier), ("second", &extended)] {
        std::fs::write(&file, statements).expect("written");
        let mut sql = start(&cluster, &file, &format!("http://{address}"), state);
        sql.wait_for("SELECT COUNT(*) FROM joined;", "[1]");
        assert!(!shows(&sql, "EXPLAIN CSAS_JOINED_0;", "repartition"), "{state}");
        assert!(shows(&sql, "DESCRIBE unkeyed;", r#""keyFormat":"KAFKA""#), "{state}");
        assert!(!shows(&sql, "DESCRIBE earlier;", "KIND_0"), "{state}");
        assert!(!is_transactional(&cluster, "CSAS_JOINED_0"));
        if *statements == extended {
            sql.wait_for("SELECT COUNT(*) FROM added;", "[1]");
            assert!(is_transactional(&cluster, "CSAS_ADDED_2"));
            assert!(shows(&sql, "DESCRIBE later;", "KIND_0"));
        }
        sql.stop();
    }
    cluster.runtime.block_on(registry.stop());
    cluster.stop();
}
