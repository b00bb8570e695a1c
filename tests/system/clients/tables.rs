//! Tests Iceberg tables in a local directory, reading them back through the node's catalog.

#[path = "../../../crates/iceberg-server/src/tests/rows.rs"]
mod rows;

use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use bytes::Bytes;
use ottla_client::admin::{
    Acl, AclOperation, AclPermission, AlterConfigOp, ConfigAlteration, ConfigResource,
    ConfigResourceKind, IsolationLevel, OffsetSpec, PatternType, ResourceType,
};
use ottla_client::{Producer, ProducerConfig, ProducerRecord, TopicPartition};
use ottla_file_formats::parquet::Value as Column;
use ottla_http_client::{HttpClient, Request, authorization};
use ottla_object_store::{Environment, ObjectStore, StoreSettings};
use ottla_registry_client::{RegistryClient, RegistryClientConfig, Schema, SchemaType};
use ottla_security::jaas::LoginModule;
use ottla_security::oauth::unsecured::create_token;
use serde_json::{Value, json};
use tempfile::TempDir;

use self::rows::Row;
use crate::clients::node::Node;
use crate::harness::address::free_address;
use crate::harness::wait::retry_async;

const WAIT_TIMEOUT: Duration = Duration::from_secs(120);
const TABLES: &str = "/v1/namespaces/topics/tables";
const COMMIT_INTERVAL: &str = "ottla.iceberg.commit.interval.ms";
const MODULE: &str = "org.apache.kafka.common.security";

/// A node with object storage and a catalog.
struct IcebergNode {
    node: Node,
    catalog: String,
    store: Arc<dyn ObjectStore>,
    _directory: TempDir,
}

fn free_addresses<const COUNT: usize>() -> [String; COUNT] {
    [(); COUNT].map(|()| free_address().to_string())
}

impl IcebergNode {
    /// Starts the node. `file` is the content of the `ottla.iceberg.config` file.
    fn start(catalog: String, settings: &[String], file: &str) -> IcebergNode {
        let directory = TempDir::new().expect("temp dir is created");
        let url = format!("file://{}/store", directory.path().display());
        let path = directory.path().join("c");
        std::fs::write(&path, file).expect("the write succeeds");
        let own = [
            format!("ottla.remote.storage.url={url}"),
            format!("ottla.iceberg.listener={catalog}"),
            format!("ottla.iceberg.config={}", path.display()),
        ];
        let settings: Vec<&str> = own.iter().chain(settings).map(String::as_str).collect();
        let store =
            StoreSettings::new(&url, Environment::default()).open().expect("the store opens");
        IcebergNode { node: Node::start_with(&settings), catalog, store, _directory: directory }
    }

    async fn set_mode(&self, topic: &str, mode: &str) {
        self.alter(topic, &[("ottla.iceberg.mode", mode), (COMMIT_INTERVAL, "50")]).await;
    }

