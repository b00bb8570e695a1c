//! Tests the sink against a real OpenSearch server. The server starts slowly, so a single test runs
//! all stages.

mod engine;

use std::net::TcpStream;

use ottla_client::producer::{Producer, ProducerConfig, ProducerRecord};
use serde_json::{Map, Value, json};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use self::engine::Engine;
use crate::clients::connect::{Worker, committed, wait};
use crate::clients::node::Node;

const CONFLUENT: &str = "io.confluent.connect.elasticsearch.ElasticsearchSinkConnector";
const AIVEN: &str = "io.aiven.kafka.connect.opensearch.OpenSearchSinkConnector";
const OLDER_AIVEN: &str = "io.aiven.kafka.connect.opensearch.OpensearchSinkConnector";

const TOPICS: [&str; 7] =
    ["test-elasticsearch-sink", "test-opensearch-sink", "Orders", "users", "hits", "dead", "late"];
/// The number of distinct keys written before and after the crashes.
const KEYS: usize = 20;

/// Returns the connector configurations. The first two are the upstream connectors' quick starts.
fn connectors(address: &str) -> Vec<String> {
    let quick_start = |name: &str, class: &str| {
        format!(
            "name={name}\nconnector.class={class}\ntasks.max=1\ntopics=test-{name}\nkey.ignore=true\n\
             connection.url=http://{address}\ntype.name=kafka-connect\n"
        )
    };
    let own = |name: &str, class: &str, extra: &str| {
        format!(
            "name={name}\nconnector.class={class}\nconnection.url=http://{address}\n\
             key.converter=org.apache.kafka.connect.storage.StringConverter\n{extra}\n"
        )
    };
    let dead_letters = |topic: &str| {
        format!(
            "errors.tolerance=all\nerrors.deadletterqueue.topic.name={topic}\n\
             errors.deadletterqueue.topic.replication.factor=1\n"
        )
    };
    let plain = "value.converter=org.apache.kafka.connect.json.JsonConverter\n\
                 value.converter.schemas.enable=false\nschema.ignore=true\n";
    let orders = "topics=Orders\nbehavior.on.null.values=delete\nbatch.size=7\n";
    let users =
        "topics=users\nindex.write.method=upsert\nbehavior.on.null.values=delete\nbatch.size=7";
    let hits = "topics=hits\nkey.ignore=true\ndata.stream.enabled=true\ndata.stream.prefix=web\n\
                transforms=r\ntransforms.r.type=org.apache.kafka.connect.transforms.RegexRouter\n\
                transforms.r.regex=hits\ntransforms.r.replacement=Visits";
    let strict = "topics=Orders\nbehavior.on.version.conflict=report\nrouting.type=key\n\
                  drop.invalid.message=true\nbehavior.on.malformed.documents=warn\n\
                  behavior.on.null.values=delete\n\
                  existing.resource.type=index_alias\ntopic.to.existing.resource.mapping=Orders:current\n";
    vec![
        quick_start("elasticsearch-sink", CONFLUENT),
        quick_start("opensearch-sink", AIVEN),
        own("orders", CONFLUENT, &format!("{orders}{}", dead_letters("dead"))),
        own("users", OLDER_AIVEN, &format!("{plain}{users}")),
        own("hits", AIVEN, hits),
        own("strict", AIVEN, &format!("{strict}{}", dead_letters("late"))),
    ]
}

/// Wraps `payload` with its schema for JsonConverter.
fn typed(fields: &[Value], payload: Value) -> Option<Value> {
    Some(json!({"schema": {"type": "struct", "fields": fields}, "payload": payload}))
}

fn order(count: usize) -> Option<Value> {
    typed(&[json!({"field": "count", "type": "int32"})], json!({"count": count}))
}

struct Fixture {
    /// `None` while the worker is down.
    worker: Option<Worker>,
    engine: Engine,
    node: Node,
    runtime: Runtime,
    directory: TempDir,
}

