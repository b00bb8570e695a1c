//! Materialized views across restarts, servers and partition counts, read with pull queries.

use ottla_client::admin::NewPartitions;

use super::topics::{create, delete, wait_until, write};
use super::*;

pub(super) fn server<'c>(
    cluster: &'c Cluster,
    directory: &str,
    settings: &[(&str, &str)],
) -> TestServer<'c> {
    let mut config = cluster.config("standard_", "", directory);
    config.registry_url = None;
    config
        .settings
        .extend(settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
    TestServer::new(cluster, config)
}

/// Waits until a pull query returns exactly these rows, which are sorted as text.
pub(super) fn wait_for_rows(sql: &TestServer<'_>, query: &str, expected: &str) {
    let start = Instant::now();
    loop {
        let (status, response) = sql.request("/query", &body(query));
        let rows = response.elements().iter().filter_map(|part| part.get("row")?.get("columns"));
        let mut rows: Vec<_> = rows.map(Json::to_string).collect();
        rows.sort();
        if status == 200 && rows.join(" ") == expected {
            return;
        }
        assert!(start.elapsed() < WAIT_TIMEOUT, "{query}: {response} instead of {expected}");
        std::thread::sleep(POLL_INTERVAL);
    }
}

#[test]
fn state_is_restored_and_deleted_with_its_query() {
    let cluster = Cluster::start();
    let mut sql = server(&cluster, "first", &[]);
    sql.run(
            "CREATE TABLE t (k INT PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON', PARTITIONS=3);
             CREATE MATERIALIZED VIEW totals AS SELECT MIN(v) AS low, COUNT(DISTINCT v) AS n FROM t;
             CREATE MATERIALIZED VIEW pairs AS SELECT a.k AS x, b.k AS y FROM t a JOIN t b ON a.v = b.v AND a.k < b.k;
             CREATE MATERIALIZED VIEW top AS SELECT rn, v FROM (SELECT v, ROW_NUMBER() OVER (ORDER BY v) AS rn FROM t) WHERE rn <= 2;
             INSERT INTO t VALUES (1, 10); INSERT INTO t VALUES (2, 10); INSERT INTO t VALUES (3, 30);",
        );
    let expect = |sql: &TestServer<'_>, totals, pairs, top| {
        wait_for_rows(sql, "SELECT low, n FROM totals;", totals);
        wait_for_rows(sql, "SELECT * FROM pairs;", pairs);
        wait_for_rows(sql, "SELECT * FROM pairs WHERE x = 1 AND y IN (2, 3);", pairs);
        wait_for_rows(sql, "SELECT * FROM top WHERE rn IN (1, 2);", top);
    };
    expect(&sql, "[10,2]", "[1,2]", "[1,10] [2,10]");
    sql.stop();
    sql.start();
    sql.run("INSERT INTO t VALUES (1, 30);");
    expect(&sql, "[10,2]", "[1,3]", "[1,10] [2,30]");
    sql.stop();
    // This server has no local state.
    let mut sql = server(&cluster, "second", &[]);
    sql.run("INSERT INTO t VALUES (2, 40);");
    expect(&sql, "[30,2]", "[1,3]", "[1,30] [2,30]");
    let described = sql.run("EXPLAIN VIEW_PAIRS_2; DESCRIBE pairs EXTENDED;").to_string();
    for expected in ["Kind: standard query", r#""sources":["T"]"#, r#""kafkaTopic":"t""#] {
        assert!(described.contains(expected), "{described}");
    }
    sql.run("TERMINATE ALL;");
    wait_until(
        || !sql.run("SHOW ALL TOPICS;").to_string().contains("query_"),
        "internal topics remain",
    );
    sql.stop();
    cluster.stop();
}