    async fn alter(&self, topic: &str, settings: &[(&str, &str)]) {
        let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: topic.to_owned() };
        let changes = settings
            .iter()
            .map(|&(key, value)| (key.to_owned(), AlterConfigOp::Set(value.to_owned())));
        let change = ConfigAlteration { resource, changes: changes.collect() };
        let altered =
            self.node.admin().alter_configs(&[change], false).await.expect("the server responds");
        altered[0].1.as_ref().expect("the change succeeds");
    }

    async fn log_start(&self, topic: &str) -> i64 {
        let query = [(TopicPartition::new(topic, 0), OffsetSpec::Earliest)];
        let found = self.node.admin().list_offsets(&query, IsolationLevel::default()).await;
        found.expect("the server responds").remove(0).1.expect("an offset").offset
    }

    /// Waits until retention has deleted the records before an offset.
    async fn expect_log_start(&self, topic: &str, offset: i64) {
        retry_async(WAIT_TIMEOUT, async || {
            ensure!(self.log_start(topic).await == offset, "{topic} does not start at {offset}");
            Ok(())
        })
        .await;
    }

    /// Sends a request such as `GET /v1/config`, and returns the response status and body.
    async fn request(&self, line: &str, login: &str, body: &str) -> (u16, Value) {
        let (method, path) = line.split_once(' ').expect("a method and a path");
        let mut request =
            Request::builder().method(method).uri(format!("http://{}{path}", self.catalog));
        if !login.is_empty() {
            request = request.header("Authorization", login);
        }
        let request = request.body(Bytes::from(body.to_owned())).expect("the input is valid");
        let response = HttpClient::default()
            .exchange(request, WAIT_TIMEOUT)
            .await
            .expect("the server responds");
        (response.status().as_u16(), serde_json::from_slice(response.body()).unwrap_or_default())
    }

    /// Waits until a table has at least `count` rows.
    async fn rows(&self, topic: &str, login: &str, count: usize) -> Vec<Row> {
        retry_async(WAIT_TIMEOUT, async || {
            let (status, mut response) =
                self.request(&format!("GET {TABLES}/{topic}"), login, "").await;
            ensure!(status == 200, "{topic} lacks rows: {status} {response}");
            let table = serde_json::from_value(response["metadata"].take()).expect("a table");
            let rows = rows::rows(&*self.store, &table).await;
            ensure!(rows.len() >= count, "{topic} lacks rows: {rows:?}");
            Ok(rows)
        })
        .await
    }

    /// Waits until the table `t` has rows with these partitions, offsets and values.
    async fn expect(&self, expected: &[(i32, i64, u32)]) {
        let row = |&(partition, offset, value): &(i32, i64, u32)| {
            (partition, offset, vec![Column::Bytes(value.to_string().into_bytes())])
        };
        let found = self.rows("t", "", expected.len()).await;
        assert_eq!(found.len(), expected.len(), "{found:?}");
        assert!(expected.iter().all(|one| found.contains(&row(one))), "{found:?}");
    }
}

#[tokio::test]
async fn a_table_follows_its_topic_through_a_kill_a_gap_new_partitions_and_a_new_topic() {
    let [catalog] = free_addresses();
    let mut lake = IcebergNode::start(catalog, &[], "");
    lake.node.create("t", 1).await;
    lake.node.write("t", 0, 0..2).await;
    lake.set_mode("t", "raw").await;
    let mut expected = vec![(0, 0, 0), (0, 1, 1)];
    lake.expect(&expected).await;

    lake.node.grow("t", 2).await;
    lake.node.write("t", 1, 2..3).await;
    expected.push((1, 0, 2));
    lake.expect(&expected).await;

    // A node that starts with the mode off writes nothing.
    lake.set_mode("t", "off").await;
    lake.node.stop();
    lake.node.restart();
    lake.node.write("t", 0, 3..6).await;
    let deleted = lake.node.admin().delete_records(&[(TopicPartition::new("t", 0), 4)]).await;
    assert_eq!(deleted.expect("the server responds")[0].1, Ok(4));
    lake.set_mode("t", "raw").await;
    expected.push((0, 4, 5));
    lake.expect(&expected).await;

    lake.node.delete("t").await;
    lake.expect(&expected).await;
    lake.node.create("t", 1).await;
    lake.node.write("t", 0, 10..16).await;
    lake.set_mode("t", "raw").await;
    expected.extend((0..6).map(|offset: u32| (0, offset.into(), 10 + offset)));
    lake.expect(&expected).await;

    for (line, status, kind) in [
        ("GET /v1/namespaces/other", 404, "NoSuchNamespaceException"),
        ("GET /v1/namespaces/topics/tables/none", 404, "NoSuchTableException"),
        ("GET /v1/namespaces/topics/tables/..%2Ftopics%2Ft", 404, "NoSuchTableException"),
        ("POST /v1/namespaces/topics/tables/t", 403, "ForbiddenException"),
        ("DELETE /v1/namespaces/topics/tables/t", 403, "ForbiddenException"),
    ] {
        let (found, response) = lake.request(line, "", "").await;
        assert_eq!((found, &response["error"]["type"]), (status, &json!(kind)), "{line}");
    }
}

