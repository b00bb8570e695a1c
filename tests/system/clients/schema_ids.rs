//! Tests schema IDs in record headers with serializers, console tools, converters and an external
//! connector program.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;

use ottla_serializers::{
    Deserializer, Field, IdLocation, Schema, SchemaId, SchemaType, Serializer, SerializerConfig,
    WriterSettings,
};
use tempfile::TempDir;

use crate::clients::connect::worker::{Worker, wait};
use crate::clients::node::Node;
use crate::clients::registry::{Registry, run};

const HEADERS: &str =
    "schema.id.serializer=io.confluent.kafka.serializers.schema.id.HeaderSchemaIdSerializer";
const AVRO: &str = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"int"}]}"#;
const PROTOBUF: &str = r#"syntax = "proto3"; message Other {} message Order { int32 id = 1; }"#;

/// For each format: the tool name prefix, a schema and the converter class.
const FORMATS: [(&str, &str, &str); 3] = [
    ("avro", AVRO, "io.confluent.connect.avro.AvroConverter"),
    (
        "json-schema",
        r#"{"type":"object","properties":{"id":{"type":"integer"}}}"#,
        "io.confluent.connect.json.JsonSchemaConverter",
    ),
    (
        "protobuf",
        r#"syntax = "proto3"; message Order { int32 id = 1; }"#,
        "io.confluent.connect.protobuf.ProtobufConverter",
    ),
];

#[tokio::test]
async fn serializers_put_ids_into_headers_and_find_them_there() {
    let node = Node::start();
    let registry = Registry::start(&node, &[]).expect("startup succeeds");
    for (format, schema) in
        [(SchemaType::Avro, AVRO), (SchemaType::Json, "{}"), (SchemaType::Protobuf, PROTOBUF)]
    {
        let settings = WriterSettings::from(SerializerConfig::new(Field::Value));
        let serializer = |id_location| {
            let schema = Schema::new(format, schema);
            let settings = settings.clone().with_ids(id_location);
            let serializer = Serializer::with_settings(registry.client(), schema, settings);
            if format == SchemaType::Protobuf {
                serializer.with_message("Order")
            } else {
                serializer
            }
        };
        let order = serde_json::json!({ "id": 7 });
        let topic = format.name();
        let with_header = serializer(IdLocation::Header);
        let mut headers = Vec::new();
        let bytes = with_header
            .serialize_with_headers(topic, &mut headers, &order)
            .await
            .expect("serialized");
        let prefixed =
            serializer(IdLocation::Prefix).serialize(topic, &order).await.expect("serialized");
        assert!(prefixed.ends_with(&bytes) && prefixed.len() > bytes.len() + 4, "{format}");
        let [header] = headers.as_slice() else { panic!("{headers:?}") };
        assert_eq!(header.key, "__value_schema_id");

        let deserializer = Deserializer::new(registry.client(), Field::Value);
        let read = deserializer.deserialize_with_headers(topic, &headers, &bytes).await;
        assert_eq!(read.ok(), Some(order.clone()), "{format}");
        let id = deserializer.schema_id(&headers, &bytes).expect("an id");
        assert!(matches!(id, SchemaId::Guid(_)), "{id}");
        // When a record is forwarded with different data, the stale schema header is removed.
        let bytes = serializer(IdLocation::Prefix);
        let bytes = bytes.serialize_with_headers(topic, &mut headers, &order).await;
        assert_eq!((bytes.expect("serialized"), headers), (prefixed, Vec::new()));
        let error = with_header.serialize(topic, &order).await.expect_err("there are no headers");
        assert!(error.to_string().contains("headers"), "{error}");
    }
}

/// A sink written as a shell script, which saves the records that it receives.
const RECORDING_SINK: &str = r#"#!/bin/sh
if [ "$1" = describe ]; then
    echo '{"class":"com.acme.Keeper","type":"sink","version":"1","config":[{"name":"file","type":"STRING"}]}'
    exit
