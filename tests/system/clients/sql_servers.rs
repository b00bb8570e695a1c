//! Tests two SQL servers that share a table's partitions while one stops responding, and streaming
//! inserts.

use std::collections::BTreeSet;

use hyper::{Method, Request};
use ottla_client::producer::{Producer, ProducerConfig, ProducerRecord};
use ottla_registry_client::http::exchange;
use tempfile::TempDir;

use crate::clients::node::Node;
use crate::clients::sql::Server;
use crate::harness::address::free_address;
use crate::harness::child::Signal;
use crate::harness::wait::{WAIT_TIMEOUT, retry_async};

const KEYS: usize = 20;
/// The properties of a forwarded request, which must not be forwarded again.
const SKIP_FORWARDING: &str = r#"{"request.ksql.query.pull.skip.forwarding": "true"}"#;

async fn post(server: &Server, path: &str, body: String) -> Result<String, String> {
    let request = Request::builder().method(Method::POST).uri(path);
    let request = request.body(body.into()).expect("a request");
    let response = exchange(&server.address, request, WAIT_TIMEOUT)
        .await
        .map_err(|error| error.to_string())?;
    let text = String::from_utf8_lossy(response.body()).into_owned();
    if response.status().is_success() { Ok(text) } else { Err(text) }
}