#[tokio::test]
async fn retention_waits_for_a_table_that_cannot_be_written() {
    let [catalog] = free_addresses();
    let eager = [
        "log.retention.check.interval.ms=50",
        "log.initial.task.delay.ms=0",
        "log.retention.hours=24",
    ];
    let lake = IcebergNode::start(catalog, &eager.map(str::to_owned), "");
    // No writer can be opened with these two modes.
    let unwritable = [("ottla.iceberg.mode", "raw"), ("ottla.iceberg.write.mode", "debezium")];
    lake.node.create("t", 1).await;
    lake.alter("t", &unwritable).await;
    // The timestamps are decades old. A topic without a table shows that retention has run.
    lake.node.write("t", 0, 0..2).await;
    lake.node.create("plain", 1).await;
    lake.node.write("plain", 0, 0..2).await;
    lake.expect_log_start("plain", 2).await;
    assert_eq!(lake.log_start("t").await, 0);

    lake.alter("t", &[("ottla.iceberg.write.mode", "append"), (COMMIT_INTERVAL, "50")]).await;
    lake.expect(&[(0, 0, 0), (0, 1, 1)]).await;
    lake.expect_log_start("t", 2).await;
}

#[tokio::test]
async fn records_that_wait_for_their_commit_are_committed_when_the_topic_is_deleted() {
    let [catalog] = free_addresses();
    let lake = IcebergNode::start(catalog, &[], "iceberg.memory.max.bytes=16777216");
    lake.node.create("t", 1).await;
    lake.node.write("t", 0, 0..1).await;
    lake.alter("t", &[("ottla.iceberg.mode", "raw"), (COMMIT_INTERVAL, "3600000")]).await;
    lake.expect(&[(0, 0, 0)]).await;

    // The records exceed the writer's memory, so an uncommitted data file shows that it has read
    // them.
    let producer =
        Producer::new(ProducerConfig::new(&lake.node.address)).expect("the config is valid");
    for _ in 0..8 {
        let value = vec![b'x'; 500_000];
        let delivery =
            producer.send(ProducerRecord::new("t", value)).await.expect("the record is queued");
        delivery.await.expect("the write succeeds");
    }
    retry_async(WAIT_TIMEOUT, async || {
        let files = lake.store.list("iceberg/topics/t/data/", None).await.expect("listed");
        ensure!(files.len() >= 2, "the writer has not read the records");
        Ok(())
    })
    .await;
    lake.node.delete("t").await;
    lake.rows("t", "", 2).await;
}

#[tokio::test]
async fn records_wait_for_a_registry_that_is_unavailable_and_unknown_schemas_make_bad_ones() {
    let [catalog, registry] = free_addresses();
    let mut other = Node::start_with(&[&format!("ottla.registry.listener={registry}")]);
    let url = format!("http://{registry}");
    let client = RegistryClient::new(RegistryClientConfig::new(&url)).expect("the config is valid");
    let text = r#"{"type": "record", "name": "R", "fields": [{"name": "n", "type": "int"}]}"#;
    let id = client
        .register("t-value", &Schema::new(SchemaType::Avro, text), false)
        .await
        .expect("registered");
    other.stop();

    let lake = IcebergNode::start(catalog, &[], &format!("schema.registry.url={url}"));
    lake.node.create("t", 1).await;
    let producer =
        Producer::new(ProducerConfig::new(&lake.node.address)).expect("the config is valid");
    // The datum is 3.
    let values = [id, id + 1].map(|id| [&[0][..], &id.to_be_bytes(), &[6]].concat());
    for value in values.clone() {
        let delivery =
            producer.send(ProducerRecord::new("t", value)).await.expect("the record is queued");
        delivery.await.expect("the write succeeds");
    }
    // This listener detects the writer's request but never responds.
    let silent = tokio::net::TcpListener::bind(&registry).await.expect("a free port");
    lake.set_mode("t", "schema").await;
    let requested = tokio::time::timeout(WAIT_TIMEOUT, silent.accept()).await;
    drop((requested.expect("a request"), silent));
    other.restart();

    let rows = lake.rows("t", "", 2).await;
    assert_eq!(rows[0].2[0], Column::Int(3), "{rows:?}");
    let [Column::Null, Column::Struct(error)] = &rows[1].2[..] else { panic!("{rows:?}") };
    assert_eq!(error[1], Column::Bytes(values[1].clone()));
}

