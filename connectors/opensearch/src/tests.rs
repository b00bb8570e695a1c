//! Shared test records and sink task tests. A mock simulates the responses of an overloaded server.

use std::sync::Arc;

use ottla_connect_api::config::Properties;
use ottla_connect_api::convert::JsonConverter;
use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{ConnectError, RecordPosition, SinkPartition, SinkTask as _};
use ottla_connectors_common::routing::TopicRouting;
use ottla_http_client::Stream;
use ottla_tls::ServerTls;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket};

use crate::config::SinkConfig;
use crate::keys::Vendor;
use crate::task::SearchTask;

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../crates/security/fixtures");

/// Builds a configuration with a placeholder URL that is never contacted, unless `pairs` overrides
/// it.
pub fn config(vendor: Vendor, pairs: &[(&str, &str)]) -> Result<SinkConfig, ConnectError> {
    SinkConfig::new(vendor, &properties(pairs))
}

fn properties(pairs: &[(&str, &str)]) -> Properties {
    let base = [("connection.url", "http://a.invalid"), ("retry.backoff.ms", "0")];
    let pairs =
        base.iter().chain(pairs).map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    pairs.collect()
}

pub fn position(offset: i64) -> RecordPosition {
    RecordPosition { topic: "t".into(), partition: 0, offset }
}

/// Builds a record for the topic `t` from schemaless JSON.
pub fn record(key: &str, value: &str, offset: i64) -> ConnectRecord {
    let read = |text: &str| {
        let json = Json::parse(text.as_bytes()).expect("JSON");
        JsonConverter::without_schemas(false).read(&json).expect("a value")
    };
    ConnectRecord {
        partition: Some(0),
        offset: Some(offset),
        timestamp: Some(1000),
        key: read(key),
        ..ConnectRecord::new("t", read(value))
    }
}

/// Builds a record with the types that get special treatment in documents and mappings.
pub fn typed() -> ConnectRecord {
    let text = r#"{"schema": {"type": "struct", "fields": [
        {"field": "price", "type": "bytes", "name": "DATA.Decimal", "parameters": {"scale": "2"}},
        {"field": "long", "type": "bytes", "name": "DATA.Decimal", "parameters": {"scale": "0"}},
        {"field": "day", "type": "int32", "name": "DATA.Date", "default": 1},
        {"field": "at", "type": "int64", "name": "DATA.Timestamp"},
        {"field": "count", "type": "int16", "optional": true, "default": 7},
        {"field": "tags", "type": "map", "keys": {"type": "string"}, "values": {"type": "boolean"}},
        {"field": "sizes", "type": "map", "keys": {"type": "int32"}, "values": {"type": "bytes"}},
        {"field": "parts", "type": "array", "items": {"type": "struct", "fields": [{"field": "weight", "type": "float"}]}}]},
        "payload": {"price": "BNI=", "long": "HWMp8cNcpL+rufVhAAAAAAA=", "day": 2, "at": 1500, "count": null,
            "tags": {"a": true}, "sizes": [[1, "AQ=="]], "parts": [{"weight": 0.5}]}}"#;
    let text = text.replace("DATA", "org.apache.kafka.connect.data");
    let json = Json::parse(text.as_bytes()).expect("JSON");
    let value = JsonConverter::with_schemas().keeping_nulls(true).read(&json);
    ConnectRecord::new("t", value.expect("a value"))
}

/// A server on which every index exists. Each bulk request, and each request that stores the topic
/// ID `scripted-id`, gets the next scripted response.
struct Mock {
    address: String,
    /// The headers and bodies of the bulk requests.
    requests: Arc<Mutex<Vec<String>>>,
}

