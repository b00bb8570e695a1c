//! The SQL queries that compute a scenario's outputs.

use std::path::Path;

use harness::service::Service;
use harness::test_cluster::TestCluster;
use harness::wait::until;
use serde_json::{Value, json};

use super::STATE_DIRECTORY;
use crate::model::{GRACE_MS, INITIAL_THRESHOLD, Model, SESSION_GAP_MS, WINDOW_MS};
use crate::results::Results;
use crate::scenario::{Deployment, Output, Scenario};
use crate::topics::items;

const ITEM: &str = "CAST(id AS STRING) + ':' + CAST(amount AS STRING)";
const EARLIEST: &str = "SET 'auto.offset.reset' = 'earliest';";

const SOURCES: &str = "
    CREATE STREAM events (k STRING KEY, id INT, category STRING, amount INT)
      WITH (KAFKA_TOPIC = 'events', VALUE_FORMAT = 'AVRO');
    CREATE TABLE balances (k STRING PRIMARY KEY, amount INT)
      WITH (KAFKA_TOPIC = 'balances', VALUE_FORMAT = 'DELIMITED');
    CREATE TABLE names (k STRING PRIMARY KEY, name STRING)
      WITH (KAFKA_TOPIC = 'names', VALUE_FORMAT = 'DELIMITED');";

pub fn settings(scenario: &Scenario, cluster: &TestCluster, directory: &Path) -> String {
    let deployment = &scenario.deployment;
    let guarantee = if deployment.is_exactly_once { "exactly_once_v2" } else { "at_least_once" };
    // A server must not wait for its own previous process, so the session outlasts every wait. A
    // server with another state directory has another identity, and needs the session to expire.
    let session_timeout_ms = if scenario.keeps_state_directory() { 90_000 } else { 4_000 };
    format!(
        "bootstrap.servers={}
         ksql.schema.registry.url=http://{}
         ksql.query.retry.backoff.initial.ms=500
         ksql.query.retry.backoff.max.ms=2000
         ksql.streams.state.dir={}
         ksql.streams.processing.guarantee={guarantee}
         ksql.streams.num.stream.threads={}
         ksql.streams.commit.interval.ms=200
         ksql.streams.metadata.max.age.ms=1000
         ksql.streams.consumer.isolation.level=read_committed
         ksql.streams.consumer.heartbeat.interval.ms=300
         ksql.streams.consumer.session.timeout.ms={session_timeout_ms}",
        cluster.bootstrap_servers(),
        cluster.http_address("schema_registry"),
        directory.join(STATE_DIRECTORY).display(),
        deployment.threads,
    )
}

pub fn deploy(server: &Service, deployment: &Deployment) {
    let mut statements = SOURCES.to_owned();
    if !deployment.starts_at_latest {
        statements += EARLIEST;
    }
    let statement = if deployment.has_views { view_statement } else { ksqldb_statement };
    statements.extend(deployment.outputs.iter().map(|output| statement(*output)));
    execute(server, &statements);
}

fn sink(output: Output) -> String {
    let name = output.name();
    format!(
        "WITH (KAFKA_TOPIC = '{name}', PARTITIONS = 1, VALUE_FORMAT = 'JSON', WRAP_SINGLE_VALUE = false)"
    )
}

fn ksqldb_statement(output: Output) -> String {
    let name = output.name();
    let sink = sink(output);
    let aggregate = |key: &str, window: &str| {
        format!(
            "CREATE TABLE {name} {sink} AS SELECT {key}, ARRAY_JOIN(COLLECT_LIST({ITEM}), ',') AS v
             FROM events {window} GROUP BY {key};"
        )
    };
    let window = |kind: &str, size: &str| {
        format!("WINDOW {kind} ({size} MILLISECONDS, GRACE PERIOD {GRACE_MS} MILLISECONDS)")
    };
    match output {
        Output::Copied => {
            format!("CREATE STREAM {name} {sink} AS SELECT k, {ITEM} AS v FROM events;")
        }
        Output::Regrouped => aggregate("category", ""),
        Output::Windowed => aggregate("k", &window("TUMBLING", &format!("SIZE {WINDOW_MS}"))),
        Output::Sessions => aggregate("k", &window("SESSION", &SESSION_GAP_MS.to_string())),
        Output::Joined => {
            format!("CREATE STREAM {name} (k STRING KEY, v STRING) {sink}; {}", join())
        }
        Output::Filtered => filter(INITIAL_THRESHOLD),
        Output::Closed | Output::Lines => panic!("SQL scenarios do not compute {output:?}"),
    }
}