fi
[ "$1" = run ] || exit
while read -r request; do
    case $request in
    *'"start"'*) file=$(echo "$request" | sed 's/.*"file":"\([^"]*\)".*/\1/'); echo '{"started":true}' ;;
    *) echo "$request" >> "$file"; echo '{"done":true}' ;;
    esac
done
"#;

#[test]
fn tools_and_connectors_read_and_write_ids_in_headers() {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let registry = Registry::start(&node, &[]).expect("startup succeeds");
    let program = directory.path().join("ottla-connector-keeper");
    std::fs::write(&program, RECORDING_SINK).expect("the write succeeds");
    std::fs::set_permissions(&program, Permissions::from_mode(0o755)).expect("the change succeeds");
    let plugins = format!("plugin.path={}", directory.path().display());
    let worker = Worker::start(&node, directory.path(), &[&plugins], &[]);
    let create = |name: &str, config: String| {
        let path = format!("/connectors/{name}/config");
        let (status, response) = worker.send("PUT", &path, Some(&config));
        assert_eq!(status, 201, "{response}");
    };
    let url = format!("schema.registry.url=http://{}", registry.address);
    let input = directory.path().join("in.txt");
    std::fs::write(&input, "one\n").expect("the write succeeds");
    for (format, schema, converter) in FORMATS {
        let common = ["--bootstrap-server", &node.address, "--topic", format, "--property", &url];
        let subcommand = format!("{format}-console-producer");
        let schema = format!("value.schema={schema}");
        let settings = ["--property", &schema, "--property", &format!("value.{HEADERS}")];
        let written =
            run(&[&[subcommand.as_str()], &common[..], &settings].concat(), "{\"id\":7}\n");
        assert!(written.status.success(), "{written:?}");
        let consume = |topic: &str, extra: &[&str]| {
            let subcommand = format!("{format}-console-consumer");
            let common =
                ["--bootstrap-server", &node.address, "--topic", topic, "--property", &url];
            let end = ["--from-beginning", "--max-messages", "1"];
            let read = run(&[&[subcommand.as_str()], &common[..], &end, extra].concat(), "");
            let lines = String::from_utf8_lossy(&read.stdout).into_owned();
            lines.lines().last().unwrap_or_else(|| panic!("{read:?}")).to_owned()
        };
        let line = consume(format, &["--property", "print.schema.ids=true"]);
        let (data, id) = line.split_once('\t').expect("an ID follows the data");
        assert_eq!((data, id.len()), ("{\"id\":7}", 36), "{line}");

        let converter = format!(
            r#""value.converter":"{converter}","value.converter.schema.registry.url":"http://{}""#,
            registry.address
        );
        let sink = |class: &str, name: &str| {
            let file = directory.path().join(name);
            let text = format!(
                r#"{{"connector.class":"{class}","file":"{}","topics":"{format}",{converter}}}"#,
                file.display()
            );
            create(name, text);
            file
        };
        let read = |file: &std::path::Path| std::fs::read_to_string(file).unwrap_or_default();
        let file = sink("FileStreamSink", &format!("{format}-file"));
        wait(|| (read(&file) == "Struct{id=7}\n").then_some(()));
        let file = sink("com.acme.Keeper", &format!("{format}-program"));
        wait(|| read(&file).contains(r#""payload":{"id":7}"#).then_some(()));

        let topic = format!("{format}-lines");
        let (key, class) = HEADERS.split_once('=').expect("a setting");
        let source = format!(
            r#"{{"connector.class":"FileStreamSource","file":"{}","topic":"{topic}",{converter},"value.converter.value.{key}":"{class}","transforms":"h","transforms.h.type":"org.apache.kafka.connect.transforms.HoistField$Value","transforms.h.field":"line"}}"#,
            input.display()
        );
        create(&format!("{format}-source"), source);
        let line = consume(&topic, &["--property", "print.schema.ids=true"]);
        let (data, id) = line.split_once('\t').expect("an ID follows the data");
        assert!(data.contains("\"one\"") && id.len() == 36, "{line}");
    }
    worker.stop();
}
