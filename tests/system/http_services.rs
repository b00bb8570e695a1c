//! The paths and media types that the schema registry and SQL accept, on every route.

use std::net::SocketAddrV4;

use ::harness::test_cluster::TestCluster;
use ::harness::wait::{WAIT_TIMEOUT, until};
use hyper::Request;
use hyper::header::{ACCEPT, CONTENT_TYPE};
use ottla_registry_client::http::exchange;
use serde_json::{Value, json};

const JSON: &str = "application/json";
const KSQL_JSON: &str = "application/vnd.ksql.v1+json";
const PROTOBUF: &str = "application/vnd.ksql.v1+protobuf";
const DELIMITED: &str = "application/vnd.ksqlapi.delimited.v1";
const REGISTRY_TYPES: [&str; 3] =
    ["application/vnd.schemaregistry.v1+json", "application/vnd.schemaregistry+json", JSON];

#[derive(Debug, PartialEq)]
struct Reply {
    status: u16,
    media_type: String,
    body: String,
}

/// Sends a request to a route such as `GET /info`.
fn send(address: SocketAddrV4, route: &str, accept: &str, body: &str) -> Reply {
    let (method, path) = route.split_once(' ').expect("a method and a path");
    let request = Request::builder().method(method).uri(path);
    let request = request.header(CONTENT_TYPE, JSON).header(ACCEPT, accept);
    let request = request.body(body.to_owned().into()).expect("a valid request");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let address = address.to_string();
    let exchange = exchange(&address, request, WAIT_TIMEOUT);
    let response = runtime.expect("the runtime starts").block_on(exchange).expect("a response");
    let media_type = response.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    Reply {
        status: response.status().as_u16(),
        media_type: media_type.unwrap_or_default().to_owned(),
        body: String::from_utf8_lossy(response.body()).into_owned(),
    }
}

/// Starts a SQL server with the stream `S`.
fn sql_server() -> (TestCluster, SocketAddrV4) {
    let cluster = TestCluster::start(&["--with", "sql"]);
    let address = cluster.http_address("sql");
    let create = "CREATE STREAM s (k STRING KEY, v INT, n STRUCT<a INT>) \
                  WITH (kafka_topic='s', value_format='JSON', partitions=1);";
    let created = send(address, "POST /ksql", JSON, &json!({"ksql": create}).to_string());
    assert_eq!(created.status, 200, "{created:?}");
    (cluster, address)
}

#[test]
fn registry_routes_accept_every_media_type_and_a_trailing_slash() {
    let cluster = TestCluster::start(&["--with", "registry"]);
    let address = cluster.http_address("schema_registry");
    let schema = r#"{"schema":"\"string\""}"#;
    let level = r#"{"compatibility":"FULL"}"#;
    let mode = r#"{"mode":"READWRITE"}"#;
    let reads = "/v1/metadata/id /v1/metadata/version /v1/metadata/deployment /contexts /schemas \
        /schemas/types /schemas/ids/1 /schemas/ids/1/schema /schemas/ids/1/subjects \
        /schemas/ids/1/versions /subjects /subjects/s/versions /subjects/s/versions/1 \
        /subjects/s/versions/1/schema /subjects/s/versions/1/referencedby /config /config/s /mode \
        /mode/s /associations/subjects/s /associations/resources/r /contexts/.a /contexts/./subjects";
    let reads: Vec<_> = reads.split_whitespace().map(|path| format!("GET {path}")).collect();
    let mut routes = vec![
        ("POST /subjects/s/versions", schema),
        ("POST /subjects/s", schema),
        ("POST /compatibility/subjects/s/versions", schema),
        ("POST /compatibility/subjects/s/versions/1", schema),
        ("PUT /config", level),
        ("PUT /config/s", level),
        ("PUT /mode", mode),
        ("PUT /mode/s", mode),
    ];
    routes.extend(reads.iter().map(|route| (route.as_str(), "")));
    for (route, body) in routes {
        for media_type in REGISTRY_TYPES {
            let reply = send(address, route, media_type, body);
            assert_eq!((reply.status, &*reply.media_type), (200, media_type), "{route}: {reply:?}");
            assert_eq!(send(address, &format!("{route}/"), media_type, body), reply, "{route}");
        }
        assert_eq!(send(address, route, "text/html", body).status, 406, "{route}");
    }
    for route in ["DELETE /config/s/", "DELETE /mode/s/", "DELETE /subjects/s/?permanent=false"] {
        assert_eq!(send(address, route, JSON, "").status, 200, "{route}");
    }
}

