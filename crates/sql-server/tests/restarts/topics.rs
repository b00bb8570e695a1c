//! Tests for topics that are recreated, gain partitions or have a custom configuration during a
//! service's lifetime.

use std::path::Path;

use ottla_client::admin::{
    ConfigResource, ConfigResourceKind, DescribeConfigsOptions, NewPartitions, TopicRef,
};

use super::*;

pub(super) fn create(cluster: &Cluster, topic: NewTopic) {
    let created = cluster.runtime.block_on(async {
        cluster.admin.create_topics(&[topic], Default::default()).await.expect("a response")
    });
    assert!(created.iter().all(|(_, created)| created.is_ok()), "{created:?}");
}

pub(super) fn delete(cluster: &Cluster, topic: &str) {
    let topics = [TopicRef::Name(topic.to_owned())];
    let deleted =
        cluster.runtime.block_on(cluster.admin.delete_topics(&topics)).expect("a response");
    assert!(deleted.iter().all(|(_, deleted)| deleted.is_ok()), "{deleted:?}");
}

/// Writes rows with key 1 to a partition.
pub(super) fn write(cluster: &Cluster, topic: &str, partition: i32, rows: usize) {
    cluster.runtime.block_on(async {
        // Use a new producer, because the shared producer may have cached the old topic.
        let producer =
            ottla_client::Producer::new(ottla_client::ProducerConfig::new(&cluster.broker))
                .expect("valid");
        for _ in 0..rows {
            let record = ProducerRecord::new(topic, r#"{"V":1}"#).with_key(vec![0, 0, 0, 1]);
            let sent = producer.send(record.with_partition(partition)).await;
            sent.expect("accepted").await.expect("written");
        }
    });
}

/// Starts a server whose queries start at the latest offset and detect topic changes immediately.
fn latest<'c>(cluster: &'c Cluster, service: &str) -> TestServer<'c> {
    let mut config = cluster.config(service, "http://127.0.0.1:9", service);
    for (key, value) in [("auto.offset.reset", "latest"), ("metadata.max.age.ms", "200")] {
        config.settings.insert(key.to_owned(), value.to_owned());
    }
    TestServer::new(cluster, config)
}

pub(super) fn wait_until(condition: impl Fn() -> bool, what: &str) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < WAIT_TIMEOUT, "{what}");
        std::thread::sleep(POLL_INTERVAL);
    }
}

