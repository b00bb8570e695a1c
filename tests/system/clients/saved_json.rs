//! Requests whose bodies were saved by Notepad or PowerShell, as `curl --data-binary @FILE` sends them.

use hyper::Request;
use hyper::header::CONTENT_TYPE;
use ottla_registry_client::http::exchange;
use tempfile::TempDir;

use crate::clients::connect::worker::Worker;
use crate::clients::node::Node;
use crate::clients::registry::Registry;
use crate::clients::sql::Server;
use crate::harness::address::free_address;
use crate::harness::wait::WAIT_TIMEOUT;

/// Encodes `text` with each byte order mark.
fn saved(text: &str) -> [Vec<u8>; 3] {
    let marked = format!("\u{feff}{text}");
    [
        marked.as_bytes().to_vec(),
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ]
}

/// Sends a request and returns the response status and body.
async fn send(address: &str, method: &str, path: &str, body: Vec<u8>) -> String {
    let request = Request::builder().method(method).uri(path);
    let request = request.header(CONTENT_TYPE, "application/json").body(body.into());
    let response = exchange(address, request.expect("a request"), WAIT_TIMEOUT)
        .await
        .expect("the server responds");
    format!("{} {}", response.status().as_u16(), String::from_utf8_lossy(response.body()))
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_connector_json_is_reported_with_line_and_column() {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    let body = "{\"name\": \"a\",\n \"config\": {\"topic\": \"t\",}}";
    let response = send(&worker.address, "POST", "/connectors", body.into()).await;
    // The Apache worker responds with the same status.
    let expected =
        r#"500 {"error_code":500,"message":"Invalid JSON at line 2, column 26: trailing comma"}"#;
    assert_eq!(response, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_server_reads_json_with_a_byte_order_mark() {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let registry = Registry::start(&node, &[]).expect("startup succeeds");
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    let server = Server::start_with(&node, &directory, &free_address().to_string(), &[]);
    server.run(
        "CREATE STREAM s (v STRING) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1);",
    );
    let validate = "/connector-plugins/FileStreamSource/config/validate";
    let connector = r#"{"connector.class": "FileStreamSource", "name": "Zürich", "topic": "t"}"#;
    let rows = "{\"target\": \"s\"}\n{\"v\": \"Zürich\"}\n{\"v\": \"Zürich\"}";
    let mut inserted = 0;
    for (address, method, path, text) in [
        (&registry.address, "POST", "/subjects/s/versions", r#"{"schema": "\"string\""}"#),
        (&worker.address, "PUT", validate, connector),
        (&server.address, "POST", "/ksql", r#"{"ksql": "DESCRIBE s;"}"#),
        (&server.address, "POST", "/inserts-stream", rows),
    ] {
        let plain = send(address, method, path, text.into()).await;
        assert!(plain.starts_with("200 "), "{method} {path}: {plain}");
        for body in saved(text) {
            let shown = format!("{method} {path} {:?}", &body[..4]);
            assert_eq!(send(address, method, path, body).await, plain, "{shown}");
            inserted += 2 * usize::from(path == "/inserts-stream");
        }
    }
    assert_eq!(server.run("SELECT v FROM s;"), format!("v\n{}", "Zürich\n".repeat(inserted + 2)));
}