impl Fixture {
    /// Starts a worker that commits offsets only on shutdown, so that all records are redelivered
    /// after a crash.
    fn start_worker(&mut self) {
        let files = connectors(&self.engine.address());
        let files: Vec<&str> = files.iter().map(String::as_str).collect();
        let settings = [
            "offset.flush.interval.ms=600000",
            "consumer.session.timeout.ms=6000",
            "consumer.heartbeat.interval.ms=500",
        ];
        self.worker = Some(Worker::start(&self.node, self.directory.path(), &settings, &files));
    }

    fn write(&self, topic: &str, records: Vec<(Option<&str>, Option<Value>)>) {
        self.runtime.block_on(async {
            let producer = Producer::new(ProducerConfig::new(&self.node.address))
                .expect("the config is valid");
            for (key, value) in records {
                let record = ProducerRecord {
                    key: key.map(|key| key.to_owned().into()),
                    value: value.map(|value| value.to_string().into()),
                    timestamp: Some(1_700_000_000_000),
                    ..ProducerRecord::new(topic, "")
                };
                drop(producer.send(record).await.expect("the record is queued"));
            }
            producer.flush().await;
        });
    }

    fn statuses(&self) -> String {
        self.worker
            .as_ref()
            .expect("it is running")
            .send("GET", "/connectors?expand=status", None)
            .1
    }

    fn expect(&self, index: &str, documents: &Value) {
        self.engine.wait_for(index, documents, || self.statuses());
    }

    fn type_of(&self, index: &str, field: &str) -> Value {
        let mapping = self
            .engine
            .request("GET", &format!("/{index}/_mapping"), None)
            .expect("the server responds");
        let first = mapping.as_object().and_then(|indices| indices.values().next());
        first.expect("an index")["mappings"]["properties"][field]["type"].clone()
    }

    fn dead_letters(&self, topic: &str) -> Vec<String> {
        self.runtime.block_on(committed(&self.node, topic))
    }
}