#[tokio::test]
async fn upserts_follow_keys_whose_schema_and_partition_change() {
    let [catalog, registry] = free_addresses();
    let lake = IcebergNode::start(catalog, &[format!("ottla.registry.listener={registry}")], "");
    let client = RegistryClient::new(RegistryClientConfig::new(&format!("http://{registry}")));
    let client = client.expect("the config is valid");
    let producer =
        Producer::new(ProducerConfig::new(&lake.node.address)).expect("the config is valid");
    lake.node.create("t", 3).await;
    // Each version of the key schema writes the keys from `first` on, and deletes the others.
    let write = async |version: u8, first: u8, kind: &str| {
        let fields = json!([{"name": "id", "type": kind, "default": version}]);
        let text = json!({"type": "record", "name": "Key", "fields": fields}).to_string();
        let id = client.register("t-key", &Schema::new(SchemaType::Avro, text), false).await;
        let id = id.expect("registered").to_be_bytes();
        // A partition's backlog takes several polls.
        for key in (0..60).cycle().take(1800) {
            let record = ProducerRecord {
                partition: Some(((key + version) % 3).into()),
                key: Some([&[0][..], &id, &[key * 2]].concat().into()),
                value: (key >= first).then(|| vec![version].into()),
                ..ProducerRecord::new("t", "")
            };
            drop(producer.send(record).await.expect("the record is queued"));
        }
        producer.flush().await;
    };
    let expect = async |version: u8, count: usize| {
        let last_round = i64::from(version) * 600 - 20;
        retry_async(WAIT_TIMEOUT, async || {
            let rows = lake.rows("t", "", count).await;
            let is_current = rows.iter().all(|(_, offset, _)| *offset >= last_round);
            ensure!(rows.len() == count && is_current, "version {version}: {rows:?}");
            Ok(())
        })
        .await;
    };
    write(1, 0, "int").await;
    write(2, 10, "long").await;
    lake.alter("t", &[("ottla.iceberg.write.mode", "upsert")]).await;
    lake.set_mode("t", "raw").await;
    expect(2, 50).await;
    write(3, 20, "long").await;
    expect(3, 40).await;
    for query in ["", "?permanent=true"] {
        let request = Request::delete(format!("http://{registry}/subjects/t-key{query}"));
        let request = request.body(Bytes::new()).expect("the input is valid");
        let response = HttpClient::default().exchange(request, WAIT_TIMEOUT).await;
        assert!(response.expect("the server responds").status().is_success());
    }
    write(4, 30, "long").await;
    expect(4, 30).await;
    let (_, table) = lake.request(&format!("GET {TABLES}/t"), "", "").await;
    assert_eq!(table["metadata"]["properties"]["ottla.key.subject.found"], "true");
}

#[tokio::test]
async fn upserts_with_integer_keys_do_not_need_the_registry() {
    let [catalog] = free_addresses();
    let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let registry = silent.local_addr().expect("the socket is bound");
    let lake = IcebergNode::start(catalog, &[], &format!("schema.registry.url=http://{registry}"));
    lake.node.create("t", 1).await;
    let producer =
        Producer::new(ProducerConfig::new(&lake.node.address)).expect("the config is valid");
    for (key, value) in [(1_i64 << 24, "1"), (1 << 24, "2"), (1 << 40, "3")] {
        let record = ProducerRecord::new("t", value).with_key(key.to_be_bytes().to_vec());
        drop(producer.send(record).await.expect("the record is queued"));
    }
    producer.flush().await;
    lake.alter("t", &[("ottla.iceberg.write.mode", "upsert")]).await;
    lake.set_mode("t", "raw").await;
    lake.expect(&[(0, 1, 2), (0, 2, 3)]).await;
}