#[test]
fn rows_that_wait_for_the_watermark_survive_a_move() {
    let cluster = Cluster::start();
    let mut sql = server(&cluster, "first", &[]);
    sql.run(
        "CREATE STREAM s (k INT KEY, t BIGINT, WATERMARK FOR t AS t - INTERVAL '0' SECOND) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1);
         CREATE MATERIALIZED VIEW counts AS SELECT window_start, window_end, COUNT(*) AS n
             FROM TABLE(TUMBLE(TABLE s, DESCRIPTOR(t), INTERVAL '1' SECOND)) GROUP BY 1, 2 EMIT FINAL;
         CREATE MATERIALIZED VIEW firsts AS SELECT k, t
             FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY t) AS rn FROM s) WHERE rn = 1 EMIT FINAL;
         CREATE MATERIALIZED VIEW lasts AS SELECT t, SUM(k) OVER (ORDER BY t) AS total FROM s WHERE NOT EXISTS
             (SELECT 1 FROM s n WHERE k = s.k AND t > s.t AND t <= s.t + INTERVAL '1' SECOND) EMIT FINAL;
         INSERT INTO s VALUES (1, 100); INSERT INTO s VALUES (2, 1200); INSERT INTO s VALUES (3, 1300);",
    );
    let expect = |sql: &TestServer<'_>, counts, firsts, lasts| {
        wait_for_rows(sql, "SELECT n FROM counts;", counts);
        wait_for_rows(sql, "SELECT t FROM firsts WHERE k IN (2, 3);", firsts);
        wait_for_rows(sql, "SELECT DISTINCT t, total FROM lasts;", lasts);
    };
    expect(&sql, "[1]", "[1200]", "[100,1]");
    sql.stop();
    let mut sql = server(&cluster, "second", &[]);
    sql.run("INSERT INTO s VALUES (2, 1400); INSERT INTO s VALUES (4, 2401);");
    expect(&sql, "[1] [3]", "[1200] [1300]", "[100,1] [1300,4] [1400,6]");

    let unlisted = "SELECT k FROM firsts WHERE k + 2 NOT IN (SELECT k FROM s);";
    wait_for_rows(&sql, unlisted, "[3]");
    sql.run("INSERT INTO s (t) VALUES (2401);");
    wait_for_rows(&sql, unlisted, "");
    sql.stop();
    cluster.stop();
}

#[test]
fn a_deleted_repartition_topic_is_reported_as_a_gap() {
    let cluster = Cluster::start();
    let mut sql = server(&cluster, "first", &[]);
    sql.run(
        "CREATE STREAM s (k INT KEY, v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1);
         CREATE MATERIALIZED VIEW c AS SELECT COUNT(*) AS n FROM s;
         INSERT INTO s VALUES (1, 1);",
    );
    wait_for_rows(&sql, "SELECT n FROM c;", "[1]");
    sql.stop();
    delete(&cluster, "_confluent-ksql-standard_query_VIEW_C_1-Shuffle-repartition");
    sql.start();
    sql.run("INSERT INTO s VALUES (1, 1);");
    wait_for_rows(&sql, "SELECT n FROM c;", "[2]");
    wait_until(
        || sql.run("EXPLAIN VIEW_C_1;").to_string().contains("repartition was deleted"),
        "no gap is reported",
    );
    sql.stop();
    cluster.stop();
}

#[test]
fn added_partitions_need_no_repair() {
    const TOTAL: &str = "CREATE MATERIALIZED VIEW c AS SELECT x, COUNT(*) FILTER (WHERE v = 1) AS n FROM a GROUP BY x;";
    let cluster = Cluster::start();
    let mut sql = server(&cluster, "grown", &[("metadata.max.age.ms", "200")]);
    sql.run("CREATE STREAM a (x INT KEY, v INT) WITH (KAFKA_TOPIC='a', VALUE_FORMAT='JSON', PARTITIONS=2);");
    sql.run(TOTAL);
    write(&cluster, "a", 0, 2);
    wait_for_rows(&sql, "SELECT n FROM c WHERE x = 1;", "[2]");
    let grown = NewPartitions { topic: "a".to_owned(), total: 3, assignments: None };
    let grown = cluster.runtime.block_on(cluster.admin.create_partitions(&[grown], false));
    assert!(grown.expect("a response").iter().all(|(_, grown)| grown.is_ok()));
    write(&cluster, "a", 2, 3);
    wait_for_rows(&sql, "SELECT n FROM c WHERE x = 1;", "[5]");
    sql.stop();
    write(&cluster, "a", 2, 1);
    sql.start();
    wait_for_rows(&sql, "SELECT n FROM c WHERE x = 1;", "[6]");
    assert_eq!(sql.queries(), running(&["VIEW_C_1"]));
    sql.stop();
    cluster.stop();
}

