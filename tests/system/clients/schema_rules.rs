//! Tests schemas with data rules. Ottla's clients cannot execute the rules, so they must fail
//! rather than silently ignore them.

use std::sync::Arc;

use bytes::Bytes;
use ottla_serializers::{
    Deserializer, Field, Schema, SchemaType, Serializer, SerializerConfig, WriterSettings,
};
use tempfile::TempDir;

use crate::clients::connect::worker::Worker;
use crate::clients::node::Node;
use crate::clients::registry::{Registry, run};

const SCHEMA: &str = r#"{"type":"record","name":"R","fields":[{"name":"line","type":"string"}]}"#;
const MISSING_EXECUTOR_ERROR: &str = "Could not find rule executor of type ENCRYPT";

/// Registers the schema with an encryption rule, and returns its ID.
async fn register(registry: &Registry, subject: &str, rule: &str) -> i32 {
    let rule = format!(r#"{{"name":"pii","kind":"TRANSFORM","type":"ENCRYPT"{rule}}}"#);
    let body = serde_json::json!({ "schema": SCHEMA });
    let body =
        body.to_string().replacen('{', &format!(r#"{{"ruleSet":{{"domainRules":[{rule}]}},"#), 1);
    let response = registry.request("POST", &format!("/subjects/{subject}/versions"), &body).await;
    let id = response.split(r#""id":"#).nth(1).and_then(|rest| rest.split([',', '}']).next());
    id.and_then(|id| id.parse().ok()).unwrap_or_else(|| panic!("{response}"))
}

#[tokio::test]
async fn data_with_rules_is_neither_written_nor_read_without_them() {
    let node = Node::start();
    let registry = Registry::start(&node, &[]).expect("startup succeeds");
    let id = register(&registry, "t-value", "").await;
    let schema = || Schema::new(SchemaType::Avro, SCHEMA);
    let value = serde_json::json!({ "line": "secret" });
    for (auto_register, use_latest) in [(true, false), (false, true), (false, false)] {
        let config =
            SerializerConfig { auto_register, use_latest, ..SerializerConfig::new(Field::Value) };
        let serializer = Serializer::new(registry.client(), schema(), config);
        let error = serializer
            .serialize("t", &value)
            .await
            .expect_err("the encryption rule cannot be executed");
        assert!(error.to_string().contains(MISSING_EXECUTOR_ERROR), "{error}");
    }
    let disabled = [("rule.executors.pii.disabled".to_owned(), "true".to_owned())].into();
    let settings =
        WriterSettings::from_properties(Field::Value, &disabled).expect("the config is valid");
    let serializer = Serializer::with_settings(registry.client(), schema(), settings);
    let bytes = serializer.serialize("t", &value).await.expect("the rule is disabled");

    let deserializer = Deserializer::new(registry.client(), Field::Value);
    let error = deserializer
        .deserialize_json("t", &bytes)
        .await
        .expect_err("the value cannot be decrypted");
    assert!(error.to_string().contains(MISSING_EXECUTOR_ERROR), "{error}");
    // As Confluent's manual advises for readers without the key.
    let other = register(&registry, "u-value", r#","onFailure":"ERROR,NONE""#).await;
    assert_ne!(id, other);
    let bytes: Bytes = [&[0][..], &other.to_be_bytes(), &bytes[5..]].concat().into();
    let read = deserializer.deserialize_json("u", &bytes).await;
    assert_eq!(read.ok().as_deref(), Some(r#"{"line":"secret"}"#));
}

#[tokio::test]
async fn tools_and_connectors_do_not_write_what_a_rule_would_encrypt() {
    let node = Node::start();
    let registry = Arc::new(Registry::start(&node, &[]).expect("startup succeeds"));
    register(&registry, "t-value", "").await;
    let url = format!("schema.registry.url=http://{}", registry.address);
    let schema = format!("value.schema={SCHEMA}");
    let arguments = ["--bootstrap-server", &node.address, "--topic", "t", "--property", &url];
    let arguments = [&["avro-console-producer"][..], &arguments, &["--property", &schema]].concat();
    let error = run(&arguments, "{\"line\":\"secret\"}\n");
    let output = String::from_utf8_lossy(&error.stderr).into_owned();
    assert!(!error.status.success() && output.contains(MISSING_EXECUTOR_ERROR), "{error:?}");

    let directory = TempDir::new().expect("temp dir is created");
    let input = directory.path().join("in.txt");
    std::fs::write(&input, "secret\n").expect("the write succeeds");
    let converter = "io.confluent.connect.avro.AvroConverter";
    let config = format!(
        r#"{{"connector.class":"FileStreamSource","file":"{}","topic":"t","value.converter":"{converter}","value.converter.schema.registry.url":"http://{}","value.converter.auto.register.schemas":"false","value.converter.use.latest.version":"true","transforms":"h","transforms.h.type":"org.apache.kafka.connect.transforms.HoistField$Value","transforms.h.field":"line"}}"#,
        input.display(),
        registry.address
    );
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    let (status, response) = worker.send("PUT", "/connectors/lines/config", Some(&config));
    assert_eq!(status, 201, "{response}");
    let status = worker.wait_for_states("lines", "RUNNING,FAILED");
    assert!(status.contains(MISSING_EXECUTOR_ERROR), "{status}");
    worker.stop();
}
