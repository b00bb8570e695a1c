//! Dropped rows are counted by reason, and appear in the processing log, in descriptions, in the
//! metrics and in `ottla status`.

use std::net::SocketAddrV4;
use std::process::Command;
use std::thread;

use harness::node::program;
use harness::service::request;
use harness::wait::{WAIT_TIMEOUT, retry};
use ottla_client::ProducerRecord;
use serde_json::{Value, json};

use super::server::{SQL_PORT, START_MS, SqlNode, record, until};

const STREAM: &str = "CREATE STREAM s (k STRING KEY, g STRING, t BIGINT) \
                      WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1, TIMESTAMP='t');";
const TABLE: &str = "CREATE TABLE u (k STRING PRIMARY KEY, g STRING) \
                     WITH (KAFKA_TOPIC='u', VALUE_FORMAT='JSON', PARTITIONS=1);";

fn row(topic: &str, group: Option<&str>, seconds: i64) -> ProducerRecord {
    let value = json!({ "g": group, "t": START_MS + seconds * 1000 });
    record(topic, 0, START_MS, "k", value.to_string())
}

fn address(sql: &SqlNode) -> SocketAddrV4 {
    format!("{}:{SQL_PORT}", sql.node.address.ip()).parse().expect("the node has an IPv4 address")
}

