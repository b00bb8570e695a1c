//! Standard queries that an earlier release has run from a queries file.

use ottla_client::TopicPartition;
use ottla_client::admin::OffsetAndMetadata;
use tempfile::TempDir;

use super::topics::create;
use super::views::wait_for_rows;
use super::*;

const APPLICATION: &str = "_confluent-ksql-file_query_";
const STREAM: &str = "CREATE STREAM s (k INT KEY, t BIGINT, d DECIMAL(4, 2))
    WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', TIMESTAMP='t');";

/// A cluster with the topic `s`, and the directory of a queries file.
struct Service {
    cluster: Cluster,
    directory: TempDir,
}

impl Service {
    /// `queries` have state. Each has its ID and the hash with which the earlier release has named
    /// its topics.
    fn new(partitions: i32, queries: &[&str]) -> Self {
        let directory = TempDir::new().expect("a temporary directory");
        let service = Self { cluster: Cluster::start(), directory };
        service.create_topic("s", partitions);
        for query in queries {
            service.create_topic(&format!("{APPLICATION}{query}-State-changelog"), partitions);
        }
        service
    }

    fn create_topic(&self, name: &str, partitions: i32) {
        let partitions = Some(partitions);
        create(
            &self.cluster,
            NewTopic { name: name.to_owned(), partitions, ..NewTopic::default() },
        );
    }

    fn commit(&self, id: &str, offset: i64) {
        let offset = OffsetAndMetadata { offset, ..OffsetAndMetadata::default() };
        let offsets = [(TopicPartition::new("s", 0), offset)];
        let group = format!("{APPLICATION}{id}");
        let altered = self.cluster.admin.alter_group_offsets(&group, &offsets);
        let altered = self.cluster.runtime.block_on(altered).expect("a response");
        assert!(altered.iter().all(|(_, outcome)| outcome.is_ok()), "{altered:?}");
    }

    fn config(&self, name: &str, statements: &str) -> SqlConfig {
        let file = self.directory.path().join(name);
        std::fs::write(&file, statements).expect("written");
        let mut config = self.cluster.config("file_", "", name);
        config.registry_url = None;
        config.queries_file = Some(file);
        config
    }

