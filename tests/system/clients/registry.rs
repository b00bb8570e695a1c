//! Tests the standalone and embedded schema registry, through HTTP and through the serializers.

use std::io::Write as _;
use std::process::{Output, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use hyper::{Request, Response};
use ottla_registry_client::http::exchange;
use ottla_serializers::{
    Deserializer, Field, RegistryClient, RegistryClientConfig, Schema, SchemaType, Serializer,
    SerializerConfig, WriterSettings,
};
use serde::{Deserialize, Serialize};

use crate::clients::node::{Node, ottla};
use crate::harness::address::free_address;
use crate::harness::child::ChildProcess;
use crate::harness::wait::WAIT_TIMEOUT;

/// An `ottla registry` process connected to a node.
pub struct Registry {
    _child: ChildProcess,
    pub address: String,
}

impl Registry {
    /// Starts a registry with additional settings. On failure, returns its output.
    pub fn start(node: &Node, settings: &[&str]) -> Result<Registry, String> {
        Registry::start_at(free_address().to_string(), node, settings)
    }

    fn start_at(address: String, node: &Node, settings: &[&str]) -> Result<Registry, String> {
        let mut file = tempfile::NamedTempFile::new().expect("a file");
        let mut lines = vec![
            format!("listeners=http://{address}"),
            format!("kafkastore.bootstrap.servers=PLAINTEXT://{}", node.address),
        ];
        lines.extend(settings.iter().map(|setting| (*setting).to_owned()));
        file.write_all(lines.join("\n").as_bytes()).expect("the write succeeds");
        let mut command = ottla();
        command.arg("registry").arg(file.path());
        let mut child = ChildProcess::spawn(&mut command).expect("the binary starts");
        child.wait_for_output("serves schemas").map_err(|_| child.output())?;
        Ok(Registry { _child: child, address })
    }

    /// Sends a request, and returns its status and body as `200 {…}`.
    pub async fn request(&self, method: &str, path: &str, body: &str) -> String {
        let request = request(method, path).body(Bytes::copy_from_slice(body.as_bytes()));
        format_response(
            &exchange(&self.address, request.expect("the input is valid"), WAIT_TIMEOUT)
                .await
                .expect("the server responds"),
        )
    }

    /// Sends requests and checks the responses. An expectation that starts with `200 …` lists only
    /// a subset of the members.
    async fn check(&self, rows: &[(&str, &str, &str, &str)]) {
        for (method, path, body, expected) in rows {
            let response = self.request(method, path, body).await;
            if let Some(members) = expected.strip_prefix("200 … ") {
                assert_members(&response, members);
            } else {
                assert_eq!(response, *expected, "{method} {path} {body}");
            }
        }
    }

    pub fn client(&self) -> Arc<RegistryClient> {
        Arc::new(
            RegistryClient::new(RegistryClientConfig::new(&self.address))
                .expect("the config is valid"),
        )
    }
}

/// Asserts that a response is an object with at least these members.
fn assert_members(response: &str, members: &str) {
    let members = members.trim_matches(['{', '}']).split(',');
    for member in members {
        let is_there = [',', '}'].iter().any(|end| response.contains(&format!("{member}{end}")));
        assert!(response.starts_with("200 ") && is_there, "{member} is not in {response}");
    }
}

fn request(method: &str, path: &str) -> hyper::http::request::Builder {
    Request::builder().method(method).uri(path)
}

fn format_response(response: &Response<Bytes>) -> String {
    let body = String::from_utf8_lossy(response.body());
    format!("{} {body}", response.status().as_u16()).trim_end().to_owned()
}

#[tokio::test]
async fn requests_match_confluents_registry() {
    let node = Node::start();
    let registry = Registry::start(&node, &[]).expect("startup succeeds");
    let int = r#"{"schema":"\"int\""}"#;
    registry
        .check(&[
            ("GET", "/", "", "200 {}"),
            ("GET", "/subjects", "", "200 []"),
            ("POST", "/subjects/s/versions", int, r#"200 … {"id":1}"#),
            ("POST", "/subjects/s/versions", int, r#"200 … {"id":1}"#),
            ("POST", "/subjects/a%2Fb/versions", r#"{"schema":"\"long\""}"#, r#"200 … {"id":2}"#),
            ("GET", "/subjects", "", r#"200 ["a/b","s"]"#),
            ("GET", "/subjects?subjectPrefix=a", "", r#"200 ["a/b"]"#),
            ("GET", "/subjects/s/versions", "", "200 [1]"),
            (
                "GET",
                "/subjects/s/versions/latest",
                "",
                r#"200 … {"subject":"s","version":1,"id":1,"guid":"ef524ea1-b91e-7317-3d93-8ade36c1db32","schema":"\"int\"","deleted":false}"#,
            ),
            ("GET", "/subjects/s/versions/1/schema", "", r#"200 "int""#),
            (
                "POST",
                "/subjects/s",
                int,
                r#"200 … {"subject":"s","version":1,"id":1,"guid":"ef524ea1-b91e-7317-3d93-8ade36c1db32","schema":"\"int\"","deleted":false}"#,
            ),
            ("GET", "/schemas/ids/1", "", r#"200 … {"schema":"\"int\""}"#),
            ("GET", "/schemas/ids/1?fetchMaxId=true", "", r#"200 … {"schema":"\"int\"","maxId":2}"#),
            ("GET", "/schemas/ids/1/versions", "", r#"200 [{"subject":"s","version":1}]"#),
            (
                "GET",
                "/schemas/ids/9",
                "",
                r#"404 {"error_code":40403,"message":"Schema 9 not found"}"#,
            ),
            (
                "GET",
                "/subjects/t/versions",
                "",
                r#"404 {"error_code":40401,"message":"Subject 't' not found."}"#,
            ),
            (
                "GET",
                "/subjects/s/versions/2",
                "",
                r#"404 {"error_code":40402,"message":"Version 2 not found."}"#,
            ),
            (
                "POST",
                "/compatibility/subjects/s/versions/latest",
                r#"{"schema":"\"string\""}"#,
                r#"200 {"is_compatible":false}"#,
            ),
            ("PUT", "/config/s", r#"{"compatibility":"none"}"#, r#"200 {"compatibility":"NONE"}"#),
            ("GET", "/config/s", "", r#"200 {"compatibilityLevel":"NONE"}"#),
            ("GET", "/config", "", r#"200 {"compatibilityLevel":"BACKWARD"}"#),
            ("GET", "/mode", "", r#"200 {"mode":"READWRITE"}"#),
            ("POST", "/contexts/.eu/subjects/s/versions", int, r#"200 … {"id":1}"#),
            ("GET", "/contexts/:.eu:/subjects", "", r#"200 [":.eu:s"]"#),
            ("GET", "/contexts", "", r#"200 [".",".eu"]"#),
            ("DELETE", "/subjects/s", "", "200 [1]"),
            ("DELETE", "/subjects/s?permanent=true", "", "200 [1]"),
            ("GET", "/nothing", "", r#"404 {"error_code":404,"message":"HTTP 404 Not Found"}"#),
            (
                "PUT",
                "/subjects",
                "",
                r#"405 {"error_code":405,"message":"HTTP 405 Method Not Allowed"}"#,
            ),
        ])
        .await;
    let large = format!("{{\"schema\":\"{}\"}}", " ".repeat(2_000_000));
    let error = registry.request("POST", "/subjects/s/versions", &large).await;
    assert!(error.starts_with("413 "), "{error}");
}

#[tokio::test]
async fn settings_modes_and_contexts_match_confluents_registry() {
    let node = Node::start();
    let registry = Registry::start(&node, &[]).expect("startup succeeds");
    let int = r#"{"schema":"\"int\""}"#;
    let string = r#"{"schema":"\"string\""}"#;
    let error = |status: u32, code: u32, message: &str| {
        format!(r#"{status} {{"error_code":{code},"message":"{message}"}}"#)
    };
    let no_level =
        error(404, 40408, "Subject 's' does not have subject-level compatibility configured");
    let read_only = error(422, 42205, "Subject s in context  is in read-only mode");
    let forward = error(422, 42204, "Forward mode only supported on global level");
    let missing = error(404, 40402, "Version 7 not found.");
    registry
        .check(&[
            ("POST", "/subjects/s/versions", int, r#"200 … {"id":1}"#),
            ("GET", "/config/s", "", &no_level),
            (
                "GET",
                "/config/s?defaultToGlobal=true",
                "",
                r#"200 {"compatibilityLevel":"BACKWARD"}"#,
            ),
            (
                "POST",
                "/compatibility/subjects/new/versions/latest",
                int,
                r#"200 {"is_compatible":true}"#,
            ),
            ("POST", "/compatibility/subjects/s/versions/7", int, &missing),
            ("PUT", "/mode/s", r#"{"mode":"FORWARD"}"#, &forward),
            ("PUT", "/mode/s", r#"{"mode":"READONLY"}"#, r#"200 {"mode":"READONLY"}"#),
            ("POST", "/subjects/s/versions", int, r#"200 … {"id":1}"#),
            ("POST", "/subjects/s/versions", string, &read_only),
            ("DELETE", "/subjects/s", "", &read_only),
            ("DELETE", "/mode/s", "", r#"200 {"mode":"READONLY"}"#),
            ("POST", "/subjects/s/versions?force=true", string, r#"200 … {"id":2}"#),
            ("DELETE", "/subjects/s/versions/1", "", "200 1"),
            ("GET", "/subjects/s/versions?deleted=true", "", "200 [1,2]"),
            ("GET", "/subjects/s/versions?deletedOnly=true", "", "200 [1]"),
            ("GET", "/subjects/s/versions?deletedAsNegative=true", "", "200 [-1,2]"),
            ("GET", "/subjects/s/versions?deleted=true&offset=1&limit=1", "", "200 [2]"),
            ("POST", "/contexts/eu/subjects/t/versions", string, r#"200 … {"id":1}"#),
            // A subject without a context is looked up in all contexts.
            ("GET", "/subjects/t/versions/1/schema", "", r#"200 "string""#),
            (
                "PUT",
                "/contexts/.eu/config",
                r#"{"compatibility":"FULL"}"#,
                r#"200 {"compatibility":"FULL"}"#,
            ),
            (
                "GET",
                "/config/:.eu:t?defaultToGlobal=true",
                "",
                r#"200 {"compatibilityLevel":"FULL"}"#,
            ),
            ("GET", "/contexts?contextPrefix=.e", "", r#"200 [".eu"]"#),
            ("DELETE", "/subjects/:.eu:t", "", "200 [1]"),
            ("DELETE", "/subjects/:.eu:t?permanent=true", "", "200 [1]"),
            ("GET", "/contexts", "", r#"200 [".",".eu"]"#),
            ("DELETE", "/contexts/.eu", "", "204"),
            ("GET", "/contexts", "", r#"200 ["."]"#),
        ])
        .await;
}

#[tokio::test]
async fn tags_and_associations_are_kept() {
    let node = Node::start();
    let registry = Registry::start(&node, &[]).expect("startup succeeds");
    let schema = r#"{"schema":"{\"type\":\"record\",\"name\":\"R\",\"fields\":[{\"name\":\"a\",\"type\":\"int\"}]}"}"#;
    let tag = r#"{"tagsToAdd":[{"schemaEntity":{"entityPath":"R.a","entityType":"sr_field"},"tags":["PII"]}]}"#;
    registry
        .check(&[
            ("POST", "/subjects/s/versions", schema, r#"200 … {"id":1}"#),
            ("POST", "/subjects/s/versions/latest/tags", tag, r#"200 … {"id":2}"#),
            ("GET", "/subjects/s/versions", "", "200 [1,2]"),
        ])
        .await;
    // An instance resends a forwarded change if the response was lost.
    let again = request("POST", "/subjects/s/versions/latest/tags").header("x-repeated", "true");
    let again = again.body(Bytes::from_static(tag.as_bytes())).expect("the input is valid");
    let response =
        exchange(&registry.address, again, WAIT_TIMEOUT).await.expect("the server responds");
    assert_members(&format_response(&response), r#"{"id":2}"#);
    registry.check(&[("GET", "/subjects/s/versions", "", "200 [1,2]")]).await;
    let found = registry.request("GET", "/subjects/s/versions/2?findTags=PII", "").await;
    let expected = r#""schemaTags":[{"schemaEntity":{"entityPath":"R.a","entityType":"sr_field"},"tags":["PII"]}]"#;
    assert!(found.contains(expected), "{found}");
    let topic = r#"{"resourceName":"orders","resourceNamespace":"lkc","resourceId":"7","associations":[{"associationType":"value","schema":{"schema":"\"int\""}}]}"#;
    let made = registry.request("POST", "/associations", topic).await;
    assert!(made.contains(r#""subject":":.lkc:orders-value""#), "{made}");
    let listed = registry.request("GET", "/associations/resources/lkc/orders", "").await;
    assert!(listed.contains(r#""resourceId":"7""#) && listed.contains("STRONG"), "{listed}");
    let several = r#"{"requests":[{"resourceId":"7"},{}]}"#;
    let several = registry.request("POST", "/associations:batchGet", several).await;
    assert!(several.starts_with(r#"207 {"results":[{"result":"#), "{several}");
    assert!(several.contains(r#"{"error":{"error_code":500,"#), "{several}");
    registry
        .check(&[
            ("DELETE", "/associations/resources/7?cascadeLifecycle=true", "", "204"),
            ("GET", "/associations/resources/7", "", "200 []"),
            ("GET", "/subjects?deleted=true", "", r#"200 ["s"]"#),
        ])
        .await;
}

#[tokio::test]
async fn schemas_go_to_the_subject_that_a_topic_is_associated_with() {
    let node = Node::start();
    let registry = Registry::start(&node, &[]).expect("startup succeeds");
    let int = r#"{"schema":"\"int\""}"#;
    let shared = r#"{"resourceName":"orders","resourceNamespace":"lkc","resourceId":"7","associations":[{"associationType":"value","subject":"shared","lifecycle":"WEAK"}]}"#;
    registry.check(&[("POST", "/subjects/shared/versions", int, r#"200 … {"id":1}"#)]).await;
    let made = registry.request("POST", "/associations", shared).await;
    assert!(made.contains(r#""subject":"shared""#), "{made}");
    let serialize = async |topic: &str, cluster: &str| {
        let key = "subject.name.strategy.kafka.cluster.id".to_owned();
        let settings =
            WriterSettings::from_properties(Field::Value, &[(key, cluster.to_owned())].into());
        let schema = Schema::new(SchemaType::Avro, "\"long\"");
        let settings = settings.expect("the config is valid");
        let serializer = Serializer::with_settings(registry.client(), schema, settings);
        serializer.serialize(topic, &7).await.expect("serialized")
    };
    serialize("orders", "-").await;
    serialize("orders", "elsewhere").await;
    serialize("other", "lkc").await;
    registry
        .check(&[
            ("GET", "/subjects", "", r#"200 ["orders-value","other-value","shared"]"#),
            ("GET", "/subjects/shared/versions", "", "200 [1,2]"),
        ])
        .await;
}

#[tokio::test]
async fn settings_are_removed_by_null_and_answered_whole() {
    let node = Node::start();
    let registry = Registry::start(&node, &[]).expect("startup succeeds");
    let logical = r#"{"compatibilityPolicy":"logical"}"#;
    let error = r#"422 {"error_code":42203,"message":"The compatibility policy LOGICAL is not supported. Set compatibilityPolicy to STRICT or LENIENT."}"#;
    registry
        .check(&[
            ("POST", "/subjects/t/versions", r#"{"schema":"\"int\""}"#, r#"200 … {"id":1}"#),
            ("PUT", "/config/s", r#"{"alias":"t"}"#, r#"200 {"alias":"t"}"#),
            ("GET", "/subjects/s/versions", "", "200 [1]"),
            (
                "PUT",
                "/config/s",
                r#"{"alias":null,"compatibility":"full","validateRules":true}"#,
                r#"200 {"compatibility":"FULL","validateRules":true}"#,
            ),
            (
                "GET",
                "/subjects/s/versions",
                "",
                r#"404 {"error_code":40401,"message":"Subject 's' not found."}"#,
            ),
            (
                "PUT",
                "/config/s",
                r#"{"compatibility":null,"compatibilityPolicy":"lenient"}"#,
                r#"200 {"compatibilityPolicy":"LENIENT","validateRules":true}"#,
            ),
            ("PUT", "/config/s", logical, error),
        ])
        .await;
}

/// Confluent's Python client caches the response for its deserializers.
#[tokio::test]
async fn descriptors_are_answered_as_they_were_sent() {
    let node = Node::start();
    let registry = Registry::start(&node, &[]).expect("startup succeeds");
    let schema =
        r#"{"schemaType":"PROTOBUF","schema":"CgZzY2hlbWEiDgoBQRIJCgFhGAEgASgJYgZwcm90bzM="}"#;
    let text = r#"200 … {"schema":"syntax = \"proto3\";\n\nmessage A {\n  string a = 1;\n}\n"}"#;
    registry
        .check(&[
            ("POST", "/subjects/s/versions", schema, &format!("200 … {schema}")),
            ("GET", "/subjects/s/versions/1", "", text),
        ])
        .await;
}

#[tokio::test]
async fn instances_elect_a_writer_that_all_changes_go_to() {
    let node = Node::start();
    let first = Registry::start(&node, &[]).expect("startup succeeds");
    let second = Registry::start(&node, &[]).expect("startup succeeds");
    for number in 0..6 {
        let instance = if number % 2 == 0 { &first } else { &second };
        let body = schema_named(number);
        let path = format!("/subjects/s{number}/versions");
        let response = instance.request("POST", &path, &body).await;
        assert_members(&response, &format!(r#"{{"id":{}}}"#, number + 1));
        // Both instances see the change immediately.
        for registry in [&first, &second] {
            assert_eq!(registry.request("GET", &path, "").await, "200 [1]");
        }
    }
    let groups = node
        .admin()
        .describe_groups(&["schema-registry".to_owned()])
        .await
        .expect("the server responds");
    for (_, group) in groups {
        let group = group.expect("described");
        assert_eq!((group.protocol_type.as_str(), group.members.len()), ("sr", 2));
    }
    // Only one instance is the writer. Whichever instance stops, the other keeps working.
    drop(first);
    let response = second.request("POST", "/subjects/s7/versions", &schema_named(7)).await;
    assert_members(&response, r#"{"id":7}"#);
    let third = Registry::start(&node, &[]).expect("startup succeeds");
    drop(second);
    let response = third.request("POST", "/subjects/s8/versions", &schema_named(8)).await;
    assert_members(&response, r#"{"id":8}"#);
}

fn schema_named(number: usize) -> String {
    format!(r#"{{"schema":"{{\"type\":\"fixed\",\"name\":\"F{number}\",\"size\":1}}"}}"#)
}

#[tokio::test]
async fn registration_is_atomic_when_the_client_disconnects() {
    let node = Node::start();
    let registry = Registry::start(&node, &[]).expect("startup succeeds");
    // Nothing is written before a writer is elected.
    let first = registry.request("POST", "/subjects/first/versions", &schema_named(99)).await;
    assert_members(&first, r#"{"id":1}"#);
    for number in 0..60 {
        let body = schema_named(number);
        let request = format!(
            "POST /subjects/s{number}/versions HTTP/1.1\r\nHost: {}\r\nContent-Length: {}\r\n\r\n{body}",
            registry.address,
            body.len()
        );
        let mut stream = std::net::TcpStream::connect(&registry.address).expect("connected");
        stream.write_all(request.as_bytes()).expect("the send succeeds");
        // Some clients wait briefly, so that they disconnect at different stages of the write.
        if number % 3 > 0 {
            let wait = Duration::from_micros(150 * (number as u64 % 20));
            stream
                .set_read_timeout(Some(wait.max(Duration::from_micros(1))))
                .expect("the change succeeds");
            let _ = std::io::Read::read(&mut stream, &mut [0]);
        }
    }
    let last = registry.request("POST", "/subjects/last/versions", &schema_named(100)).await;
    assert!(last.starts_with("200 "), "{last}");
    let mut ids = std::collections::BTreeSet::new();
    for number in 0..60 {
        let found = registry.request("GET", &format!("/subjects/s{number}/versions/1"), "").await;
        if found.starts_with("404 ") {
            continue;
        }
        let name = format!("F{number}\\\"");
        let id = found
            .split("\"id\":")
            .nth(1)
            .and_then(|rest| rest.split(',').next())
            .unwrap_or_else(|| panic!("no id in {found}"))
            .to_owned();
        let by_id = registry.request("GET", &format!("/schemas/ids/{id}"), "").await;
        assert!(found.contains(&name) && by_id.contains(&name), "{found} {by_id}");
        assert!(ids.insert(id), "ID assigned twice: {found}");
    }
    assert!(!ids.is_empty());
}

#[tokio::test]
async fn ids_of_deleted_schemas_are_not_reused_after_a_restart() {
    let node = Node::start();
    let registry = Registry::start(&node, &[]).expect("startup succeeds");
    registry
        .check(&[
            ("POST", "/subjects/s/versions", r#"{"schema":"\"int\""}"#, r#"200 … {"id":1}"#),
            ("POST", "/subjects/t/versions", r#"{"schema":"\"long\""}"#, r#"200 … {"id":2}"#),
            ("DELETE", "/subjects/t", "", "200 [1]"),
            ("DELETE", "/subjects/t?permanent=true", "", "200 [1]"),
        ])
        .await;
    drop(registry);
    let registry = Registry::start(&node, &[]).expect("startup succeeds");
    let found = registry.request("GET", "/subjects/s/versions/1/schema", "").await;
    assert_eq!(found, r#"200 "int""#);
    let response =
        registry.request("POST", "/subjects/u/versions", r#"{"schema":"\"string\""}"#).await;
    assert_members(&response, r#"{"id":3}"#);
}

#[tokio::test]
async fn topic_that_would_lose_schemas_is_rejected_with_the_command_that_fixes_it() {
    let node = Node::start();
    node.create("_schemas", 1).await;
    let error = Registry::start(&node, &[]).map(drop).expect_err("the topic is not compacted");
    let command = error
        .lines()
        .find_map(|line| line.trim().strip_prefix("hint: ottla "))
        .unwrap_or_else(|| panic!("no command in {error}"));
    let repaired = run(&command.split_whitespace().collect::<Vec<_>>(), "");
    assert!(repaired.status.success(), "{repaired:?}");
    Registry::start(&node, &[]).expect("startup succeeds");
}

#[tokio::test]
async fn node_has_a_registry_that_rejects_other_machines_and_pages() {
    let address = free_address().to_string();
    let setting = format!("ottla.registry.listener={address}");
    let node = Node::start_with(&[&setting]);
    assert!(node.admin().list_topics(true).await.expect("listed").is_empty());
    let ask = async |header: &str, value: &str| {
        let request = request("GET", "/subjects").header(header, value).body(Bytes::new());
        let response = exchange(&address, request.expect("the input is valid"), WAIT_TIMEOUT).await;
        response.expect("the server responds").status().as_u16()
    };
    assert_eq!(ask("Origin", "http://example.com").await, 403);
    assert_eq!(ask("Origin", "null").await, 403);
    assert_eq!(ask("Origin", "http://localhost:3000").await, 200);
    assert_eq!(ask("Accept", "application/json").await, 200);
    // A second node starts even though its registry port is taken.
    Node::start_with(&[&setting]);
}

#[tokio::test]
async fn registry_of_a_secured_node_has_separate_credentials_and_users() {
    let directory = tempfile::TempDir::new().expect("temp dir is created");
    let write = |name: &str, text: &str| {
        let path = directory.path().join(name);
        std::fs::write(&path, text).expect("the write succeeds");
        path.display().to_string()
    };
    let plain = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let file =
        "org.apache.kafka.connect.rest.basic.auth.extension.PropertyFileLoginModule required";
    let users = write("users", "alice=secret\n");
    let accounts =
        "username=\"admin\" password=\"secret\" user_admin=\"secret\" user_registry=\"own\"";
    let logins = write(
        "logins",
        &format!("KafkaServer {{ {plain} {accounts}; }};\nUsers {{ {file} file=\"{users}\"; }};"),
    );
    let config = write(
        "registry.properties",
        &format!(
            "kafkastore.security.protocol=SASL_PLAINTEXT\nkafkastore.sasl.mechanism=PLAIN\n\
             kafkastore.sasl.jaas.config={plain} username=\"registry\" password=\"own\";\n\
             authentication.method=BASIC\nauthentication.realm=Users\nauthentication.roles=**\n"
        ),
    );
    let address = free_address().to_string();
    // The node's JAAS file may also contain the context for the registry's users.
    let _node = Node::start_with_options(
        &format!("-Djava.security.auth.login.config={logins}"),
        &[
            "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT",
            "inter.broker.listener.name=PLAINTEXT",
            "sasl.enabled.mechanisms=PLAIN",
            "sasl.mechanism.inter.broker.protocol=PLAIN",
            &format!("ottla.registry.listener={address}"),
            &format!("ottla.registry.config={config}"),
        ],
    );
    let register = async |authorization: &str| {
        let schema = Bytes::from_static(br#"{"schema":"\"int\""}"#);
        let request =
            request("POST", "/subjects/s/versions").header("Authorization", authorization);
        let request = request.body(schema).expect("the input is valid");
        format_response(
            &exchange(&address, request, WAIT_TIMEOUT).await.expect("the server responds"),
        )
    };
    assert!(register("Basic eve").await.starts_with("401 "));
    // alice:secret
    assert_members(&register("Basic YWxpY2U6c2VjcmV0").await, r#"{"id":1}"#);
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Order {
    id: i32,
    note: Option<String>,
}

const AVRO: &str = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"int"},{"name":"note","type":["null","string"]}]}"#;
const PROTOBUF: &str = r#"syntax = "proto3"; message Other {} message Order { int32 id = 1; optional string note = 2; }"#;

#[tokio::test]
async fn serializers_exchange_rust_types_in_all_formats() {
    let node = Node::start();
    let registry = Registry::start(&node, &[]).expect("startup succeeds");
    let order = Order { id: 7, note: Some("späti".to_owned()) };
    for (format, schema) in
        [(SchemaType::Avro, AVRO), (SchemaType::Json, "{}"), (SchemaType::Protobuf, PROTOBUF)]
    {
        let config = SerializerConfig::new(Field::Value);
        let serializer = Serializer::new(registry.client(), Schema::new(format, schema), config);
        let serializer = match format {
            SchemaType::Protobuf => serializer.with_message("Order"),
            _ => serializer,
        };
        let topic = format!("orders-{format}");
        let bytes = serializer.serialize(&topic, &order).await.expect("serialized");
        let deserializer = Deserializer::new(registry.client(), Field::Value);
        let read: Order = deserializer.deserialize(&topic, &bytes).await.expect("deserialized");
        assert_eq!(read, order, "{format}");
        // Without auto-registration, the existing schema is found and a new schema is not.
        let config =
            SerializerConfig { auto_register: false, ..SerializerConfig::new(Field::Value) };
        let known = Serializer::new(registry.client(), Schema::new(format, schema), config.clone());
        known.frame_message(&topic, b"").await.expect("the lookup succeeds");
        let other = Serializer::new(registry.client(), Schema::new(format, schema), config);
        other.frame_message("other", b"").await.expect_err("not registered");
    }
}

#[tokio::test]
async fn serializers_work_through_an_outage_of_the_registry() {
    let node = Node::start();
    let registry = Registry::start(&node, &[]).expect("startup succeeds");
    let address = registry.address.clone();
    let client = RegistryClientConfig {
        latest_ttl: Some(Duration::ZERO),
        ..RegistryClientConfig::new(&address)
    };
    let client = Arc::new(RegistryClient::new(client).expect("the config is valid"));
    let register = async |text: &str| {
        let schema = Schema::new(SchemaType::Avro, text);
        client.register("t-value", &schema, false).await.expect("registered")
    };
    let first = register("\"int\"").await;
    let latest = SerializerConfig {
        auto_register: false,
        use_latest: true,
        ..SerializerConfig::new(Field::Value)
    };
    let schema = || Schema::new(SchemaType::Avro, "\"int\"");
    let serializer = Serializer::new(Arc::clone(&client), schema(), latest);
    let deserializer = Deserializer::new(Arc::clone(&client), Field::Value);
    let id = |bytes: &Bytes| i32::from_be_bytes(bytes[1..5].try_into().expect("an id"));
    let bytes = serializer.serialize("t", &7).await.expect("serialized");
    assert_eq!(id(&bytes), first);
    assert_eq!(deserializer.deserialize::<i64>("t", &bytes).await.expect("the read succeeds"), 7);

    drop(registry);
    // Cached schemas keep working, including the latest version, while lookups of other schemas
    // wait.
    let bytes = serializer.serialize("t", &8).await.expect("serialized");
    assert_eq!(id(&bytes), first);
    assert_eq!(deserializer.deserialize::<i64>("t", &bytes).await.expect("the read succeeds"), 8);
    let error = serializer.serialize("other", &8).await.expect_err("the schema is not cached");
    assert!(error.is_outage(), "{error}");

    let _registry = Registry::start_at(address, &node, &[]).expect("startup succeeds");
    let second = register("\"long\"").await;
    assert_ne!(first, second);
    let bytes = serializer.serialize("t", &9).await.expect("serialized");
    assert_eq!(id(&bytes), second);
    assert_eq!(deserializer.deserialize::<i64>("t", &bytes).await.expect("the read succeeds"), 9);
}

#[tokio::test]
async fn missing_schemas_are_served_from_memory() {
    let mut node = Node::start();
    let registry = Registry::start(&node, &[]).expect("startup succeeds");
    let quickest = async || {
        let mut quickest = WAIT_TIMEOUT;
        for _ in 0..10 {
            let started_at = Instant::now();
            let response = registry.request("GET", "/subjects/none/versions", "").await;
            quickest = quickest.min(started_at.elapsed());
            assert!(response.starts_with("404 "), "{response}");
        }
        quickest
    };
    // A fetch from a broker takes half a second when nothing is being written.
    let limit = Duration::from_millis(250);
    assert!(quickest().await < limit);
    let written = registry.request("POST", "/subjects/s/versions", &schema_named(1)).await;
    assert_members(&written, r#"{"id":1}"#);
    assert!(quickest().await < limit);
    node.stop();
    assert!(quickest().await < limit);
    // Another instance may have assigned the ID, and clients treat an unknown ID as final.
    assert_members(&registry.request("GET", "/schemas/ids/1", "").await, r#"{"version":1}"#);
    let unknown = registry.request("GET", "/schemas/ids/2", "").await;
    assert!(unknown.starts_with(r#"500 {"error_code":50001,"#), "{unknown}");
}

#[tokio::test]
async fn schema_that_no_record_can_hold_is_rejected_at_once() {
    let node = Node::start();
    let registry = Registry::start(&node, &[]).expect("startup succeeds");
    // The request is just within the size limit, but the record also contains the subject.
    let padding = "x".repeat(1_046_000);
    let schema = format!(
        r#"{{"schema":"{{\"type\":\"fixed\",\"name\":\"F\",\"size\":1,\"padding\":\"{padding}\"}}"}}"#
    );
    let subject = "s".repeat(2_000);
    let error = registry.request("POST", &format!("/subjects/{subject}/versions"), &schema).await;
    assert!(error.starts_with(r#"422 {"error_code":42209,"#), "{error:.200}");
    let written = registry.request("POST", "/subjects/s/versions", &schema_named(1)).await;
    assert_members(&written, r#"{"id":1}"#);
}

#[tokio::test]
async fn console_tools_write_and_read_records_with_schemas() {
    let node = Node::start();
    let registry = Registry::start(&node, &[]).expect("startup succeeds");
    let url = format!("schema.registry.url=http://{}", registry.address);
    let protobuf = PROTOBUF.replace("message Other {} ", "");
    for (format, schema, line) in [
        ("avro", AVRO, r#"{"id":7,"note":{"string":"x"}}"#),
        ("json-schema", r#"{"type":"object"}"#, r#"{"id":7,"note":[1.5]}"#),
        ("protobuf", protobuf.as_str(), r#"{"id":7,"note":"x"}"#),
    ] {
        let schema = format!("value.schema={schema}");
        let common = ["--bootstrap-server", &node.address, "--topic", format, "--property", &url];
        let subcommand = format!("{format}-console-producer");
        let written = run(
            &[&[subcommand.as_str()], &common[..], &["--property", &schema]].concat(),
            &format!("{line}\n"),
        );
        assert!(written.status.success(), "{written:?}");
        let subcommand = format!("{format}-console-consumer");
        let read = run(
            &[&[subcommand.as_str()], &common[..], &["--from-beginning", "--max-messages", "1"]]
                .concat(),
            "",
        );
        // A deprecation warning for `--property` may come first.
        let lines = String::from_utf8_lossy(&read.stdout).into_owned();
        assert_eq!(lines.lines().last(), Some(line), "{read:?}");
    }
}

/// Runs `ottla` with this standard input.
pub fn run(arguments: &[&str], input: &str) -> Output {
    let mut command = ottla();
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the binary starts");
    let mut stdin = child.stdin.take().expect("stdio is piped");
    stdin.write_all(input.as_bytes()).expect("the tool reads its input");
    drop(stdin);
    child.wait_with_output().expect("the process exits")
}