/// Runs a query and returns the first column of each row.
async fn keys(server: &Server, query: &str, properties: &str) -> Result<BTreeSet<String>, String> {
    let body = format!(r#"{{"sql": "{query}", "requestProperties": {properties}}}"#);
    let response = post(server, "/query-stream", body).await?;
    let keys = response.lines().skip(1).map(|row| match row.split('"').nth(1) {
        Some(key) if row.starts_with('[') => Ok(key.to_owned()),
        _ => Err(row.to_owned()),
    });
    keys.collect()
}

/// Repeats a query until its keys satisfy `is_enough`, and returns them.
async fn keys_until(
    server: &Server,
    properties: &str,
    is_enough: impl Fn(&BTreeSet<String>) -> bool,
) -> BTreeSet<String> {
    retry_async(WAIT_TIMEOUT, async || match keys(server, "SELECT * FROM t;", properties).await {
        Ok(found) if is_enough(&found) => Ok(found),
        other => Err(format!("{other:?}")),
    })
    .await
}

/// Starts two servers that share a table, and returns them with the keys that each hosts.
async fn start_sharing_servers(
    node: &Node,
    directories: &[TempDir; 2],
    settings: &[&str],
) -> ([Server; 2], [BTreeSet<String>; 2]) {
    // An unresponsive member stays in its group for longer than the test takes, so a query that
    // depends on it fails.
    let settings = [&["ksql.streams.session.timeout.ms=60000"], settings].concat();
    let servers = [0, 1].map(|number| {
        Server::start_with(node, &directories[number], &free_address().to_string(), &settings)
    });
    servers[0].run(
        "CREATE STREAM s (k STRING KEY, v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=4);
         CREATE TABLE t AS SELECT k, COUNT(*) AS n FROM s GROUP BY k;",
    );
    let rows: Vec<_> =
        (0..KEYS).map(|key| format!("INSERT INTO s VALUES ('k{key}', 1);")).collect();
    servers[0].run(&rows.concat());
    // A server also has only some of the keys while it is still processing or about to hand over
    // tasks, so wait until the servers have all keys between them.
    let own = retry_async(WAIT_TIMEOUT, async || {
        let is_share = |keys: &BTreeSet<String>| !keys.is_empty() && keys.len() < KEYS;
        let first = keys_until(&servers[0], SKIP_FORWARDING, is_share).await;
        let second = keys_until(&servers[1], SKIP_FORWARDING, is_share).await;
        if first.is_disjoint(&second) && first.len() + second.len() == KEYS {
            return Ok([first, second]);
        }
        Err(format!("keys are not split: {first:?} {second:?}"))
    })
    .await;
    for server in &servers {
        keys_until(server, "{}", |keys| keys.len() == KEYS).await;
    }
    (servers, own)
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_are_read_where_they_are_while_another_server_is_silent() {
    let node = Node::start();
    let directories = [(); 2].map(|()| TempDir::new().expect("temp dir is created"));
    let (servers, own) = start_sharing_servers(&node, &directories, &[]).await;
    for key in own[0].union(&own[1]) {
        for server in &servers {
            let query = format!("SELECT * FROM t WHERE k = '{key}';");
            let found = keys(server, &query, "{}").await.expect("the server responds");
            assert_eq!(found, BTreeSet::from([key.clone()]));
        }
    }
    // Some records are in partitions that this library's partitioner would not choose.
    let producer = Producer::new(ProducerConfig::new(&node.address)).expect("the config is valid");
    for partition in 0..4 {
        let record = ProducerRecord {
            topic: "s".to_owned(),
            partition: Some(partition),
            key: Some(format!("stray{partition}").into()),
            value: Some("{\"V\": 1}".into()),
            ..ProducerRecord::default()
        };
        producer
            .send(record)
            .await
            .expect("the record is queued")
            .await
            .expect("the write succeeds");
    }
    keys_until(&servers[0], "{}", |keys| keys.len() == KEYS + 4).await;
    for server in &servers {
        for partition in 0..4 {
            let query = format!("SELECT * FROM t WHERE k = 'stray{partition}';");
            let found = keys(server, &query, "{}").await.expect("the server responds");
            assert_eq!(found, BTreeSet::from([format!("stray{partition}")]));
        }
    }
    servers[1].child.signal(Signal::STOP).expect("the server is running");
    for key in &own[0] {
        let query = format!("SELECT * FROM t WHERE k = '{key}';");
        let found =
            keys(&servers[0], &query, "{}").await.expect("the stopped server is not needed");
        assert_eq!(found, BTreeSet::from([key.clone()]));
    }
    let missing = keys(&servers[0], "SELECT * FROM t;", "{}").await;
    assert!(missing.expect_err("half of the table is unavailable").contains("did not respond"));
    servers[1].child.signal(Signal::CONT).expect("the server is running");
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_are_read_if_the_server_with_the_partitions_is_silent() {
    let node = Node::start();
    let directories = [(); 2].map(|()| TempDir::new().expect("temp dir is created"));
    let settings =
        ["ksql.streams.num.standby.replicas=1", "ksql.query.pull.enable.standby.reads=true"];
    let (servers, own) = start_sharing_servers(&node, &directories, &settings).await;
    let copies = r#"{"request.ksql.query.pull.skip.forwarding": "true", "request.ksql.query.pull.partitions": "0,1,2,3"}"#;
    keys_until(&servers[0], copies, |keys| keys.len() == KEYS).await;
    servers[1].child.signal(Signal::STOP).expect("the server is running");
    let key = own[1].first().expect("a key");
    let query = format!("SELECT * FROM t WHERE k = '{key}';");
    let found = keys(&servers[0], &query, "{}").await.expect("the stopped server is not needed");
    assert_eq!(found, BTreeSet::from([key.clone()]));
    let all = keys(&servers[0], "SELECT * FROM t;", "{}")
        .await
        .expect("the stopped server is not needed");
    assert_eq!(all.len(), KEYS);
    servers[1].child.signal(Signal::CONT).expect("the server is running");
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_of_a_dropped_table_are_not_recreated() {
    let node = Node::start();
    let directories = [(); 2].map(|()| TempDir::new().expect("temp dir is created"));
    // The queries buffer their output until they stop.
    let settings = [
        "ksql.streams.commit.interval.ms=600000",
        "ksql.streams.processing.guarantee=at_least_once",
    ];
    let (servers, _) = start_sharing_servers(&node, &directories, &settings).await;
    servers[0].run("DROP TABLE t DELETE TOPIC;");
    let admin = node.admin();
    let is_own = |name: &str| name.contains("query_CTAS_T_");
    retry_async(WAIT_TIMEOUT, async || {
        let (groups, _) =
            admin.list_groups(&Default::default()).await.expect("the server responds");
        // The group is deleted once both servers have stopped the query, and its topics after that.
        let topics = admin.list_topics(true).await.expect("the server responds");
        if !groups.iter().any(|group| is_own(&group.group_id))
            && !topics.iter().any(|topic| is_own(&topic.name))
        {
            return Ok(());
        }
        Err(format!("not deleted: {groups:?} {topics:?}"))
    })
    .await;
    let topics = admin.list_topics(true).await.expect("the server responds").into_iter();
    let left: Vec<_> = topics.filter(|topic| topic.name == "T" || is_own(&topic.name)).collect();
    assert!(left.is_empty(), "{left:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn inserted_rows_are_answered_in_their_order() {
    const ROWS: usize = 3000;
    let node = Node::start();
    let state = TempDir::new().expect("temp dir is created");
    let server = Server::start_with(&node, &state, &free_address().to_string(), &[]);
    server
        .run("CREATE STREAM s (v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1);");
    let rows = (0..ROWS).map(|row| match row % 100 {
        7 => "{\"v\": \"no number\"}\n".to_owned(),
        _ => format!("{{\"v\": {row}}}\n"),
    });
    let body = std::iter::once("{\"target\": \"s\"}\n".to_owned()).chain(rows).collect();
    let response = post(&server, "/inserts-stream", body).await.expect("the server responds");
    let expected = |row: usize| match row % 100 {
        7 => format!("{{\"status\":\"error\",\"seq\":{row},"),
        _ => format!("{{\"status\":\"ok\",\"seq\":{row}}}"),
    };
    assert_eq!(response.lines().count(), ROWS);
    for (row, response) in response.lines().enumerate() {
        assert!(response.starts_with(&expected(row)), "{response}");
    }
    let written = server.run("SELECT v FROM s;");
    let expected = (0..ROWS).filter(|row| row % 100 != 7).map(|row| format!("{row}\n"));
    assert_eq!(written, format!("v\n{}", expected.collect::<String>()));
}
