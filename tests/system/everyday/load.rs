//! Loads into topics with limits and schemas, and loads that fail.

use std::fs;

use ottla_serializers::{RegistryClient, RegistryClientConfig, Schema, SchemaType};
use tokio::runtime::Runtime;

use crate::console::browser::{tools_for, with_logins};
use crate::harness::client::Client;
use crate::harness::node::Setup;
use crate::harness::tools::Tools;
use crate::harness::wait::until;

fn load(setup: &Setup, tools: &Tools<'_>, content: &str, options: &str) -> Result<String, String> {
    let path = setup.directory().join("file");
    fs::write(&path, content).expect("the directory is writable");
    let arguments: Vec<&str> =
        [path.to_str().expect("the path is UTF-8")].into_iter().chain(options.split(' ')).collect();
    tools.run("load", &arguments)
}

#[test]
fn nothing_is_written_or_created_unless_the_whole_file_fits() {
    let setup = Setup::new();
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("small", 1, &[("max.message.bytes", "2000")]);
    client.create_topic("compacted", 1, &[("cleanup.policy", "compact")]);
    let tools = Tools::at(&setup, setup.address().port(), "");
    let load = |content: &str, options| load(&setup, &tools, content, options);
    let rows = format!("id,text\n{}", "1,a\n".repeat(30_000));

    let error = load(&format!("{rows}2,{}\n", "x".repeat(2000)), "--topic small").unwrap_err();
    assert!(error.contains("line 30002: ") && error.contains("max.message.bytes"), "{error}");
    assert_eq!(client.end_offset("small"), 0);
    assert!(load(&rows, "--topic compacted").unwrap_err().contains("pass --key"));
    assert!(load(&format!("{rows}2\n"), "--topic new").unwrap_err().contains("line 30002: "));
    assert!(load(&rows, "--topic new --dry-run").unwrap().starts_with("Would load 30,000 records"));
    assert_eq!(tools.run("topics", &["--list"]).unwrap(), "compacted\nsmall\n");

    assert!(load(&rows, "--topic small").unwrap().starts_with("Loaded 30,000 records"));
    assert_eq!(client.end_offset("small"), 30_000);
}

/// Returns a setup with a registry, and the registry's URL.
fn with_registry() -> (Setup, String) {
    let setup = Setup::new();
    let url = format!("http://{}:8081", setup.address().ip());
    (setup.set("ottla.registry.listener", &url), url)
}

fn register(url: &str, subject: &str, schema: &Schema) {
    let runtime = Runtime::new().expect("a runtime starts");
    until("the registry takes a schema", || {
        let registry =
            RegistryClient::new(RegistryClientConfig::new(url)).expect("the URL is valid");
        runtime.block_on(registry.register(subject, schema, false)).ok()
    });
}

