//! Compares records and writes with the Java connector's recorded output, and tests the deliberate
//! differences.

use ottla_connect_api::config::Properties;
use ottla_connect_api::convert::{Converter as _, JsonConverter};
use ottla_connect_api::data::{SchemaAndValue, Value};
use ottla_connect_api::json::Json;
use ottla_connect_api::record::{ConnectRecord, Header};
use ottla_connect_api::removal::{FORMER_KEY_HEADER, RENAMED};
use ottla_connect_api::{Connector, unread};

use crate::bson::{Bson, Document, Style};
use crate::client::Uri;
use crate::sink::config::SinkConfig;
use crate::sink::native::FieldForms;
use crate::sink::writes::writes;
use crate::source::config::partition;
use crate::source::keys::definition;
use crate::source::records::RecordBuilder;
use crate::{MongoSink, MongoSource};

const GOLDEN: &str = include_str!("../fixtures/golden.txt");

fn properties(text: &str) -> Properties {
    let text = format!("connection.uri=mongodb://ann:xyzzy@b:1,A/?w=1 ; database=d ; {text}");
    let text = text.replace('~', "com.mongodb.kafka.connect.");
    let pairs = text.split(" ; ").filter_map(|pair| pair.split_once('='));
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

fn source(settings: &str, events: &[Document]) -> Vec<String> {
    let properties = properties(settings);
    let settings = definition().parse(&properties).expect("valid");
    let partition =
        partition(&Uri::parse(&properties["connection.uri"]).expect("valid"), &settings);
    let partition = partition.get("ns").and_then(Json::as_str).expect("a name");
    let shown = |data: &SchemaAndValue| match &data.value {
        Value::Null | Value::String(_) => data.value.to_string(),
        _ => {
            let bytes = JsonConverter::with_schemas().to_bytes("t", data);
            String::from_utf8_lossy(&bytes.expect("valid").expect("not null")).into_owned()
        }
    };
    let records = RecordBuilder::new(&properties, &settings).expect("valid");
    let records = events
        .iter()
        .filter_map(|event| records.build(event).expect("the event should match the schema"));
    let line = |ConnectRecord { topic, key, value, .. }| {
        format!("{partition} | {topic} | {} | {}", shown(&key), shown(&value))
    };
    records.map(line).collect()
}

fn sink(settings: &str, key: &str, value: &str) -> String {
    let data = |text: &str| match text.strip_prefix("text ") {
        Some(text) => SchemaAndValue::string(text),
        None => {
            let converter = if text.starts_with(r#"{"schema""#) {
                JsonConverter::with_schemas().keeping_nulls(true)
            } else {
                JsonConverter::without_schemas(false)
            };
            converter.read(&Json::parse(text.as_bytes()).expect(text)).expect(text)
        }
    };
    let key = data(key);
    let record = ConnectRecord { key, ..ConnectRecord::new("t", data(value)) };
    let config = SinkConfig::new(&properties(settings)).expect(settings);
    let Ok(((database, collection), writes)) = writes(
        config.for_topic("t"),
        &record,
        Some("t#3#7".to_owned()),
        0,
        &mut FieldForms::default(),
    ) else {
        return "refused".to_owned();
    };
    let writes: Vec<_> = writes.iter().map(|write| write.element.to_json(Style::Legacy)).collect();
    format!("{database}.{collection} | {}", writes.join(" "))
}

#[test]
fn records_and_writes_match_the_java_connector() {
    let mut lines = GOLDEN.lines().peekable();
    let mut events = Vec::new();
    let mut mismatches = Vec::new();
    while let Some(line) = lines.next() {
        let responses = match line.split(" | ").collect::<Vec<_>>()[..] {
            ["source", settings] => source(settings, &events),
            ["sink", settings, key, value] => vec![sink(settings, key, value)],
            ["event", json] => {
                let bytes = Document::parse(json)
                    .expect(json)
                    .encode()
                    .expect("the document has no NUL bytes");
                events.push(Document::decode(&bytes).expect("the encoded bytes should decode"));
                continue;
            }
            _ => {
                events.clear();
                continue;
            }
        };
        let recorded: Vec<&str> =
            std::iter::from_fn(|| lines.next_if(|line| line.starts_with("= ")))
                .map(|line| &line[2..])
                .collect();
        if responses != recorded {
            mismatches.push(format!("{line}\n{}\n{}", recorded.join("\n"), responses.join("\n")));
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n\n"));
}

#[test]
fn ids_that_would_find_other_documents_are_rejected() {
    let settings = "document.id.strategy=~sink.processor.id.strategy.ProvidedInKeyStrategy ; delete.on.null.values=true";
    for key in ["text {_id: {$ne: null}}", "text {_id: /./}"] {
        assert_eq!(sink(settings, key, "null"), "refused", "{key}");
    }
    let by_business_key =
        "writemodel.strategy=~sink.writemodel.strategy.DeleteOneBusinessKeyStrategy";
    assert_eq!(sink(by_business_key, "null", "text {_id: {}}"), "refused");
}

#[test]
fn field_names_are_not_taken_for_operators_or_paths() {
    let write = sink("", "null", "text {$set: {a: 1}, _id: 1}");
    assert!(write.contains(r#"[{"$replaceWith": {"$literal": {"$set""#), "{write}");
    let write = sink("", "null", r#"{"_id":"a","b.c":true,"d":"__debezium_unavailable_value"}"#);
    assert!(write.contains(r#""$$ROOT", {"$literal""#), "{write}");
    let model = "writemodel.strategy=~sink.writemodel.strategy.ReplaceOneBusinessKeyStrategy";
    assert_eq!(sink(model, "null", "text {_id: {'a.b': 1}, 'a.b': 1}"), "refused");
    let resembles = |name| Bson::from(Document::from_field(name, 5)).resembles_wrapper();
    assert_eq!(["$date", "$oid", "$price"].map(resembles), [true, true, false]);
}

#[test]
fn null_becomes_the_default_only_if_the_setting_says_so() {
    let value = r#"{"schema":{"type":"struct","fields":[{"field":"n","type":"int32","optional":true,"default":7}]},"payload":{"n":null}}"#;
    assert!(sink("replace.null.with.default=true", "null", value).contains(r#""n": 7"#));
    assert!(sink("", "null", value).contains(r#""n": null"#));
}

#[test]
fn numbers_that_would_lose_digits_become_null_if_errors_are_tolerated() {
    for (kind, number, expected) in [
        ("int", "2.0", "2"),
        ("int", "2.5", "null"),
        ("long", "NumberDecimal('2.00')", "2"),
        ("long", "NumberDecimal('2.50')", "null"),
        ("double", "NumberDecimal('0.10')", "0.1"),
        ("double", "NumberDecimal('1234567890123456789.01')", "null"),
        ("double", "9007199254740993", "null"),
        ("float", "1e300", "null"),
    ] {
        let schema = format!(
            r#"{{"type":"record","name":"r","fields":[{{"name":"n","type":["null","{kind}"]}}]}}"#
        );
        let settings = format!(
            "errors.tolerance=all ; output.format.value=schema ; output.schema.value={schema}"
        );
        let event = Document::parse(&format!("{{ns: {{db: 'd'}}, n: {number}}}")).expect("valid");
        let record = source(&settings, &[event]).concat();
        assert!(record.contains(&format!(r#"{{"n":{expected}}}"#)), "{number}: {record}");
    }
}

#[test]
fn unavailable_fields_are_preserved_and_arrays_are_truncated() {
    let unavailable = sink("", "null", r#"{"_id":"a","large":"__debezium_unavailable_value"}"#);
    assert_eq!(
        unavailable,
        r#"d.t | {"q": {"_id": "a"}, "u": {"$set": {"_id": "a"}}, "upsert": true}"#
    );
    let handler = "change.data.capture.handler=~sink.cdc.mongodb.ChangeStreamHandler";
    let event = "text {operationType: 'update', documentKey: {_id: 1}, fullDocument: null, updateDescription: {updatedFields: {}, truncatedArrays: [{field: 'a', newSize: 1}]}}";
    assert!(sink(handler, "null", event).contains(r#"{"$push": {"a": {"$each": [], "$slice""#));
}

#[test]
fn the_delete_of_a_renamed_key_is_skipped_if_the_sink_renames_key_fields() {
    let header =
        Header { key: FORMER_KEY_HEADER.to_owned(), value: SchemaAndValue::string(RENAMED) };
    let tombstone = ConnectRecord {
        key: SchemaAndValue::string("{id: 1}"),
        headers: vec![header],
        ..ConnectRecord::new("t", SchemaAndValue::NULL)
    };
    for (side, expected) in [("key", 0), ("value", 1)] {
        let settings = format!(
            r#"delete.on.null.values=true ; document.id.strategy=~sink.processor.id.strategy.FullKeyStrategy ; post.processor.chain=~sink.processor.field.renaming.RenameByMapping ; field.renamer.mapping=[{{"oldName":"{side}.k","newName":"id"}}]"#
        );
        let config = SinkConfig::new(&properties(&settings)).expect(&settings);
        let forms = &mut FieldForms::default();
        let (_, found) = writes(config.for_topic("t"), &tombstone, None, 0, forms).expect(side);
        assert_eq!(found.len(), expected, "{side}");
    }
}

#[test]
fn unsupported_settings_are_rejected_with_a_reason() {
    let cases: [(&dyn Connector, &str, &str); 10] = [
        (&MongoSink, "csfle.enabled=true", "not encrypted"),
        (&MongoSink, "topic.override.a.b.timeseries.timefield=at", "beforehand"),
        (&MongoSink, "value.projection.type=blocklist ; value.projection.list=a", "no projector"),
        (&MongoSink, "post.processor.chain=~sink.processor.KafkaMetaAdder", "DocumentIdAdder"),
        (&MongoSink, "delete.on.null.values=true", "reads the key"),
        (&MongoSink, "connection.ssl.truststore=/a.jks", "clear text"),
        (&MongoSource, "database= ; collection=c", "needs a database"),
        (&MongoSource, "pipeline={}", "array"),
        (&MongoSource, "topic.namespace.map={'/.*': '{table}'}", "Variables"),
        (&MongoSource, r#"output.format.key=schema ; output.schema.key=["int","long"]"#, "union"),
    ];
    for (connector, settings, reason) in cases {
        let properties = properties(settings);
        assert_eq!(unread::unread(connector, &properties), [""; 0]);
        let message = connector.task_configs(&properties, 1).expect_err(settings).message;
        assert!(message.contains(reason) && !message.contains("xyzzy"), "{message}");
    }
}
