//! Compares these converters' schemas and data with the output of Confluent's converters (version
//! 8.3.1) for the same input.
//!
//! Each line of the fixture has `schema` and `payload` as written by Kafka's JSON converter,
//! `settings`, and the expected output for each format: the schema text, and the data after the
//! schema ID as JSON or hexadecimal. The Avro data for `root bytes` is not recorded output: it
//! follows the source of Confluent's serializer, which omits the length.

use ottla_connect_api::config::Properties;
use ottla_connect_api::convert::{Converter as _, JsonConverter};
use ottla_connect_api::data::{Schema, SchemaAndValue, Value};
use ottla_connect_api::json::Json;
use ottla_java::hex::to_hex;
use ottla_registry::schema::{ParsedSchema, SchemaType};
use ottla_serializers::avro::{Form, TopLevelBytes, encode_payload};
use ottla_serializers::protobuf;

use crate::avro::Avro;
use crate::converter::Format;
use crate::json_schema::JsonSchema;
use crate::protobuf::Protobuf;

const WRITTEN: &str = include_str!("../tests/data/written.jsonl");
/// Registry schemas and data, with the expected Connect schema and value.
const READ: &str = include_str!("../tests/data/read.jsonl");

/// The settings that are false by default only in Confluent's converters.
const CONFLUENT_DEFAULTS: [&str; 3] =
    ["ignore.default.for.nullables", "optional.for.nullables", "preserve.additional.properties"];

struct Case {
    name: String,
    line: Json,
    settings: Properties,
    value: SchemaAndValue,
}

fn settings(line: &Json) -> Properties {
    let pairs = line.get("settings").map(Json::members).unwrap_or_default();
    let text = |value: &Json| value.as_str().unwrap_or_default().to_owned();
    let defaults = CONFLUENT_DEFAULTS.map(|name| (name.to_owned(), "false".to_owned()));
    defaults
        .into_iter()
        .chain(pairs.iter().map(|(name, value)| (name.clone(), text(value))))
        .collect()
}

fn cases() -> Vec<Case> {
    let converter = JsonConverter::with_schemas().keeping_nulls(true);
    let case = |line: &str| {
        let line = Json::parse(line.as_bytes()).expect("JSON");
        let part = |name: &str| line.get(name).cloned().expect("the value is present");
        let envelope = Json::object(["schema", "payload"].map(|name| (name, part(name))));
        let name = part("name").as_str().expect("a string").to_owned();
        let value = converter.read(&envelope).unwrap_or_else(|error| panic!("{name}: {error}"));
        let settings = settings(&line);
        Case { name, line, settings, value }
    };
    WRITTEN.lines().map(case).collect()
}

/// Returns the differences between the fixture's `column` and the format's output.
fn differences<F: Format>(column: &str, shown: fn(&[u8]) -> String) -> Vec<String> {
    let mut found = Vec::new();
    let mut count = 0;
    for case in cases() {
        let expected = |name: &str| case.line.get(name).and_then(Json::as_str);
        let Some(text) = expected(column) else { continue };
        count += 1;
        let format = F::new(&case.settings);
        let written = format.to_schema_text(case.value.schema.as_ref());
        if written.as_deref() != Ok(text) {
            found.push(format!("{}:\n  {text}\n  {written:?}", case.name));
            continue;
        }
        let parsed = ParsedSchema::parse(F::TYPE, text, &[], true)
            .unwrap_or_else(|error| panic!("{}: {error}", case.name));
        let mut bytes = Vec::new();
        let written = format.write(&parsed, &case.value, &mut bytes).map(|()| shown(&bytes));
        // Confluent's converter fails for some values.
        let Some(data) = expected(&format!("{column}_data")) else { continue };
        if written.as_deref() != Ok(data) {
            found.push(format!("{}:\n  {data}\n  {written:?}", case.name));
        }
    }
    assert!(count > 20, "{count}");
    found
}