/// Returns a query's samples of the metric, as `reason=count`.
fn samples(sql: &SqlNode, id: &str) -> String {
    let address = address(sql);
    // The request starts a runtime, which is not possible on the test's thread.
    let response = thread::spawn(move || request(address, "GET", "/metrics", "")).join();
    let (_, page) = response.expect("no panic").expect("the server responds");
    let prefix = format!("ottla_sql_dropped_rows_total{{query=\"{id}\",reason=\"");
    let samples = page.lines().filter_map(|line| line.strip_prefix(&prefix));
    samples.map(|sample| sample.replace("\"} ", "=")).collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn wait_for_samples(sql: &SqlNode, id: &str, expected: &str) {
    retry(WAIT_TIMEOUT, || match samples(sql, id) {
        found if found == expected => Ok(()),
        found => Err(format!("{id} has dropped [{found}], expected [{expected}]")),
    });
}

/// Returns the findings about queries. `ottla status` must exit with status 0.
fn status_findings(sql: &SqlNode) -> Vec<Value> {
    let output = Command::new(program())
        .args(["status", "--json", "--bootstrap-server", &sql.node.address.to_string()])
        .args(["--sql", &format!("http://{}", address(sql))])
        .output()
        .expect("the tool starts");
    let status: Value = serde_json::from_slice(&output.stdout).expect("the output is JSON");
    assert!(output.status.success(), "{status}");
    let findings = status["findings"].as_array().expect("a list of findings");
    findings.iter().filter(|finding| finding["kind"] == "query").cloned().collect()
}

/// Waits until the processing log has an entry that contains `last`, and returns all entries.
async fn log_until(sql: &SqlNode, last: &str) -> Vec<String> {
    let read = || async {
        let records = sql.consume("default_ksql_processing_log").await?;
        let values = records.into_iter().filter_map(|record| record.value);
        let entries: Vec<_> =
            values.map(|value| String::from_utf8_lossy(&value).into_owned()).collect();
        Ok(entries.iter().any(|entry| entry.contains(last)).then_some(entries))
    };
    until(last, read).await.expect("an entry in the processing log")
}

#[tokio::test]
async fn null_groups_appear_everywhere_and_a_healthy_query_shows_nothing() {
    let sql = SqlNode::start().await;
    let counts = "CREATE TABLE counts AS SELECT g, COUNT(*) AS n FROM s GROUP BY g;";
    let id = sql.start_query(&format!("{STREAM} {counts}")).await.expect("the query starts");
    let filter = "CREATE TABLE healthy AS SELECT g, COUNT(*) AS n FROM s WHERE g = 'a' GROUP BY g;";
    let healthy = sql.start_query(filter).await.expect("the query starts");
    let tombstone = ProducerRecord { value: None, ..row("s", None, 0) };
    let records = vec![row("s", None, 0), row("s", None, 0), tombstone, row("s", Some("a"), 0)];
    sql.produce(records).await.expect("the write succeeds");
    for id in [&id, &healthy] {
        sql.wait_until_idle(id, &["s".to_owned()]).await.expect("the records are processed");
    }

    assert_eq!(samples(&sql, &id), "null_key=2");
    assert_eq!(samples(&sql, &healthy), "");
    let entries = log_until(&sql, "\"offset\":1").await;
    let is_null_group = |entry: &String| entry.contains(&id) && entry.contains("is NULL");
    assert!(entries.len() == 2 && entries.iter().all(is_null_group), "{entries:?}");
    assert!(!sql.prompt("DESCRIBE healthy EXTENDED;").0.contains("Query "));
    let findings = status_findings(&sql);
    let [finding] = &findings[..] else { panic!("{findings:?}") };
    assert_eq!(finding["summary"], format!("query {id} has dropped 2 rows"));

    let (_, errors) = sql.prompt("SELECT g, COUNT(*) FROM s GROUP BY g EMIT CHANGES LIMIT 1;");
    assert!(errors.starts_with("warning: 2 rows had to be dropped; first: s-0"), "{errors}");

    // A server that has dropped nothing itself includes the counts of the other servers.
    let second = sql.add_server().await;
    retry(WAIT_TIMEOUT, || {
        let text = second.run("DESCRIBE counts EXTENDED;")?;
        if text.contains("Dropped rows (null_key): 2\n") { Ok(()) } else { Err(text) }
    });
    sql.execute(&format!("TERMINATE {id};")).await.expect("the query ends");
    wait_for_samples(&sql, &id, "");
}

#[tokio::test]
async fn ksqldb_queries_count_each_reason() {
    let sql = SqlNode::start().await;
    // The stream creates the table's topic, because a compacted topic rejects a null key.
    let topic =
        "CREATE STREAM raw (g STRING) WITH (KAFKA_TOPIC='u', VALUE_FORMAT='JSON', PARTITIONS=1);";
    sql.execute(&format!("{STREAM} {topic} {TABLE}")).await.expect("creation succeeds");
    let keyless = |topic| ProducerRecord { key: None, ..row(topic, Some("a"), 66) };
    let records = vec![
        row("s", Some("a"), 65),
        row("s", None, 66),
        keyless("s"),
        record("s", 0, START_MS, "k", "not JSON"),
        record("s", 0, START_MS, "k", r#"{"g":"no time"}"#),
        // This row is out of order, but all its windows are still open.
        row("s", Some("a"), 64),
        row("s", Some("a"), 55),
        keyless("u"),
        row("u", None, 0),
    ];
    sql.produce(records).await.expect("the write succeeds");

    let invalid = "unreadable=1 invalid_timestamp=1";
    let late = format!("{invalid} null_key=1 late=1");
    let windowed = |key: &str, window: &str| {
        format!(
            "SELECT {key}, COUNT(*) AS n FROM s WINDOW {window}, GRACE PERIOD 0 SECONDS) GROUP BY {key}"
        )
    };
    let tumbling = windowed("g", "TUMBLING (SIZE 10 SECONDS");
    let cases = [
        ("TABLE", tumbling.clone(), late.clone()),
        ("TABLE", windowed("k", "HOPPING (SIZE 20 SECONDS, ADVANCE BY 10 SECONDS"), late.clone()),
        ("TABLE", windowed("g", "SESSION (5 SECONDS"), late.clone()),
        ("TABLE", "SELECT g, COUNT(*) AS n FROM u GROUP BY g".to_owned(), "null_key=2".to_owned()),
        // Only the table's record is dropped. A NULL join key matches nothing.
        (
            "STREAM",
            "SELECT s.g, s.t FROM s JOIN u ON s.g = u.k".to_owned(),
            format!("{invalid} null_key=1"),
        ),
    ];
    let mut queries = Vec::new();
    for (number, (kind, select, expected)) in cases.into_iter().enumerate() {
        let create = format!("CREATE {kind} q{number} AS {select};");
        queries.push((sql.start_query(&create).await.expect("the query starts"), expected));
    }
    for (id, expected) in queries {
        wait_for_samples(&sql, &id, &expected);
    }

    let _push = sql.select(&format!("{tumbling} EMIT CHANGES;")).await.expect("the query starts");
    let listed = sql.execute("SHOW QUERIES;").await.expect("a list of queries");
    let push = listed["queries"].as_array().and_then(|queries| queries.last()?["id"].as_str());
    let push = push.expect("the push query is listed last");
    wait_for_samples(&sql, push, &late);
    assert!(status_findings(&sql).iter().any(|finding| finding["name"] == push));
}

#[tokio::test]
async fn join_of_two_streams_counts_rows_whose_window_has_closed() {
    let sql = SqlNode::start().await;
    let other = STREAM.replace("STREAM s", "STREAM other").replace("'s'", "'other'");
    sql.execute(&format!("{STREAM} {other}")).await.expect("creation succeeds");
    let records = [100, 90, 89, 20].map(|seconds| row("s", Some("a"), seconds));
    sql.produce(records.into()).await.expect("the write succeeds");
    let join = "CREATE STREAM joined AS SELECT s.k, other.t FROM s JOIN other \
                WITHIN 5 SECONDS GRACE PERIOD 5 SECONDS ON s.k = other.k;";
    let id = sql.start_query(join).await.expect("the query starts");
    wait_for_samples(&sql, &id, "late=2");
}

#[tokio::test]
async fn view_counts_late_rows_and_rows_that_it_cannot_write() {
    let sql = SqlNode::start().await;
    let windows = "CREATE MATERIALIZED VIEW counts AS SELECT window_end, COUNT(*) AS n \
                   FROM TABLE(TUMBLE(TABLE s, DESCRIPTOR(t), INTERVAL '10' SECONDS)) \
                   GROUP BY window_start, window_end EMIT FINAL;";
    let stream = STREAM.replace("t BIGINT", "t BIGINT, WATERMARK FOR t AS t - INTERVAL '1' SECOND");
    let id = sql.start_query(&format!("{stream} {windows}")).await.expect("the query starts");
    let texts = "CREATE MATERIALIZED VIEW texts AS \
                 SELECT k, RPAD(g, 2000000, 'x') AS g FROM s WHERE g = 'large';";
    let texts = sql.start_query(texts).await.expect("the query starts");
    sql.produce(vec![row("s", Some("large"), 5), row("s", None, 95)]).await.expect("written");
    let is_closed = || async { Ok(sql.consume("counts").await?.pop()) };
    until("the first window closes", is_closed).await.expect("a result");
    sql.produce(vec![row("s", None, 5), row("s", None, 6)]).await.expect("written");
    wait_for_samples(&sql, &id, "late=2");
    wait_for_samples(&sql, &texts, "failed=1");
}

#[tokio::test]
async fn flood_is_counted_exactly_but_logged_only_in_part() {
    let sql = SqlNode::start().await;
    let counts = "CREATE TABLE counts AS SELECT g, COUNT(*) AS n FROM s GROUP BY g;";
    let id = sql.start_query(&format!("{STREAM} {counts}")).await.expect("the query starts");
    let mut records = vec![row("s", None, 0); 5000];
    records.push(record("s", 0, START_MS, "k", "not JSON"));
    sql.produce(records).await.expect("the write succeeds");
    wait_for_samples(&sql, &id, "unreadable=1 null_key=5000");
    // The flood does not hide a drop that has another reason.
    let entries = log_until(&sql, "deserializationError").await.len();
    assert!((1001..1200).contains(&entries), "{entries} entries");
    assert!(sql.node.output().matches("row dropped").count() < 1200);
}