const LOOKUP: &str = "
    CREATE STREAM s (k INT KEY, v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1);
    CREATE TABLE t (k INT PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON', PARTITIONS=2);
    CREATE MATERIALIZED VIEW j AS SELECT COUNT(*) AS n, COUNT(t.v) AS matched FROM s
        LEFT JOIN t FOR SYSTEM_TIME AS OF s.ROWTIME AS t ON s.k = t.k;";

#[test]
fn joins_and_windows_wait_for_an_open_transaction() {
    let cluster = Cluster::start();
    let mut sql = server(&cluster, "open", &[]);
    sql.run(LOOKUP);
    sql.run(
        "SET 'ottla.sql.watermark.idle.ms'='100';
         CREATE STREAM e (k INT KEY, t BIGINT, WATERMARK FOR t AS t - INTERVAL '0' SECOND) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');
         CREATE MATERIALIZED VIEW w AS SELECT k, COUNT(*) AS n FROM TABLE(TUMBLE(TABLE e, DESCRIPTOR(t), INTERVAL '1' SECOND))
             GROUP BY k, window_start, window_end EMIT FINAL;",
    );
    let record = |partition, time: i64| {
        let value = format!(r#"{{"V":1,"T":{time}}}"#);
        ProducerRecord::new("t", value).with_key(vec![0, 0, 0, 1]).with_partition(partition)
    };
    let transactional = cluster.runtime.block_on(async {
        let mut config = ottla_client::ProducerConfig::new(&cluster.broker);
        let plain = ottla_client::Producer::new(config.clone()).expect("valid");
        config.transactional_id = Some("open".to_owned());
        let transactional = ottla_client::Producer::new(config).expect("valid");
        transactional.init_transactions().await.expect("initialized");
        transactional.begin_transaction().expect("started");
        for (producer, partition, time) in
            [(&transactional, 0, 1), (&plain, 1, 2), (&plain, 1, 9000)]
        {
            producer.send(record(partition, time)).await.expect("accepted").await.expect("written");
        }
        transactional
    });
    write(&cluster, "s", 0, 1);
    let is_waiting = |statement| sql.run(statement).to_string().contains("join is waiting");
    wait_until(|| is_waiting("SHOW QUERIES;"), "the wait is not reported");
    assert!(is_waiting("EXPLAIN VIEW_J_2;"));

    cluster.runtime.block_on(transactional.commit_transaction()).expect("committed");
    wait_for_rows(&sql, "SELECT n, matched FROM j;", "[1,1]");
    wait_for_rows(&sql, "SELECT n FROM w;", "[2]");
    assert!(!is_waiting("SHOW QUERIES;"));
    sql.stop();
    cluster.stop();
}

#[test]
fn join_follows_the_partition_count_of_its_sources() {
    const COUNTS: &str = "SELECT n, matched FROM j;";
    let cluster = Cluster::start();
    let mut sql = server(&cluster, "shrunk", &[]);
    sql.run(LOOKUP);
    write(&cluster, "s", 0, 1);
    wait_for_rows(&sql, COUNTS, "[1,0]");

    delete(&cluster, "t");
    create(&cluster, NewTopic { name: "t".to_owned(), partitions: Some(1), ..NewTopic::default() });
    write(&cluster, "t", 0, 1);
    write(&cluster, "s", 0, 1);
    wait_for_rows(&sql, COUNTS, "[2,1]");

    let grown = NewPartitions { topic: "s".to_owned(), total: 2, assignments: None };
    let grown = cluster.runtime.block_on(cluster.admin.create_partitions(&[grown], false));
    assert!(grown.expect("a response").iter().all(|(_, grown)| grown.is_ok()));
    write(&cluster, "s", 1, 1);
    wait_for_rows(&sql, COUNTS, "[3,2]");
    sql.stop();
    cluster.stop();
}

#[test]
fn local_state_is_discarded_only_if_it_may_have_missed_tombstones() {
    let cluster = Cluster::start();
    let settings = [("ksql.streams.topic.delete.retention.ms", "1")];
    let mut first = server(&cluster, "first", &settings);
    first.run(
        "CREATE TABLE t (k INT PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON', PARTITIONS=1);
         CREATE MATERIALIZED VIEW totals AS SELECT SUM(v) AS total FROM t;
         INSERT INTO t VALUES (1, 10);",
    );
    wait_for_rows(&first, "SELECT total FROM totals;", "[10]");
    first.stop();
    let state_dir = &first.config.settings["state.dir"];
    let query_dir = std::fs::read_dir(state_dir).expect("a directory").next().expect("a query");
    let marker = query_dir.expect("an entry").path().join("1_0").join("marker");
    std::fs::write(&marker, "").expect("the task has a directory");

    first.start();
    // Only a new result shows that the task has opened its state.
    first.run("INSERT INTO t VALUES (1, 15);");
    wait_for_rows(&first, "SELECT total FROM totals;", "[15]");
    first.stop();
    assert!(marker.exists(), "the changelog had not grown");

    let mut second = server(&cluster, "second", &settings);
    second.run("INSERT INTO t VALUES (1, 20);");
    wait_for_rows(&second, "SELECT total FROM totals;", "[20]");
    second.stop();
    first.start();
    first.run("INSERT INTO t VALUES (2, 5);");
    wait_for_rows(&first, "SELECT total FROM totals;", "[25]");
    first.stop();
    assert!(!marker.exists());
    cluster.stop();
}
