//! Checks that every leaf of a generated value appears in its Connect record.

#[path = "../../registry/tests/generated/mod.rs"]
mod generated;

use ottla_connect_api::config::Properties;
use ottla_connect_api::data::Value;
use ottla_registry::schema::{ParsedSchema, SchemaType};

use self::generated::{Case, Leaf, check_leaves};
use crate::avro::Avro;
use crate::converter::Format;
use crate::json_schema::JsonSchema;
use crate::protobuf::Protobuf;

fn read<F: Format>(schema: &str, path: &[usize], data: &[u8]) -> Result<Value, String> {
    let format = F::new(&Properties::new());
    let parsed = ParsedSchema::parse(F::TYPE, schema, &[], true).expect(schema);
    let connect_schema = format.to_connect_schema(&parsed, path, None).expect(schema);
    format.read(&parsed, path, connect_schema.as_ref(), data).map_err(|error| error.message)
}

fn text(value: &Value) -> String {
    match value {
        Value::Array(values) => values.iter().map(text).collect(),
        Value::Struct(record) => record.values.iter().map(text).collect(),
        Value::Map(entries) => {
            entries.iter().map(|(key, value)| text(key) + &text(value)).collect()
        }
        Value::Bytes(bytes) => format!("bytes {} ", String::from_utf8_lossy(bytes)),
        Value::Decimal(_) => format!("decimal {value} "),
        Value::Date(ms) => format!("timestamp {ms} "),
        other => format!("{other} "),
    }
}

#[test]
fn every_leaf_of_a_generated_value_is_in_its_record() {
    let record = |case: &Case| {
        let value = match case.format {
            SchemaType::Avro => read::<Avro>(&case.schema, &[], &case.data),
            SchemaType::Json => read::<JsonSchema>(&case.schema, &[], &case.data),
            SchemaType::Protobuf => read::<Protobuf>(&case.schema, &[0], &case.data),
        };
        text(&value.expect(&case.schema))
    };
    check_leaves(record, |leaf| {
        vec![match leaf {
            Leaf::Plain(text) => text.clone(),
            Leaf::Bytes(text) => format!("bytes {text}"),
            Leaf::Decimal(unscaled) => format!("decimal {}.{:02}", unscaled / 100, unscaled % 100),
            Leaf::Timestamp(ms) => format!("timestamp {ms}"),
        }]
    });
}

#[test]
fn records_that_exceed_the_decoding_limit_are_rejected() {
    let long = "A".repeat(4000);
    let avro =
        format!(r#"{{"type":"array","items":{{"type":"enum","name":"E","symbols":["{long}"]}}}}"#);
    let symbols = [&[0xa0, 0x8d, 0x06][..], &[0; 50_001]].concat();
    let protobuf =
        format!(r#"syntax = "proto3"; message M {{ repeated E e = 1; }} enum E {{ {long} = 0; }}"#);
    let json =
        format!(r#"{{"items":{{"properties":{{"a":{{"type":"string","default":"{long}"}}}}}}}}"#);
    let objects = format!("[{}{{}}]", "{},".repeat(50_000));
    for result in [
        read::<Avro>(&avro, &[], &symbols),
        read::<Protobuf>(&protobuf, &[0], &[8, 0].repeat(50_000)),
        read::<JsonSchema>(&json, &[], objects.as_bytes()),
    ] {
        let error = result.expect_err("an error");
        assert!(error.contains("the data decodes to more than 64 MiB"), "{error}");
    }
}