#[test]
fn recreated_topics_and_new_partitions_are_read_in_full() {
    const COUNT: &str = "SELECT n FROM c WHERE x = 1;";
    let cluster = Cluster::start();
    let mut sql = latest(&cluster, "renewed_");
    sql.run(
        "CREATE STREAM a (x INT KEY, v INT) WITH (KAFKA_TOPIC='renewed', VALUE_FORMAT='JSON', PARTITIONS=1);
         CREATE TABLE c AS SELECT x, COUNT(*) AS n FROM a GROUP BY x;
         CREATE STREAM b (x INT KEY, v INT) WITH (KAFKA_TOPIC='grown', VALUE_FORMAT='JSON', PARTITIONS=1);
         CREATE STREAM d AS SELECT * FROM b;",
    );
    wait_until(|| sql.server.as_ref().expect("a server").is_running(), "the queries do not run");
    write(&cluster, "renewed", 0, 2);
    sql.wait_for(COUNT, "[2]");
    // The new topic has records at the same offsets as the old one.
    let topic =
        || NewTopic { name: "renewed".to_owned(), partitions: Some(1), ..NewTopic::default() };
    delete(&cluster, "renewed");
    create(&cluster, topic());
    write(&cluster, "renewed", 0, 5);
    sql.wait_for(COUNT, "[7]");
    // This time the query notices that the topic is missing.
    delete(&cluster, "renewed");
    let has_cause = |(id, cause): &(String, Option<String>)| id == "CTAS_C_1" && cause.is_some();
    let misses = || sql.queries().iter().any(has_cause);
    wait_until(misses, "the query does not say that its topic is missing");
    create(&cluster, topic());
    write(&cluster, "renewed", 0, 3);
    sql.wait_for(COUNT, "[10]");

    let grown = NewPartitions { topic: "grown".to_owned(), total: 3, assignments: None };
    let grown = cluster.runtime.block_on(cluster.admin.create_partitions(&[grown], false));
    assert!(grown.expect("a response").iter().all(|(_, grown)| grown.is_ok()));
    write(&cluster, "grown", 2, 4);
    wait_until(
        || {
            let (_, rows) = sql.request("/query", &body("SELECT v FROM d;"));
            rows.to_string().matches(r#""columns":[1]"#).count() == 4
        },
        "rows of the new partition are missing",
    );
    sql.stop();
    cluster.stop();
}

#[test]
fn paused_queries_stay_paused_and_queryable_after_a_restart() {
    let cluster = Cluster::start();
    let mut sql =
        TestServer::new(&cluster, cluster.config("paused_", "http://127.0.0.1:9", "paused"));
    sql.run(
        "CREATE STREAM a (x INT KEY, v INT) WITH (KAFKA_TOPIC='paused', VALUE_FORMAT='JSON', PARTITIONS=1);
         CREATE TABLE c AS SELECT x, COUNT(*) AS n FROM a GROUP BY x;
         CREATE TABLE d AS SELECT x, SUM(v) AS total FROM a GROUP BY x;",
    );
    write(&cluster, "paused", 0, 1);
    for query in ["SELECT n FROM c WHERE x = 1;", "SELECT total FROM d WHERE x = 1;"] {
        sql.wait_for(query, "[1]");
    }
    sql.run("PAUSE CTAS_C_1;");
    let state = sql.config.settings["state.dir"].clone();
    sql.stop();
    // One table has lost its files, and the other has corrupt files.
    let directory =
        |query: &str| Path::new(&state).join(format!("_confluent-ksql-paused_query_{query}"));
    std::fs::remove_dir_all(directory("CTAS_C_1")).expect("stores");
    assert!(corrupt_files(&directory("CTAS_D_2")) > 0);
    sql.start();
    write(&cluster, "paused", 0, 1);
    sql.wait_for("SELECT total FROM d WHERE x = 1;", "[2]");
    sql.wait_for("SELECT n FROM c WHERE x = 1;", "[1]");
    let queries = sql.run("SHOW QUERIES;").to_string();
    assert_eq!(queries.matches(r#""state":"PAUSED""#).count(), 1, "{queries}");
    sql.run("RESUME CTAS_C_1;");
    sql.wait_for("SELECT n FROM c WHERE x = 1;", "[2]");
    sql.stop();
    cluster.stop();
}

/// Overwrites state store files with garbage, as a power failure might. Returns the number of
/// files.
fn corrupt_files(directory: &Path) -> usize {
    let mut broken = 0;
    for entry in std::fs::read_dir(directory).expect("a temporary directory").flatten() {
        let path = entry.path();
        if path.is_dir() {
            broken += corrupt_files(&path);
        } else if directory.ends_with("fjall") && !path.ends_with("lock") {
            std::fs::write(path, "nonsense").expect("written");
            broken += 1;
        }
    }
    broken
}

#[test]
fn existing_command_topic_gets_unlimited_retention() {
    let cluster = Cluster::start();
    let name = command_topic("kept_");
    let configs = [("retention.ms", "3600000"), ("cleanup.policy", "compact,delete")];
    let configs = configs.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    create(
        &cluster,
        NewTopic { name: name.clone(), partitions: Some(1), configs, ..NewTopic::default() },
    );
    let mut sql = TestServer::new(&cluster, cluster.config("kept_", "http://127.0.0.1:9", "kept"));
    let resource = ConfigResource { kind: ConfigResourceKind::Topic, name };
    let options = DescribeConfigsOptions::default();
    let described = cluster.admin.describe_configs(std::slice::from_ref(&resource), &options);
    let described = cluster.runtime.block_on(described).expect("a response").remove(0).1;
    let entries = described.expect("a topic");
    let value = |key: &str| entries.iter().find(|entry| entry.name == key)?.value.clone();
    assert_eq!(value("retention.ms").as_deref(), Some("-1"));
    assert_eq!(value("cleanup.policy").as_deref(), Some("delete"));

    // With substitution disabled, variable references are literal text. The description shows the
    // last statement.
    let properties = r#""streamsProperties":{"ksql.variable.substitution.enable":"false"}"#;
    let create = |start: &str, value: &str| {
        let statement = format!(
            "{start} STREAM a (x INT, {value}) WITH (KAFKA_TOPIC='kept', VALUE_FORMAT='JSON', PARTITIONS=1);"
        );
        let text = ottla_sql::json::text(statement);
        let (status, response) =
            sql.request("/ksql", &format!(r#"{{"ksql":{text},{properties}}}"#));
        assert_eq!(status, 200, "{response}");
    };
    create("CREATE", "`${v}` INT");
    create("CREATE OR REPLACE", "`${v}` INT, w INT");
    let described = |sql: &TestServer<'_>| {
        let response = sql.run("DESCRIBE a;").elements()[0].to_string();
        assert!(response.contains("${v}") && response.contains("CREATE OR REPLACE"), "{response}");
    };
    described(&sql);
    sql.stop();
    sql.start();
    described(&sql);
    sql.stop();
    cluster.stop();
}

#[test]
fn deleted_output_topic_does_not_delay_a_stop_or_lose_rows() {
    stop_without_output_topic("at_least_once");
    stop_without_output_topic("exactly_once_v2");
}

fn stop_without_output_topic(guarantee: &str) {
    let cluster = Cluster::start();
    let mut sql = latest(&cluster, "blocked_");
    sql.run(&format!(
        "SET 'processing.guarantee'='{guarantee}';
         CREATE STREAM a (x INT KEY, v INT) WITH (KAFKA_TOPIC='blocked', VALUE_FORMAT='JSON', PARTITIONS=1);
         CREATE TABLE c WITH (KAFKA_TOPIC='C') AS SELECT x, MAX(v) AS n FROM a GROUP BY x;
         CREATE STREAM written (x INT KEY, n INT) WITH (KAFKA_TOPIC='C', VALUE_FORMAT='JSON', PARTITIONS=1);
         INSERT INTO a VALUES (1, 1);",
    ));
    sql.wait_for("SELECT n FROM written;", "[1]");
    delete(&cluster, "C");
    sql.run("INSERT INTO a VALUES (1, 2);");
    sql.wait_for("SELECT n FROM c WHERE x = 1;", "[2]");
    let started_at = Instant::now();
    sql.stop();
    assert!(started_at.elapsed() < Duration::from_secs(30), "the query did not stop");

    create(&cluster, NewTopic { name: "C".to_owned(), partitions: Some(1), ..NewTopic::default() });
    sql.start();
    sql.wait_for("SELECT n FROM written;", "[2]");
    sql.stop();
    cluster.stop();
}

#[test]
fn a_join_reports_a_key_in_an_unexpected_partition() {
    let cluster = Cluster::start();
    let mut sql = TestServer::new(&cluster, cluster.config("key_", "http://127.0.0.1:9", "key"));
    let with =
        |topic: &str| format!("WITH (KAFKA_TOPIC='{topic}', VALUE_FORMAT='JSON', PARTITIONS=2)");
    sql.run(&format!(
        "CREATE STREAM s (k INT KEY, v INT) {}; CREATE TABLE t (k INT PRIMARY KEY, v INT) {};",
        with("s"),
        with("t")
    ));
    // Both producers have the same partitioner, which is not Java's.
    let partition = 1 - ottla_client::wire::murmur2::partition_for_key(&[0, 0, 0, 1], 2);
    write(&cluster, "t", partition, 1);
    write(&cluster, "s", partition, 1);
    sql.run(
        "SET 'ksql.repartition.sources'='false';
         CREATE STREAM agreed AS SELECT s.k, t.v FROM s JOIN t ON s.k = t.k;
         CREATE STREAM rekeyed AS SELECT s.v, t.v FROM s JOIN t ON s.v = t.k;",
    );
    wait_until(|| sql.queries()[1].1.is_some(), "the misplaced key is not reported");
    let queries = sql.queries();
    assert!(
        queries[1].1.as_ref().is_some_and(|cause| cause.contains("partitioner")),
        "{queries:?}"
    );
    assert_eq!(queries[0].1, None);
    sql.stop();
    cluster.stop();
}