/// Computes the same results as [`ksqldb_statement`], by way of the operators of views.
fn view_statement(output: Output) -> String {
    let item = "CAST(id AS STRING) || ':' || CAST(amount AS STRING)";
    let query = match output {
        Output::Copied => format!(
            "SELECT k, {item} AS v
             FROM (SELECT * FROM events WHERE id % 2 = 0 UNION ALL SELECT * FROM events WHERE id % 2 = 1)"
        ),
        Output::Regrouped => format!(
            "SELECT category AS k, ARRAY_JOIN(COLLECT_LIST(item), ',') AS v
             FROM (SELECT category, {item} AS item FROM events) GROUP BY category"
        ),
        Output::Joined => format!(
            "SELECT e.k AS k, {item} || ':' || COALESCE(name, 'none') AS v
             FROM events e LEFT JOIN names FOR SYSTEM_TIME AS OF e.ROWTIME AS n ON e.k = n.k"
        ),
        Output::Filtered => format!(
            "WITH ranked AS (SELECT * FROM (SELECT amount, ROW_NUMBER() OVER (ORDER BY amount) AS rn FROM balances) WHERE rn <= 10)
             SELECT b.k AS k, CAST(SUM(DISTINCT r.amount) AS STRING) AS v
             FROM balances b JOIN ranked r ON b.amount = r.amount
             GROUP BY b.k HAVING MAX(b.amount) > {INITIAL_THRESHOLD}"
        ),
        _ => panic!("scenarios with views do not compute {output:?}"),
    };
    format!(
        "CREATE MATERIALIZED VIEW {0} WITH (KAFKA_TOPIC = '{0}', PARTITIONS = 1, KEY_FORMAT = 'KAFKA') AS {query};",
        output.name()
    )
}

fn join() -> String {
    format!(
        "INSERT INTO joined WITH (QUERY_ID = 'JOINED')
         SELECT e.k AS k, {ITEM} + ':' + IFNULL(name, 'none') AS v
         FROM events e LEFT JOIN names n ON e.k = n.k;"
    )
}

fn filter(threshold: i64) -> String {
    format!(
        "CREATE OR REPLACE TABLE filtered {} AS
         SELECT k, CAST(amount AS STRING) AS v FROM balances WHERE amount > {threshold};",
        sink(Output::Filtered)
    )
}

pub fn replace_filter(server: &Service, threshold: i64) {
    execute(server, &filter(threshold));
}

pub fn redeploy_join(server: &Service) {
    execute(server, &format!("TERMINATE JOINED; {EARLIEST} {}", join()));
}

pub fn set_paused(server: &Service, is_paused: bool) {
    execute(server, if is_paused { "PAUSE ALL;" } else { "RESUME ALL;" });
}

pub fn pause_difference(server: &Service) -> Option<String> {
    let response = execute(server, "SHOW QUERIES;");
    let queries = response[0]["queries"].as_array().expect("a list of queries");
    let query = queries.iter().find(|query| query["state"] != "PAUSED")?;
    Some(format!("the query {} is {}", query["id"], query["state"]))
}

/// Runs statements, and retries them only while the server is starting.
#[track_caller]
fn execute(server: &Service, statements: &str) -> Value {
    let body = json!({ "ksql": statements }).to_string();
    let (status, response) = until("the server accepts statements", || {
        let response = server.request("POST", "/ksql", &body).expect("the server responds");
        (response.0 != 503).then_some(response)
    });
    assert_eq!(status, 200, "{statements}: {response}");
    serde_json::from_str(&response).expect("the response is JSON")
}

/// Compares pull queries on the input stream and on the unwindowed tables with the model.
pub fn query_difference(
    server: &Service,
    deployment: &Deployment,
    model: &Model,
) -> Option<String> {
    let mut tables = deployment.outputs.clone();
    tables.retain(|output| matches!(output, Output::Regrouped | Output::Filtered));
    let mut expected = model.results().only(&tables);
    for record in model.readable() {
        expected.append(Output::Copied, &record.key, record.item());
    }
    let mut queries = vec![(Output::Copied, format!("SELECT k, {ITEM} FROM events;"))];
    queries.extend(tables.iter().map(|table| (*table, format!("SELECT * FROM {};", table.name()))));

    let mut results = Results::default();
    for (output, query) in queries {
        let body = json!({ "sql": query }).to_string();
        let response = server.request("POST", "/query-stream", &body);
        let Some((200, rows)) = response else {
            return Some(format!("{query} fails: {response:?}"));
        };
        // The first line is the header.
        for line in rows.lines().skip(1) {
            let Ok((key, list)) = serde_json::from_str::<(String, String)>(line) else {
                return Some(format!("{query} returns {line}"));
            };
            for item in items(&list) {
                results.append(output, &key, item);
            }
        }
    }
    results.difference(&expected, |output| !deployment.is_exactly_once && output.is_table())
}