#[test]
fn a_database_export_takes_its_column_types_from_the_schema() {
    let (setup, url) = with_registry();
    let _node = setup.start();
    let tools = Tools::at(&setup, setup.address().port(), format!("schema.registry.url={url}"));
    let export = "id,lot,paid,at,note,tip\n\
                  88213441870912315,13-03-2024,t,1970-01-01 00:00:01,,NULL\n";
    let avro = r#"{"type":"record","name":"R","fields":[
        {"name":"id","type":"long"},{"name":"lot","type":"string"},{"name":"paid","type":"boolean"},
        {"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},
        {"name":"note","type":"string"},{"name":"tip","type":["null","double"]}]}"#;
    let json = r#"{"type":"object","required":["tip"],"properties":{
        "id":{"type":"integer"},"lot":{"type":"string"},"paid":{"type":"boolean"},
        "at":{"type":"string"},"note":{"type":"string"},"tip":{"type":["null","number"]}}}"#;
    let protobuf = r#"syntax="proto3"; import "google/protobuf/timestamp.proto"; message R {
        int64 id=1; string lot=2; bool paid=3; google.protobuf.Timestamp at=4; string note=5;
        double tip=6; }"#;
    for (topic, kind, schema, rest) in [
        ("avro", SchemaType::Avro, avro, r#"1000,"note":"","tip":null}"#),
        ("json", SchemaType::Json, json, r#""1970-01-01 00:00:01","tip":null}"#),
        ("protobuf", SchemaType::Protobuf, protobuf, r#""1970-01-01T00:00:01Z""#),
    ] {
        register(&url, &format!("{topic}-value"), &Schema::new(kind, schema));
        load(&setup, &tools, export, &format!("--topic {topic}")).unwrap();
        let record = tools.run("tail", &[topic, "-n", "1"]).unwrap();
        let expected =
            format!(r#"{{"id":88213441870912315,"lot":"13-03-2024","paid":true,"at":{rest}"#);
        assert!(record.contains(&expected), "{record}");
    }
}

#[test]
fn records_are_written_in_the_schemas_of_their_topic() {
    let (setup, url) = with_registry();
    let _node = setup.start();
    let value = r#"{"type":"record","name":"Order","fields":[
        {"name":"id","type":"long"},{"name":"note","type":["null","string"]},
        {"name":"city","type":"string","default":"Ulm"}]}"#;
    for (subject, schema) in [("orders-value", value), ("orders-key", r#""long""#)] {
        register(&url, subject, &Schema::new(SchemaType::Avro, schema));
    }
    let tools = Tools::at(&setup, setup.address().port(), format!("schema.registry.url={url}"));
    let options = "--topic orders --key id";
    let error = load(&setup, &tools, "{\"id\":1,\"note\":null}\n{\"id\":2,\"note\":5}\n", options);
    assert!(error.unwrap_err().contains("line 2: the value does not fit version 1"));
    let summary =
        load(&setup, &tools, "id,note,city\n7,first,Bonn\n88213441870912315,,\n", options).unwrap();
    assert!(summary.contains("version 1 of orders-key"), "{summary}");
    let found = tools.run("tail", &["orders", "--key", "7", "--exit"]).unwrap();
    assert!(found.lines().count() == 1 && found.contains("first"), "{found}");
    let last = tools.run("tail", &["orders", "-n", "1"]).unwrap();
    assert!(last.contains(r#"{"id":88213441870912315,"note":null,"city":""}"#), "{last}");

    let without_registry = Tools::at(&setup, setup.address().port(), "");
    let error = load(&setup, &without_registry, "id,note\n9,\n", options).unwrap_err();
    assert!(error.contains("the last record of orders has a schema"), "{error}");
}

#[test]
fn a_load_needs_only_the_write_permission_and_reports_a_denial() {
    let setup = with_logins(Setup::new());
    let _node = setup.start();
    let admin = tools_for(&setup, "admin");
    admin.create_topic("t").unwrap();
    for (user, operation) in [("User:alice", "Write"), ("User:bob", "Read")] {
        let acl = ["--add", "--allow-principal", user, "--operation", operation, "--topic", "t"];
        admin.run("acls", &acl).unwrap();
    }
    let load = |user| load(&setup, &tools_for(&setup, user), "a,b\nx,1\ny,2\n", "--topic t");
    until("alice may write", || load("alice").ok());
    until("bob may describe the topic, but not write to it", || {
        load("bob").err().filter(|error| error.contains("0 of 2 records were acknowledged"))
    });
    assert_eq!(admin.run("get-offsets", &["--topic", "t"]).unwrap(), "t:0:2\n");
}

#[test]
fn memory_does_not_grow_with_the_file() {
    const DATA_KIB_MAX: usize = 48 << 10;
    let setup = Setup::new();
    let node = setup.start();
    let limited = Setup::at(setup.address()).shell(&format!("ulimit -d {DATA_KIB_MAX}"));
    let tools = Tools::at(&limited, setup.address().port(), "buffer.memory=4000000");
    let line = format!("{{\"text\":\"{}\"}}\n", "x".repeat(4096));
    let count = DATA_KIB_MAX / 2;
    for (topic, content) in [
        ("json", line.repeat(count)),
        ("csv", format!("text\n{}", line.replace(['{', '"'], "").repeat(count))),
    ] {
        load(&limited, &tools, &content, &format!("--topic {topic}")).unwrap();
        assert_eq!(Client::connect(node.address).end_offset(topic), count as i64);
    }
}