impl Mock {
    async fn start(tls: Option<ServerTls>, responses: Vec<(u16, String)>) -> Mock {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound").to_string();
        let requests = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&requests);
        tokio::spawn(async move {
            let mut responses = responses.into_iter();
            let mut mapping = r#"{"_meta":{"owner":"ann"}}"#.to_owned();
            while let Ok((plain, _)) = listener.accept().await {
                let mut stream: Box<dyn Stream> = match &tls {
                    None => Box::new(plain),
                    Some(tls) => match tls.accept(plain).await {
                        Ok(secure) => Box::new(secure),
                        Err(_) => continue,
                    },
                };
                let request = read_request(&mut stream).await;
                let (status, body) =
                    if request.starts_with("POST /_bulk") || request.contains("scripted-id") {
                        seen.lock().push(request);
                        responses.next().expect("another scripted response")
                    } else if request.starts_with("PUT /t/_mapping") {
                        mapping = request.lines().last().expect("a body").to_owned();
                        assert!(mapping.contains(r#""owner":"ann""#), "{mapping}");
                        (200, "{}".to_owned())
                    } else {
                        (200, format!(r#"{{"t":{{"mappings":{mapping}}}}}"#))
                    };
                let length = body.len();
                let response = format!(
                    "HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
                );
                stream
                    .write_all(response.as_bytes())
                    .await
                    .expect("the client should still be connected");
                stream.flush().await.expect("the client should still be connected");
            }
        });
        Mock { address, requests }
    }

    /// Returns the `n` fields of the documents in each request.
    fn numbers(&self) -> Vec<String> {
        let digits = |request: &String| -> String {
            request.split(r#""n":"#).skip(1).filter_map(|rest| rest.chars().next()).collect()
        };
        self.requests.lock().iter().map(digits).collect()
    }
}

async fn read_request(stream: &mut Box<dyn Stream>) -> String {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await.expect("a request head").into());
    }
    let length =
        head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse::<usize>().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    stream.read_exact(&mut body).await.expect("a body");
    format!("{head}{}", String::from_utf8_lossy(&body))
}

/// Builds a bulk response whose items have the given statuses.
fn items(statuses: &[u16]) -> (u16, String) {
    let item = |status: &u16| match status {
        200 => r#"{"index":{"status":200}}"#.to_owned(),
        409 => r#"{"index":{"status":409,"error":{"type":"version_conflict_engine_exception"}}}"#
            .to_owned(),
        _ => format!(r#"{{"index":{{"status":{status},"error":{{"type":"other"}}}}}}"#),
    };
    (200, format!(r#"{{"items":[{}]}}"#, statuses.iter().map(item).collect::<Vec<_>>().join(",")))
}

fn task(vendor: Vendor, url: &str, pairs: &[(&str, &str)]) -> SearchTask {
    let pairs = [&[("connection.url", url), ("read.timeout.ms", "30000")][..], pairs].concat();
    let routing = TopicRouting::new(&properties(&pairs)).expect("valid");
    SearchTask::new(config(vendor, &pairs).expect("valid"), routing).expect("started")
}

/// Builds records with the given keys, each with its offset in the field `n`.
fn numbered(keys: &[&str]) -> Vec<ConnectRecord> {
    let numbered = keys.iter().zip(0_i64..);
    numbered.map(|(key, offset)| record(key, &format!(r#"{{"n":{offset}}}"#), offset)).collect()
}

fn rejected(task: &mut SearchTask) -> Vec<usize> {
    task.refused_records().into_iter().map(|(index, _)| index).collect()
}

#[tokio::test]
async fn throttled_items_are_retried_with_later_items_for_the_same_key() {
    let responses =
        vec![items(&[200, 429, 400, 200, 200]), (503, String::new()), items(&[200, 200])];
    let server = Mock::start(None, responses).await;
    let mut task = task(Vendor::Confluent, &server.address, &[("write.method", "upsert")]);
    let records = numbered(&["1", "2", "3", "2", "1"]);
    for _ in 0..2 {
        assert!(task.put(&records).await.expect_err("the server is busy").is_retriable());
    }
    task.put(&records).await.expect("written");
    assert_eq!(server.numbers(), ["01234", "13", "13"]);
    assert_eq!(rejected(&mut task), [2]);
}

#[tokio::test]
async fn requests_respect_limits_and_are_split_when_too_large() {
    let large = || (413, String::new());
    let responses = vec![large(), items(&[200]), large(), large(), items(&[200]), items(&[200])];
    let server = Mock::start(None, responses).await;
    let mut by_count = task(Vendor::Aiven, &server.address, &[("batch.size", "3")]);
    by_count.put(&numbered(&["1", "2", "3", "4"])).await.expect("written");
    assert_eq!(server.numbers(), ["012", "0", "12", "1", "2", "3"]);
    assert_eq!(rejected(&mut by_count), [1]);

    let server = Mock::start(None, vec![items(&[200]), (429, String::new()), items(&[429])]).await;
    let mut by_size =
        task(Vendor::Aiven, &server.address, &[("bulk.size.bytes", "1"), ("max.retries", "1")]);
    for is_retriable in [true, false] {
        let error = by_size.put(&numbered(&["1", "2"])).await.expect_err("the server is busy");
        assert_eq!(error.is_retriable(), is_retriable, "{error}");
    }
    assert_eq!(server.numbers(), ["0", "1", "1"]);
}

#[tokio::test]
async fn conflicts_are_ignored_after_a_restart_but_reported_when_offsets_reset() {
    let server = Mock::start(None, vec![items(&[409, 200]), items(&[409, 409])]).await;
    let mut task =
        task(Vendor::Aiven, &server.address, &[("behavior.on.version.conflict", "report")]);
    for expected in [vec![], vec![0, 1]] {
        task.put(&numbered(&["1", "2"])).await.expect("the records should be settled");
        assert_eq!(rejected(&mut task), expected);
    }
}

#[tokio::test]
async fn a_key_that_moved_to_a_partition_with_lower_offsets_is_written() {
    let reason =
        "[1]: version conflict, current version [40] is higher or equal to the one provided [0]";
    let (status, conflict) = items(&[409, 200]);
    let conflict = conflict.replace("exception\"", &format!(r#"exception","reason":"{reason}""#));
    let server = Mock::start(None, vec![(status, conflict), items(&[200])]).await;
    let mut task = task(Vendor::Confluent, &server.address, &[]);
    task.put(&numbered(&["1", "2"])).await.expect("written");
    assert_eq!(server.numbers(), ["01", "0"]);
    assert!(server.requests.lock()[1].contains(r#""version":40,"version_type":"external_gte""#));
}

#[tokio::test]
async fn fails_over_to_the_next_server_with_tls_and_credentials() {
    let lookup = |key: &str| match key {
        "ssl.keystore.location" => Some(format!("{FIXTURES}/keystore.p12")),
        "ssl.keystore.type" => Some("PKCS12".to_owned()),
        "ssl.keystore.password" => Some("secret".to_owned()),
        _ => None,
    };
    let tls = ServerTls::load(&lookup).expect("a key store");
    let server =
        Mock::start(Some(tls), vec![items(&[200]), items(&[200]), (401, String::new())]).await;
    // This test has bound the port but does not listen on it.
    let unreachable = TcpSocket::new_v4().expect("a socket");
    unreachable.bind(([127, 0, 0, 1], 0).into()).expect("a port");
    let urls =
        format!("https://{},https://{}", unreachable.local_addr().expect("bound"), server.address);
    let root = format!("{FIXTURES}/root.pem");
    let records = numbered(&["1"]);
    let trusting = [
        ("elastic.https.ssl.truststore.location", root.as_str()),
        ("elastic.https.ssl.truststore.type", "PEM"),
        ("connection.username", "user"),
        ("connection.password", "xyzzy"),
    ];
    let mut secure = task(Vendor::Confluent, &urls, &trusting);
    secure.put(&records).await.expect("written");
    assert!(server.requests.lock()[0].contains("authorization: Basic dXNlcjp4eXp6eQ==\r\n"));

    let untrusted = task(Vendor::Aiven, &urls, &[])
        .put(&records)
        .await
        .expect_err("the certificate should not be trusted");
    assert!(!untrusted.is_retriable(), "{untrusted}");
    let mut trust_all =
        task(Vendor::Aiven, &urls, &[("connection.trust.all.certificates", "true")]);
    trust_all.put(&records).await.expect("written");

    let denied = secure.put(&records).await.expect_err("a wrong password should be rejected");
    assert!(!denied.is_retriable() && denied.message.contains("401"), "{denied}");
    assert!(!denied.trace().contains("xyzzy"), "{denied}");
}

/// Writes offset 0 of a topic, renamed to `t`, with a new task. Returns the request.
async fn first_request(server: &Mock, pairs: &[(&str, &str)], topic: &str, id: &str) -> String {
    let router = [
        ("transforms", "r"),
        ("transforms.r.type", "RegexRouter"),
        ("transforms.r.regex", ".*"),
        ("transforms.r.replacement", "t"),
    ];
    let mut task = task(Vendor::Confluent, &server.address, &[&router[..], pairs].concat());
    task.topic_identified(&SinkPartition { topic: topic.into(), partition: 0 }, id);
    let position = RecordPosition { topic: topic.into(), ..position(0) };
    task.put_from(&numbered(&["1"]), &[position]).await.expect("written");
    server.requests.lock().pop().expect("a request").replace('"', "'")
}

#[tokio::test]
async fn merged_and_recreated_topics_get_their_own_ids_and_versions() {
    let cases = [
        ("a", "true", "first", "'_id':'t+0+0'}"),
        ("a", "false", "first", "'version':0,"),
        ("a", "true", "second", "'_id':'t+0+0+1'}"),
        ("a", "false", "second", "'version':281474976710656,"),
        ("a,b", "true", "second", "'_id':'a+0+0'}"),
        ("a,b", "false", "second", "'_id':'1'}"),
    ];
    let server = Mock::start(None, vec![items(&[200]); cases.len()]).await;
    for (topics, ignores_keys, id, expected) in cases {
        let pairs = [("topics", topics), ("key.ignore", ignores_keys)];
        let request = first_request(&server, &pairs, "a", id).await;
        assert!(request.contains(expected), "{expected}: {request}");
    }
}

#[tokio::test]
async fn a_topic_id_is_stored_again_after_a_transient_failure() {
    let responses = vec![(503, String::new()), items(&[200]), (200, String::new()), items(&[200])];
    let server = Mock::start(None, responses).await;
    let mut task = task(Vendor::Confluent, &server.address, &[]);
    task.topic_identified(&SinkPartition { topic: "t".into(), partition: 0 }, "scripted-id");
    for offset in 0..2 {
        task.put(&[record("1", "{}", offset)]).await.expect("written");
    }
    assert!(server.requests.lock()[2].starts_with("PUT /t/_mapping"));
}