#[tokio::test]
async fn users_of_the_cluster_see_the_tables_of_the_topics_that_they_may_read() {
    let [catalog, open, login] = free_addresses();
    let plain = format!("{MODULE}.plain.PlainLoginModule required");
    let settings = [
        // The inter-broker listener is not for users, so the node is considered secured.
        format!("listeners=PLAINTEXT://{open},SASL_PLAINTEXT://{login}"),
        "inter.broker.listener.name=PLAINTEXT".to_owned(),
        "sasl.enabled.mechanisms=PLAIN,OAUTHBEARER".to_owned(),
        format!(r#"plain.sasl.jaas.config={plain} user_ann="a" user_tables="t";"#),
        format!(
            "oauthbearer.sasl.jaas.config={MODULE}.oauthbearer.OAuthBearerLoginModule required;"
        ),
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer".to_owned(),
        "super.users=User:ANONYMOUS".to_owned(),
    ];
    let file = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
         sasl.jaas.config={plain} username=\"tables\" password=\"t\";"
    );
    let mut lake = IcebergNode::start(catalog, &settings, &file);
    lake.node.address = open;
    let allow = |user: &str, operation, topic: &str| Acl {
        resource: ResourceType::Topic,
        name: topic.into(),
        pattern: PatternType::Literal,
        principal: format!("User:{user}").into(),
        host: "*".into(),
        operation,
        permission: AclPermission::Allow,
    };
    let acls = [
        allow("tables", AclOperation::Read, "*"),
        allow("ann", AclOperation::Read, "hers"),
        allow("ann", AclOperation::Write, "other"),
    ];
    lake.node.admin().create_acls(&acls).await.expect("the server responds");
    let basic = |pair: &str| authorization(pair).to_str().expect("ASCII").to_owned();
    for topic in ["hers", "other"] {
        lake.node.create(topic, 1).await;
        lake.node.write(topic, 0, 0..1).await;
        lake.set_mode(topic, "raw").await;
    }
    for topic in ["hers", "other"] {
        lake.rows(topic, &basic("tables:t"), 1).await;
    }
    lake.node.delete("hers").await;

    let form = "grant_type=client_credentials&client_id=ann&client_secret=";
    let (_, granted) = lake.request("POST /v1/oauth/tokens", "", &format!("{form}a")).await;
    let granted = format!("Bearer {}", granted["access_token"].as_str().expect("a token"));
    let module = LoginModule::parse("M required unsecuredLoginStringClaim_sub=\"ann\";");
    let now_ms = lake.node.admin().cluster().now_ms();
    let token = create_token(&module.expect("the input is valid"), now_ms).expect("a token");
    for login in [basic("ann:a"), granted, format!("Bearer {token}")] {
        let (_, listed) = lake.request(&format!("GET {TABLES}"), &login, "").await;
        assert_eq!(listed, json!({"identifiers": [{"namespace": ["topics"], "name": "hers"}]}));
        for (topic, status) in [("hers", 204), ("other", 404)] {
            assert_eq!(lake.request(&format!("HEAD {TABLES}/{topic}"), &login, "").await.0, status);
        }
    }
    for login in ["", &basic("ann:b"), "Bearer none"] {
        for path in ["/v1/config", TABLES, &format!("{TABLES}/hers")] {
            assert_eq!(
                lake.request(&format!("GET {path}"), login, "").await.0,
                401,
                "{login} {path}"
            );
        }
    }
    let (status, error) = lake.request("POST /v1/oauth/tokens", "", &format!("{form}b")).await;
    assert_eq!((status, &error["error"]), (401, &json!("invalid_client")));
}
