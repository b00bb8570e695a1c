//! Joins that an earlier release did not co-partition are flagged, and the suggested statements
//! repair them.

use super::*;

const SERVICE: &str = "repair_";

/// The name, kind, key format and partition count of each source.
const SOURCES: [(&str, &str, &str, i32); 6] = [
    ("customers", "TABLE", "KAFKA", 4),
    ("regions", "TABLE", "KAFKA", 1),
    ("accounts", "TABLE", "AVRO", 4),
    ("orders", "TABLE", "KAFKA", 4),
    ("visits", "STREAM", "KAFKA", 4),
    ("payments", "STREAM", "KAFKA", 4),
];

/// Waits until a stream or table has the expected number of rows.
fn wait_for_rows(sql: &TestServer<'_>, source: &str, expected: usize) {
    let start = Instant::now();
    loop {
        let response =
            sql.request("/query", &body(&format!("SELECT * FROM {source};"))).1.to_string();
        if response.matches(r#""columns""#).count() == expected {
            return;
        }
        assert!(start.elapsed() < WAIT_TIMEOUT, "{source}: {response} instead of {expected} rows");
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Writes the sources and queries as a release without plans did, and creates their topics.
fn write_earlier_statements(cluster: &Cluster) {
    create_topics(cluster, SERVICE);
    let sinks = ["FOREIGN_KEY", "READER", "THREE", "ONE_PARTITION", "REGISTRY"]
        .map(|name| (format!("{SERVICE}{name}"), 4));
    let sources = SOURCES.map(|(name, _, _, partitions)| (name.to_owned(), partitions));
    let topic =
        |(name, partitions)| NewTopic { name, partitions: Some(partitions), ..NewTopic::default() };
    let topics: Vec<_> = sources.into_iter().chain(sinks).map(topic).collect();
    cluster
        .runtime
        .block_on(cluster.admin.create_topics(&topics, Default::default()))
        .expect("topics");
    let sources = SOURCES.map(|(name, kind, format, partitions)| {
        let key = if kind == "STREAM" { "KEY" } else { "PRIMARY KEY" };
        format!(
            "CREATE {kind} {name} (id INT {key}, c INT)
             WITH (KAFKA_TOPIC='{name}', KEY_FORMAT='{format}', VALUE_FORMAT='JSON', PARTITIONS={partitions});"
        )
    });
    write_legacy_commands(cluster, SERVICE, &sources.each_ref().map(String::as_str));
    let queries = [
        "CREATE TABLE IF NOT EXISTS foreign_key AS -- a comment
         SELECT o.id, c.c, 'two  spaces' AS s FROM orders o JOIN customers c ON o.c = c.id;",
        "CREATE TABLE reader AS SELECT * FROM foreign_key;",
        "CREATE STREAM three AS SELECT v.c, p.id, c.c FROM visits v JOIN payments p WITHIN 1 HOUR ON v.c = p.c
         JOIN customers c ON v.c = c.id;",
        "CREATE TABLE one_partition AS SELECT o.id, r.c FROM orders o JOIN regions r ON o.c = r.id;",
        "CREATE STREAM registry AS SELECT a.id, v.id FROM visits v JOIN accounts a ON v.c = a.id;",
    ];
    write_legacy_commands(cluster, SERVICE, &queries);
}

#[test]
fn joins_that_miss_matches_are_flagged_with_statements_that_repair_them() {
    let cluster = Cluster::start();
    write_earlier_statements(&cluster);
    let registry = cluster.registry(9, "127.0.0.1:0");
    let url = format!("http://{}", registry.addresses[0]);
    let mut config = cluster.config(SERVICE, &url, "repair");
    config.settings.insert("processing.guarantee".to_owned(), "at_least_once".to_owned());
    let mut sql = TestServer::new(&cluster, config);
    // The tables get rows both before and after the streams' first records.
    for ids in [1..=12, 13..=24] {
        for (name, ..) in SOURCES {
            let inserts = ids.clone().map(|id| format!("INSERT INTO {name} VALUES ({id}, {id});"));
            sql.run(&inserts.collect::<String>());
        }
    }
    wait_for_rows(&sql, "one_partition", 24);
    let start = Instant::now();
    let flagged = || sql.queries().into_iter().filter_map(|(_, cause)| cause);
    while flagged().filter(|cause| cause.contains("misses matches")).count() < 3 {
        assert!(start.elapsed() < WAIT_TIMEOUT, "{:?}", sql.queries());
        std::thread::sleep(POLL_INTERVAL);
    }
    assert_eq!(sql.run("SHOW QUERIES;").to_string().matches(r#""state":"ERROR""#).count(), 3);
    for advice in ["dropped as late", "No repair is needed if the key schema of accounts"] {
        assert_eq!(flagged().filter(|cause| cause.contains(advice)).count(), 1, "{advice}");
    }
    let repairs: Vec<_> = flagged()
        .filter_map(|cause| {
            Some(cause.lines().next()?.split_once("To repair it, run: ")?.1.to_owned())
        })
        .collect();
    assert!(repairs[1].starts_with("DROP STREAM THREE DELETE TOPIC; SET"), "{repairs:?}");
    assert!(repairs[2].starts_with("TERMINATE CTAS_FOREIGN_KEY_0; SET"), "{repairs:?}");
    assert!(repairs[2].contains("'two  spaces'"), "{repairs:?}");
    for repair in &repairs {
        sql.run(repair);
    }
    for source in ["foreign_key", "reader", "three", "registry"] {
        wait_for_rows(&sql, source, 24);
    }
    sql.stop();
    sql.start();
    wait_for_rows(&sql, "foreign_key", 24);
    assert!(!sql.run("SHOW QUERIES;").to_string().contains("misses matches"));
    assert!(sql.ids().contains(&"CTAS_ONE_PARTITION_3".to_owned()), "{:?}", sql.ids());
    sql.stop();
    cluster.runtime.block_on(registry.stop());
    cluster.stop();
}