    fn start(&self, name: &str, statements: &str) -> TestServer<'_> {
        TestServer::new(&self.cluster, self.config(name, statements))
    }

    fn send(&self, topic: &str, key: i32, value: String) {
        let record = ProducerRecord::new(topic, value).with_key(key.to_be_bytes().to_vec());
        let sent = self.cluster.runtime.block_on(self.cluster.producer.send(record));
        self.cluster.runtime.block_on(sent.expect("accepted")).expect("written");
    }

    /// Writes rows of `s`, each with a key and a time.
    fn insert(&self, rows: &[(i32, i64)]) {
        for (key, time) in rows {
            self.send("s", *key, format!(r#"{{"T":{time},"D":{key}.5}}"#));
        }
    }
}

#[test]
fn queries_with_state_or_offsets_keep_running_and_a_new_one_is_refused() {
    let service = Service::new(1, &[]);
    let changelog = format!("{APPLICATION}CTAS_R_0_plan_8647dc68d7f4ac1b-State-changelog");
    service.create_topic(&changelog, 3);
    service.insert(&[(1, 10), (2, 20)]);
    service.commit("CSAS_NESTED_1", 1);
    for topic in ["t", "u"] {
        service.create_topic(topic, 1);
        service.send(topic, 1, r#"{"V":7}"#.to_owned());
    }
    let earlier = format!(
        "{STREAM}
         CREATE TABLE t (k INT PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');
         CREATE TABLE u (k INT PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='u', VALUE_FORMAT='JSON');
         CREATE TABLE r AS SELECT t.k, u.v FROM t JOIN u ON t.k = u.k;
         CREATE STREAM nested AS SELECT k, t FROM (SELECT * FROM s);"
    );
    for name in ["first", "second"] {
        let mut sql = service.start(name, &earlier);
        wait_for_rows(&sql, "SELECT * FROM r;", "[1,7]");
        wait_for_rows(&sql, "SELECT * FROM nested;", "[2,20]");
        for id in ["CTAS_R_0", "CSAS_NESTED_1"] {
            let explained = sql.run(&format!("EXPLAIN {id};")).to_string();
            assert!(explained.contains("Kind: standard query"), "{explained}");
        }
        sql.stop();
    }

    let added = format!("{earlier} CREATE STREAM added AS SELECT k, t FROM (SELECT * FROM s);");
    let runtime = &service.cluster.runtime;
    let server =
        runtime.block_on(SqlServer::start(service.config("third", &added))).expect("a server");
    let error = runtime.block_on(server.load()).expect_err("a new standard query");
    assert!(error.to_string().contains("CREATE MATERIALIZED VIEW ADDED AS"), "{error}");
    runtime.block_on(server.stop());
    service.cluster.stop();
}

#[test]
fn grace_period_of_a_window_leaves_earlier_steps_their_delay() {
    let service = Service::new(1, &["CTAS_COUNTS_0_plan_0917c6b61054e103"]);
    let statements = format!(
        "SET 'ottla.sql.watermark.delay.ms'='500'; {STREAM}
         CREATE TABLE counts AS SELECT t / 1000 AS g, COUNT(*) AS n
             FROM (SELECT *, LAG(k) OVER (ORDER BY t) AS previous FROM s)
             WINDOW TUMBLING (SIZE 1 SECOND, GRACE PERIOD 1 MINUTE) GROUP BY 1;"
    );
    let mut sql = service.start("first", &statements);
    service.insert(&[(1, 100), (2, 1600)]);
    wait_for_rows(&sql, "SELECT n FROM counts;", "[1]");
    service.insert(&[(3, 1400), (4, 3000)]);
    wait_for_rows(&sql, "SELECT n FROM counts;", "[1] [2]");
    sql.stop();
    service.cluster.stop();
}

#[test]
fn every_server_finds_every_key_and_window() {
    let service = Service::new(
        4,
        &[
            "CTAS_AMOUNTS_0_plan_ef24bc430f9ea3bd",
            "CTAS_SECONDS_1_plan_ce181055024cfa64",
            "CTAS_VISITS_2_plan_d987aab40d903532",
        ],
    );
    let statements = format!(
        "SET 'ottla.sql.watermark.idle.ms'='100'; {STREAM}
         CREATE TABLE amounts AS SELECT DISTINCT d FROM s;
         CREATE TABLE seconds AS SELECT k, COUNT(DISTINCT d) AS n FROM s WINDOW TUMBLING (SIZE 1 SECOND, GRACE PERIOD 1 HOUR) GROUP BY k;
         CREATE TABLE visits AS SELECT k, COUNT(DISTINCT d) AS n FROM s WINDOW SESSION (1 SECOND, GRACE PERIOD 1 HOUR) GROUP BY k;"
    );
    let settings =
        [("num.standby.replicas", "1"), ("ksql.query.pull.enable.standby.reads", "true")];
    let [mut first, mut second] = ["first", "second"].map(|name| {
        let mut config = service.config(name, &statements);
        config.settings.extend(settings.map(|(key, value)| (key.to_owned(), value.to_owned())));
        TestServer::new(&service.cluster, config)
    });
    for time in [0, 1800, 900] {
        service.insert(&Vec::from_iter((1..7).map(|key| (key, time))));
    }
    let expect = |sql: &TestServer<'_>| {
        wait_for_rows(sql, "SELECT * FROM amounts WHERE d < 3;", "[1.50] [2.50]");
        for key in 1..7 {
            let lookup = format!("SELECT * FROM amounts WHERE d = {key}.5;");
            wait_for_rows(sql, &lookup, &format!("[{key}.50]"));
            let windows =
                |table| format!("SELECT WINDOWSTART, WINDOWEND, n FROM {table} WHERE k = {key};");
            wait_for_rows(sql, &windows("seconds"), "[0,1000,1] [1000,2000,1]");
            wait_for_rows(sql, &windows("visits"), "[0,1800,1]");
        }
    };
    expect(&first);
    expect(&second);
    first.stop();
    expect(&second);
    second.stop();
    service.cluster.stop();
}

#[test]
fn windows_expire_only_from_a_table_that_was_created_with_a_retention() {
    let service = Service::new(
        1,
        &[
            "CTAS_EXPIRING_0_plan_0ac2e1a15b248d00",
            "CTAS_KEPT_1_plan_0ac2e1a15b248d00",
            "CTAS_OLD_2_plan_0ac2e1a15b248d00",
        ],
    );
    service.create_topic("old", 1);
    let windows = "AS SELECT window_start, window_end, SUM(k) AS total
        FROM TABLE(TUMBLE(TABLE s, DESCRIPTOR(t), INTERVAL '1' SECOND)) GROUP BY 1, 2;";
    let statements = format!(
        "SET 'ottla.sql.watermark.delay.ms'='0'; {STREAM}
         CREATE TABLE expiring WITH (RETENTION_MS=5000) {windows}
         CREATE TABLE kept {windows}
         CREATE TABLE old WITH (KAFKA_TOPIC='old', RETENTION_MS=5000) {windows}"
    );
    let mut sql = service.start("first", &statements);
    service.insert(&[(1, 100), (2, 8100)]);
    wait_for_rows(&sql, "SELECT total FROM expiring;", "[1]");
    sql.stop();
    sql.start();
    service.insert(&[(3, 9100), (4, 10100)]);
    wait_for_rows(&sql, "SELECT total FROM expiring;", "[2] [3]");
    wait_for_rows(&sql, "SELECT total FROM kept;", "[1] [2] [3]");
    wait_for_rows(&sql, "SELECT total FROM old;", "[1] [2] [3]");
    sql.stop();
    service.cluster.stop();
}