#[test]
fn avro_matches_confluents_converter() {
    assert_eq!(Avro::TYPE, SchemaType::Avro);
    let found = differences::<Avro>("avro", to_hex);
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn json_schema_matches_confluents_converter() {
    let found =
        differences::<JsonSchema>("json", |bytes| String::from_utf8_lossy(bytes).into_owned());
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn protobuf_matches_confluents_converter() {
    let found = differences::<Protobuf>("protobuf", to_hex);
    assert!(found.is_empty(), "{}", found.join("\n"));
}

/// Reads data, and returns the Connect schema and the value as strings.
fn read<F: Format>(line: &Json, schema: &ParsedSchema, data: &[u8]) -> (String, String) {
    let format = F::new(&settings(line));
    let version = (F::TYPE == SchemaType::Avro).then_some(3);
    let path = if F::TYPE == SchemaType::Protobuf { vec![0] } else { Vec::new() };
    let connect_schema = format
        .to_connect_schema(schema, &path, version)
        .expect("the schema converts")
        .expect("the value is present");
    let value =
        format.read(schema, &path, Some(&connect_schema), data).expect("the data is readable");
    // Serialize a null value to get only the schema.
    let optional = Schema { optional: true, ..(*connect_schema).clone() };
    let bytes =
        JsonConverter::with_schemas().to_bytes("", &SchemaAndValue::new(optional, Value::Null));
    let envelope = Json::parse(&bytes.expect("JSON").expect("not null")).expect("JSON");
    (envelope.get("schema").expect("the value is present").to_string(), value.to_string())
}

#[test]
fn schemas_and_data_are_read_as_in_confluents_converter() {
    let mut found = Vec::new();
    for line in READ.lines() {
        let line = Json::parse(line.as_bytes()).expect("JSON");
        let part = |name: &str| line.get(name).and_then(Json::as_str).unwrap_or_default();
        let data = line.get("data").expect("the value is present").to_string();
        let parse = |kind| ParsedSchema::parse(kind, part("text"), &[], true).expect("valid");
        let mut bytes = Vec::new();
        let (schema, value) = match part("kind") {
            "avro" => {
                let parsed = parse(SchemaType::Avro);
                let ParsedSchema::Avro(avro) = &parsed else { panic!("expected an Avro schema") };
                let data = ottla_registry::json::Json::parse(&data).expect("JSON");
                encode_payload(avro, &data, Form::Tagged, TopLevelBytes::Raw, &mut bytes)
                    .expect("encoded");
                read::<Avro>(&line, &parsed, &bytes)
            }
            "json" => read::<JsonSchema>(&line, &parse(SchemaType::Json), data.as_bytes()),
            _ => {
                let parsed = parse(SchemaType::Protobuf);
                let ParsedSchema::Protobuf(file) = &parsed else {
                    panic!("expected a Protobuf schema")
                };
                let message = protobuf::message_at(file, &[0]).expect("a message");
                let data: serde_json::Value = serde_json::from_str(&data).expect("JSON");
                protobuf::encode(message, data, &mut bytes).expect("encoded");
                read::<Protobuf>(&line, &parsed, &bytes)
            }
        };
        let expected = line.get("connect").expect("the value is present").to_string();
        if schema != expected || value != part("value") {
            let name = part("name");
            found
                .push(format!("{name}:\n  {expected}\n  {schema}\n  {}\n  {value}", part("value")));
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

/// Each type has two fields of the next type. Expanding every use would create 2^25 copies of the
/// last type.
#[test]
fn frequently_referenced_types_are_converted_once() {
    const TYPES: usize = 25;
    let message = |index: usize| {
        let next = index + 1;
        format!("message M{index} {{ M{next} a = 1; M{next} b = 2; }}\n")
    };
    let messages: String = (0..TYPES).map(message).collect();
    let text = format!("syntax = \"proto3\";\n{messages}message M{TYPES} {{ int32 x = 1; }}\n");
    let parsed = ParsedSchema::parse(SchemaType::Protobuf, &text, &[], true).expect("valid");
    let format = Protobuf::new(&Properties::new());
    let schema = format
        .to_connect_schema(&parsed, &[0], None)
        .expect("the schema converts")
        .expect("the value is present");
    let value =
        format.read(&parsed, &[0], Some(&schema), &[10, 2, 18, 0]).expect("the data is readable");
    assert_eq!(value.to_string(), "Struct{a=Struct{b=Struct{}}}");

    let definition = |index: usize| {
        let next = format!(r##"{{"$ref":"#/definitions/T{}"}}"##, index + 1);
        format!(r#""T{index}":{{"type":"object","properties":{{"a":{next},"b":{next}}}}},"#)
    };
    let definitions: String = (0..TYPES).map(definition).collect();
    let text = format!(
        r##"{{"$ref":"#/definitions/T0","definitions":{{{definitions}"T{TYPES}":{{"type":"integer"}}}}}}"##
    );
    let parsed = ParsedSchema::parse(SchemaType::Json, &text, &[], true).expect("valid");
    let format = JsonSchema::new(&Properties::new());
    let schema = format
        .to_connect_schema(&parsed, &[], None)
        .expect("the schema converts")
        .expect("the value is present");
    let value =
        format.read(&parsed, &[], Some(&schema), br#"{"a":{}}"#).expect("the data is readable");
    assert_eq!(value.to_string(), "Struct{a=Struct{}}");
}