#[test]
fn documents_follow_their_topics_over_bad_records_new_schemas_and_crashes() {
    let Some(engine) = Engine::start() else { return };
    let node = Node::start();
    let runtime = Runtime::new().expect("the runtime starts");
    TOPICS.iter().for_each(|topic| runtime.block_on(node.create(topic, 1)));
    let aliased = engine.request("PUT", "/kept", Some(r#"{"aliases": {"current": {}}}"#));
    assert_eq!(aliased.expect("the server responds")["acknowledged"], true);
    let directory = TempDir::new().expect("temp dir is created");
    let mut fixture = Fixture { worker: None, engine, node, runtime, directory };
    fixture.start_worker();
    quick_starts(&fixture);
    let orders = types_and_bad_records(&fixture);
    upserts(&fixture);
    data_stream(&fixture);
    preflight(&fixture);
    let orders = crashes(&mut fixture, orders);
    recreated_topics(&mut fixture, orders);
    deleted_index(&mut fixture);
    routing_by_record(&fixture);
    dates_nulls_and_moved_keys(&fixture);
}

fn preflight(fixture: &Fixture) {
    for (alias, expected) in [("current", r#""error_count":0"#), ("absent", "has no index")] {
        let config = json!({
            "name": "checked", "connector.class": AIVEN, "topics": "Orders",
            "connection.url": fixture.engine.address(), "existing.resource.type": "index_alias",
            "topic.to.existing.resource.mapping": format!("Orders:{alias}")});
        let path = format!("/connector-plugins/{AIVEN}/config/validate");
        let worker = fixture.worker.as_ref().expect("it is running");
        let (_, response) = worker.send("PUT", &path, Some(&config.to_string()));
        assert!(response.contains(expected), "{response}");
    }
}

fn quick_starts(fixture: &Fixture) {
    for topic in &TOPICS[..2] {
        let value =
            |text: &str| typed(&[json!({"field": "f1", "type": "string"})], json!({"f1": text}));
        fixture.write(topic, vec![(None, value("value1")), (None, value("value2"))]);
        let first = format!("{topic}+0+0");
        let second = format!("{topic}+0+1");
        fixture.expect(topic, &json!({first: {"f1": "value1"}, second: {"f1": "value2"}}));
        assert_eq!(fixture.type_of(topic, "f1"), "text");
    }
}

/// Returns the documents that remain in the index.
fn types_and_bad_records(fixture: &Fixture) -> Value {
    let logical = |name: &str| format!("org.apache.kafka.connect.data.{name}");
    let fields = [
        json!({"field": "count", "type": "int32"}),
        json!({"field": "price", "type": "bytes", "name": logical("Decimal"), "parameters": {"scale": "2"}}),
        json!({"field": "at", "type": "int64", "name": logical("Timestamp"), "default": 1}),
        json!({"field": "sizes", "type": "map", "keys": {"type": "int8"}, "values": {"type": "string"}}),
    ];
    let full = json!({"count": 1, "price": "BNI=", "at": 1500, "sizes": [[1, "s"]]});
    let wider = [fields[0].clone(), json!({"field": "note", "type": "string"})];
    let long_key = "k".repeat(600);
    let records = vec![
        (Some("full"), typed(&fields, full)),
        (Some("gone"), order(2)),
        // The first record does not match the mapping, the second has no ID, and the third fails
        // its whole request.
        (
            Some("text"),
            typed(&[json!({"field": "count", "type": "string"})], json!({"count": "x"})),
        ),
        (None, order(3)),
        (Some(long_key.as_str()), order(4)),
        (Some("gone"), None),
        (Some("wider"), typed(&wider, json!({"count": 5, "note": "new"}))),
    ];
    fixture.write("Orders", records);
    let documents = json!({
        "full": {"count": 1, "price": 12.34, "at": "1970-01-01T00:00:01.500Z",
            "sizes": [{"key": 1, "value": "s"}]},
        "wider": {"count": 5, "note": "new"}});
    for index in ["orders", "current"] {
        fixture.expect(index, &documents);
        let types = ["count", "price", "at", "note"].map(|field| fixture.type_of(index, field));
        assert_eq!(types, ["integer", "double", "date", "text"], "{index}");
    }
    // The server takes the number 1500 for a year.
    for (query, hits) in [("at:1970-01-01", 1), ("at:1500", 0)] {
        let found = fixture.engine.request("GET", &format!("/orders/_count?q={query}"), None);
        assert_eq!(found.expect("the server responds")["count"], hits, "{query}");
    }
    let dead_letters =
        wait(|| Some(fixture.dead_letters("dead")).filter(|dead_letters| dead_letters.len() >= 3));
    let count = |dead_letter: &String| {
        serde_json::from_str::<Value>(dead_letter).expect("valid JSON")["payload"]["count"]
            .to_string()
    };
    let mut counts: Vec<String> = dead_letters.iter().map(count).collect();
    counts.sort_unstable();
    assert_eq!(counts, ["\"x\"", "3", "4"]);
    documents
}

fn upserts(fixture: &Fixture) {
    // If its offset were used as the version, a deletion at offset 0 or 1 would be older than the
    // first upsert.
    let records = vec![
        (Some("gone"), Some(json!({"name": "a"}))),
        (Some("gone"), None),
        (Some("kept"), Some(json!({"name": "b", "text": "long"}))),
        (Some("kept"), Some(json!({"age": 3, "text": "__debezium_unavailable_value"}))),
    ];
    fixture.write("users", records);
    fixture.expect("users", &json!({"kept": {"name": "b", "text": "long", "age": 3}}));
}

fn visits(count: usize) -> Value {
    let visit = |offset: usize| {
        (
            format!("Visits+0+{offset}"),
            json!({"count": offset, "@timestamp": 1_700_000_000_000_i64}),
        )
    };
    Value::Object((0..count).map(visit).collect())
}

fn data_stream(fixture: &Fixture) {
    fixture.write("hits", vec![(None, order(0))]);
    fixture.expect("web-visits", &visits(1));
    let streams = fixture
        .engine
        .request("GET", "/_data_stream/web-visits", None)
        .expect("the server responds");
    assert_eq!(streams["data_streams"][0]["template"], "web-visits-connector-data-stream-template");
    assert_eq!(fixture.type_of("web-visits", "count"), "integer");
}

/// Returns the documents that remain in the index.
fn crashes(fixture: &mut Fixture, mut orders: Value) -> Value {
    let keys: Vec<String> = (0..KEYS).map(|key| format!("k{key}")).collect();
    let round = |fixture: &Fixture, number: usize| {
        let each = |value: Option<Value>| -> Vec<(Option<&str>, Option<Value>)> {
            keys.iter().map(|key| (Some(key.as_str()), value.clone())).collect()
        };
        fixture.write("Orders", each(order(number)));
        fixture.write("users", each(Some(json!({"count": number}))));
        fixture.write("hits", vec![(None, order(number))]);
    };
    round(fixture, 1);
    fixture.expect("web-visits", &visits(2));
    round(fixture, 2);
    fixture.engine.server.kill();
    assert!(
        TcpStream::connect(fixture.engine.address()).is_err(),
        "the JVM is still running after being killed"
    );
    round(fixture, 3);
    fixture.worker = None;
    // The new worker has to wait for the server.
    fixture.start_worker();
    fixture.engine.server.restart();

    let last = || keys.iter().map(|key| (key.clone(), json!({"count": 3})));
    orders.as_object_mut().expect("documents").extend(last());
    let mut users: Map<String, Value> = last().collect();
    users.insert("kept".to_owned(), json!({"name": "b", "text": "long", "age": 3}));
    fixture.expect("orders", &orders);
    fixture.expect("current", &orders);
    fixture.expect("users", &Value::Object(users));
    fixture.expect("web-visits", &visits(4));
    assert_eq!(
        fixture.dead_letters("late"),
        Vec::<String>::new(),
        "redelivered records do not conflict"
    );
    assert!(!fixture.statuses().contains("FAILED"), "{}", fixture.statuses());
    orders
}

fn recreated_topics(fixture: &mut Fixture, mut orders: Value) {
    fixture.worker.take().expect("it is running").stop();
    for topic in ["Orders", "hits"] {
        fixture.runtime.block_on(fixture.node.delete(topic));
        fixture.runtime.block_on(fixture.node.create(topic, 1));
        fixture.write(topic, vec![(Some("k0"), order(9))]);
    }
    fixture.start_worker();
    orders["k0"] = json!({"count": 9});
    fixture.expect("orders", &orders);
    fixture.expect("current", &orders);
    let mut visits = visits(4);
    visits["Visits+0+0+1"] = json!({"count": 9, "@timestamp": 1_700_000_000_000_i64});
    fixture.expect("web-visits", &visits);
    let statuses = fixture.statuses();
    assert!(!statuses.contains("skipped") && !statuses.contains("cannot store"), "{statuses}");
}

/// Deletes the index of a recreated topic, and with it the list of topic IDs, under a running task.
fn deleted_index(fixture: &mut Fixture) {
    fixture.engine.request("DELETE", "/orders", None).expect("the server responds");
    fixture.write("Orders", vec![(Some("k0"), order(10))]);
    fixture.expect("orders", &json!({"k0": {"count": 10}}));
    // The second batch shows that the task has finished the first.
    fixture.write("Orders", vec![(Some("k0"), order(11))]);
    fixture.expect("orders", &json!({"k0": {"count": 11}}));
    fixture.worker.take().expect("it is running").stop();
    fixture.write("Orders", vec![(Some("k0"), order(12))]);
    fixture.start_worker();
    fixture.expect("orders", &json!({"k0": {"count": 12}}));
}

/// Merges two topics with a transform whose effect the configuration does not reveal.
fn routing_by_record(fixture: &Fixture) {
    for topic in ["app1", "app2"] {
        fixture.runtime.block_on(fixture.node.create(topic, 1));
        fixture.write(topic, vec![(None, order(1))]);
    }
    let lines = format!(
        "connector.class={AIVEN}\nconnection.url=http://{}\ntopics=app1,app2\nkey.ignore=true\ntasks.max=2
        consumer.override.partition.assignment.strategy=org.apache.kafka.clients.consumer.RoundRobinAssignor
        transforms=r\ntransforms.r.type=RegexRouter\ntransforms.r.regex=.*\ntransforms.r.replacement=apps
        transforms.r.predicate=p\ntransforms.r.negate=true\npredicates=p
        predicates.p.type=org.apache.kafka.connect.transforms.predicates.RecordIsTombstone",
        fixture.engine.address()
    );
    let worker = fixture.worker.as_ref().expect("it is running");
    let (status, response) = worker.send(
        "PUT",
        "/connectors/apps/config",
        Some(&crate::clients::stores::json("apps", &lines)),
    );
    assert_eq!(status, 201, "{response}");
    fixture.expect("apps", &json!({"apps+0+0": {"count": 1}, "apps+0+0+1": {"count": 1}}));
}

/// Uses the default settings. The key then moves to a partition with lower offsets.
fn dates_nulls_and_moved_keys(fixture: &Fixture) {
    fixture.runtime.block_on(fixture.node.create("stock", 2));
    let lines = format!(
        "connector.class={CONFLUENT}\nconnection.url=http://{}\ntopics=stock
        key.converter=org.apache.kafka.connect.storage.StringConverter",
        fixture.engine.address()
    );
    let worker = fixture.worker.as_ref().expect("it is running");
    let config = crate::clients::stores::json("stock", &lines);
    let (status, response) = worker.send("PUT", "/connectors/stock/config", Some(&config));
    assert_eq!(status, 201, "{response}");
    let fields = [
        json!({"field": "day", "type": "int32", "name": "org.apache.kafka.connect.data.Date"}),
        json!({"field": "eve", "type": "int32", "name": "io.debezium.time.Date"}),
        json!({"field": "born", "type": "int32", "name": "io.debezium.time.Date"}),
        json!({"field": "count", "type": "int32", "optional": true, "default": 10}),
        json!({"field": "text", "type": "string"}),
    ];
    let write = |partition: i32, count: Value, text: &str| {
        let value = typed(
            &fields,
            json!({"day": 20_500, "eve": -1, "born": -3653, "count": count, "text": text}),
        );
        let record = ProducerRecord::new("stock", value.expect("a value").to_string());
        let record = ProducerRecord { partition: Some(partition), ..record.with_key("k") };
        fixture.runtime.block_on(async {
            let producer = Producer::new(ProducerConfig::new(&fixture.node.address))
                .expect("the config is valid");
            let delivery = producer.send(record).await.expect("the record is queued");
            delivery.await.expect("the write succeeds");
        });
    };
    let expect = |count: Value, text: &str| {
        let document = json!({"day": 1_771_200_000_000_i64, "eve": "1969-12-31T00:00:00.000Z",
            "born": -315_619_200_000_i64, "count": count, "text": text});
        fixture.expect("stock", &json!({"k": document}));
    };
    let unavailable = "__debezium_unavailable_value";
    write(0, json!(1), "long");
    write(0, json!(2), unavailable);
    write(0, Value::Null, unavailable);
    expect(Value::Null, "long");
    for (query, hits) in
        [("day:2026-02-16", 1), ("eve:1969-12-31", 1), ("born:1960-01-01", 1), ("count:10", 0)]
    {
        let found = fixture.engine.request("GET", &format!("/stock/_count?q={query}"), None);
        assert_eq!(found.expect("the server responds")["count"], hits, "{query}");
    }
    write(1, json!(3), "moved");
    expect(json!(3), "moved");
    write(1, json!(4), unavailable);
    write(1, json!(5), "again");
    write(1, json!(6), unavailable);
    expect(json!(6), "again");
}