#[test]
fn sql_routes_accept_every_media_type_of_ksqldb() {
    let (_cluster, address) = sql_server();
    let reads = "/info /healthcheck /status /status/stream/S/create /clusterStatus \
                 /v1/metadata /v1/metadata/id /is_valid_property/auto.offset.reset /a/..//%69nfo/";
    let reads: Vec<_> = reads.split_whitespace().map(|path| format!("GET {path}")).collect();
    let reads = reads.iter().map(|route| (route.as_str(), ""));
    for (route, body) in reads.chain([("POST /ksql/", r#"{"ksql":"SHOW STREAMS;"}"#)]) {
        for (accept, expected) in [(KSQL_JSON, KSQL_JSON), (JSON, JSON), ("*/*", KSQL_JSON)] {
            let reply = send(address, route, accept, body);
            assert_eq!((reply.status, &*reply.media_type), (200, expected), "{route}: {reply:?}");
        }
    }

    let row = "{\"target\":\"s\"}\n{\"k\":\"a\",\"v\":1}\n";
    let query = r#"{"ksql":"SELECT k FROM s LIMIT 1;","sql":"SELECT k FROM s LIMIT 1;"}"#;
    let preferring_lines = format!("{JSON};q=0.5, {DELIMITED}");
    let objects = r#"{"row":{"columns":["a"]}}"#;
    for (path, accept, expected, part) in [
        ("/inserts-stream", "*/*", DELIMITED, "{\"status\":\"ok\",\"seq\":0}\n"),
        ("/inserts-stream", DELIMITED, DELIMITED, "{\"status\":\"ok\",\"seq\":0}\n"),
        ("/inserts-stream", JSON, JSON, r#"[{"status":"ok","seq":0}]"#),
        ("/inserts-stream", "text/html", DELIMITED, "{\"status\":\"ok\",\"seq\":0}\n"),
        ("/query", "text/html", KSQL_JSON, objects),
        ("/query-stream", "application/x-ndjson", DELIMITED, "}\n[\"a\"]\n"),
        ("/query", "*/*", KSQL_JSON, objects),
        ("/query", KSQL_JSON, KSQL_JSON, objects),
        ("/query", JSON, KSQL_JSON, objects),
        ("/query", DELIMITED, DELIMITED, "}\n[\"a\"]\n"),
        ("/query", PROTOBUF, PROTOBUF, "protobufBytes"),
        ("/query-stream", "*/*", DELIMITED, "}\n[\"a\"]\n"),
        ("/query-stream", DELIMITED, DELIMITED, "}\n[\"a\"]\n"),
        ("/query-stream", &preferring_lines, DELIMITED, "}\n[\"a\"]\n"),
        ("/query-stream", JSON, JSON, "[\"a\"]]"),
        ("/query-stream", "application/json, text/plain, */*", JSON, "[\"a\"]]"),
        ("/query-stream", KSQL_JSON, KSQL_JSON, objects),
        ("/query-stream", PROTOBUF, PROTOBUF, "protobufBytes"),
    ] {
        let route = format!("POST {path}");
        let body = if path == "/inserts-stream" { row } else { query };
        let reply = send(address, &route, accept, body);
        assert!(reply.media_type == expected && reply.body.contains(part), "{accept}: {reply:?}");
    }
}

#[test]
fn inserts_take_the_columns_from_each_object() {
    let (_cluster, address) = sql_server();
    let insert = |rows: &[Value]| -> Vec<Value> {
        let lines: Vec<_> = rows.iter().map(Value::to_string).collect();
        let body = format!("{{\"target\":\"s\"}}\n{}", lines.join("\n"));
        let reply = send(address, "POST /inserts-stream", JSON, &body);
        serde_json::from_str(&reply.body).expect("a JSON array")
    };
    assert!(insert(&[]).is_empty());
    let acks = insert(&[
        json!({"k": "a", "v": 1, "n": {"a": 2, "b": 3}, "trace": "x", "rowtime": 5}),
        json!({"key": "b", "v": 1}),
        json!(["c"]),
        json!({"\"K\"": "d", "rowoffset": 1, "rowtime": 6}),
        json!({"v": 2, "rowtime": 7}),
    ]);
    let statuses: Vec<_> = acks.iter().map(|ack| &ack["status"]).collect();
    assert_eq!(statuses, ["ok", "error", "error", "ok", "ok"], "{acks:?}");
    assert_eq!(acks[1]["message"], "Key field must be specified: K");
    let query = r#"{"sql":"SELECT k, v, n, ROWTIME AS t FROM s;"}"#;
    let rows = until("the rows are readable", || {
        let reply = send(address, "POST /query-stream", JSON, query);
        serde_json::from_str::<Vec<Value>>(&reply.body).ok().filter(|rows| rows.len() == 4)
    });
    assert_eq!(
        rows[1..],
        [json!(["a", 1, {"A": 2}, 5]), json!(["d", null, null, 6]), json!([null, 2, null, 7])]
    );
}

#[test]
fn inserts_match_the_exact_spelling_of_a_column() {
    let (_cluster, address) = sql_server();
    let create = "CREATE STREAM q (`userId` INT, v INT) \
                  WITH (kafka_topic='q', value_format='JSON', partitions=1);";
    assert_eq!(send(address, "POST /ksql", JSON, &json!({"ksql": create}).to_string()).status, 200);
    send(address, "POST /inserts-stream", JSON, "{\"target\":\"q\"}\n{\"userId\":5,\"v\":6}\n");
    let rows = until("the row is readable", || {
        let reply = send(address, "POST /query-stream", JSON, r#"{"sql":"SELECT * FROM q;"}"#);
        serde_json::from_str::<Vec<Value>>(&reply.body).ok().filter(|rows| rows.len() == 2)
    });
    assert_eq!(rows[1], json!([5, 6]));
}

#[test]
fn inserts_into_a_table_without_a_with_clause_get_its_defaults() {
    let (_cluster, address) = sql_server();
    let create = "CREATE TABLE keyed (id INT PRIMARY KEY, n INT DEFAULT 5);
                  CREATE TABLE unkeyed (id INT, n INT DEFAULT 5);";
    assert_eq!(send(address, "POST /ksql", JSON, &json!({"ksql": create}).to_string()).status, 200);
    for table in ["keyed", "unkeyed"] {
        let lines = [json!({"target": table}), json!({"id": 1}), json!({"ID": 2, "n": null})];
        let body = lines.map(|line| format!("{line}\n")).concat();
        let acks = send(address, "POST /inserts-stream", JSON, &body).body;
        assert!(!acks.contains("error"), "{acks}");
        let query = json!({"sql": format!("SELECT * FROM {table} ORDER BY id;")}).to_string();
        let rows = send(address, "POST /query-stream", JSON, &query).body;
        let rows: Vec<Value> = serde_json::from_str(&rows).expect("a JSON array");
        assert_eq!(rows[1..], [json!([1, 5]), json!([2, null])]);
    }
}
