//! Tests inferring columns from schemas and reading rows into them.

#[path = "../../registry/tests/generated/mod.rs"]
mod generated;

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use generated::{Case, Leaf, check_leaves};
use ottla_registry::schema::SchemaType;
use ottla_sql::Engine;
use ottla_sql::datum::{Datum, Row};
use ottla_sql::engine::TopicSize;
use ottla_sql::formats::codec::{CodecRef, Layout, add_framing};
use ottla_sql::formats::{Format, FormatKind, codec, registered};
use ottla_sql::functions::FunctionContext;
use ottla_sql::schemas::{MemorySchemas, Schemas};
use ottla_sql::types::SqlType;
use ottla_sql::version::PlanVersion;

const SUBJECT: &str = "t-value";

/// A topic whose subject has one schema.
struct Topic {
    format: Format,
    schemas: Arc<dyn Schemas>,
}

impl Topic {
    fn new(kind: SchemaType, schema: &str) -> Self {
        let schemas = MemorySchemas::default();
        schemas.register(SUBJECT, kind, schema).expect(schema);
        let format = match kind {
            SchemaType::Avro => FormatKind::Avro,
            SchemaType::Json => FormatKind::JsonSr,
            SchemaType::Protobuf => FormatKind::Protobuf,
        };
        Self { format: format.into(), schemas: Arc::new(schemas) }
    }

    fn infer(&self, version: PlanVersion) -> Result<Vec<(String, SqlType)>, String> {
        let schema = self.schemas.latest(SUBJECT).expect("registered");
        registered::infer(&self.format, &schema, false, false, version)
            .map_err(|error| error.message)
    }

    fn columns(&self, version: PlanVersion) -> String {
        let columns = self.infer(version).expect("columns");
        let columns: Vec<_> = columns.iter().map(|(name, kind)| format!("{name} {kind}")).collect();
        columns.join(", ").replace('`', "")
    }

    fn codec(&self, columns: &[(String, SqlType)]) -> CodecRef {
        let layout = Layout { columns, is_unwrapped: false, subject: SUBJECT };
        codec(&self.format, &layout, &self.schemas).expect("a codec")
    }

    /// Reads data into the inferred columns, with uppercase names as in a stream.
    fn read(&self, data: &[u8]) -> Result<Row, String> {
        let row_type =
            registered::uppercase_fields(SqlType::Struct(self.infer(PlanVersion::LATEST)?));
        let SqlType::Struct(columns) = row_type else { panic!("expected a struct") };
        let index: &[u8] = if self.format.kind == FormatKind::Protobuf { &[0] } else { &[] };
        self.codec(&columns).read(&add_framing(1, &[index, data].concat()))
    }
}

fn text(value: &Datum) -> String {
    match value {
        Datum::Array(values) => values.iter().map(text).collect(),
        Datum::Struct(fields) => fields.iter().map(|(_, value)| text(value)).collect(),
        Datum::Map(entries) => {
            entries.iter().map(|(key, value)| text(key) + &text(value)).collect()
        }
        Datum::Bytes(_) => format!("bytes {value} "),
        Datum::Timestamp(ms) => format!("timestamp {ms} "),
        other => format!("{other} "),
    }
}

#[test]
fn every_leaf_of_a_generated_value_is_in_its_row() {
    let row = |case: &Case| {
        let row = Topic::new(case.format, &case.schema).read(&case.data).expect(&case.schema);
        row.iter().map(text).collect()
    };
    check_leaves(row, |leaf| {
        vec![match leaf {
            Leaf::Plain(text) => text.clone(),
            Leaf::Bytes(text) => format!("bytes {}", STANDARD.encode(text)),
            Leaf::Decimal(unscaled) => format!("{}.{:02}", unscaled / 100, unscaled % 100),
            Leaf::Timestamp(ms) => format!("timestamp {ms}"),
        }]
    });
}

#[test]
fn json_schema_members_are_columns_unless_the_plan_is_of_version_one() {
    let schema = r##"{"type":"object","definitions":{"place":{"properties":{"city":{"type":"string"}}}},"properties":{
        "id":{"type":"integer"},"default":{"$ref":"#/definitions/place"},"note":{"type":["string","null"]},"colour":{"enum":["red"]},
        "tag":{"allOf":[{"type":"string"}]},"v":{"anyOf":[{"type":"integer"},{"type":"string"}]},"any":{},"parent":{"$ref":"#"}}}"##;
    let topic = Topic::new(SchemaType::Json, schema);
    assert_eq!(topic.columns(PlanVersion::V1), "id BIGINT, v BIGINT");
    assert_eq!(
        topic.columns(PlanVersion::LATEST),
        "id BIGINT, default STRUCT<city STRING>, note STRING, colour STRING, tag STRING, \
         v STRUCT<connect_union_field_0 BIGINT, connect_union_field_1 STRING>, any STRING, parent STRING"
    );
}

#[test]
fn unions_are_written_as_they_were_read() {
    let json = r#"{"properties":{"v":{"anyOf":[{"type":"integer"},{"properties":{"a":{"type":"integer"}}},
        {"properties":{"b":{"type":"integer"}}}]}}}"#;
    let avro =
        r#"{"type":"record","name":"R","fields":[{"name":"v","type":["null","int","string"]}]}"#;
    let cases: [(SchemaType, &str, &[u8]); 4] = [
        (SchemaType::Json, json, br#"{"v":5}"#),
        (SchemaType::Json, json, br#"{"v":{"a":1,"b":2}}"#),
        (SchemaType::Avro, avro, b"\x04\x021"),
        (SchemaType::Avro, avro, b"\x00"),
    ];
    for (kind, schema, data) in cases {
        let topic = Topic::new(kind, schema);
        let codec = topic.codec(&topic.infer(PlanVersion::LATEST).expect("columns"));
        let row = codec.read(&add_framing(1, data)).expect("a row");
        assert_eq!(codec.write(&row), Ok(add_framing(1, data)));
    }
}

#[test]
fn avro_union_is_still_read_into_a_declared_string() {
    let schema = r#"{"type":"record","name":"R","fields":[{"name":"id","type":"int"},{"name":"v","type":["int","string"]}]}"#;
    let topic = Topic::new(SchemaType::Avro, schema);
    assert_eq!(topic.columns(PlanVersion::V1), "id INTEGER");
    assert_eq!(
        topic.columns(PlanVersion::LATEST),
        "id INTEGER, v STRUCT<int INTEGER, string STRING>"
    );
    let row = topic.codec(&[("V".to_owned(), SqlType::String)]).read(&add_framing(1, &[2, 0, 14]));
    assert_eq!(row, Ok(vec![Datum::string("7")]));
}

#[test]
fn excessively_expanding_schemas_and_records_are_rejected() {
    let doubled =
        (0..40).map(|level| format!("message M{level} {{ M{0} a = 1; M{0} b = 2; }}", level + 1));
    let doubled = format!(
        "syntax = \"proto3\"; {} message M40 {{ int32 x = 1; }}",
        doubled.collect::<String>()
    );
    let error = Topic::new(SchemaType::Protobuf, &doubled).infer(PlanVersion::LATEST).err();
    assert!(error.is_some_and(|error| error.contains("more than 100000 fields")));

    let long = "A".repeat(4000);
    let symbols =
        format!(r#"{{"type":"array","items":{{"type":"enum","name":"E","symbols":["{long}"]}}}}"#);
    let avro =
        format!(r#"{{"type":"record","name":"R","fields":[{{"name":"a","type":{symbols}}}]}}"#);
    let protobuf = format!(
        r#"syntax = "proto3"; message M {{ repeated N n = 1; }} message N {{ int32 {long} = 1; }}"#
    );
    let json = format!(
        r#"{{"properties":{{"a":{{"items":{{"properties":{{"{long}":{{"type":"string"}}}}}}}}}}}}"#
    );
    for (kind, schema, data) in [
        (SchemaType::Avro, avro, [&[0xa0, 0x8d, 0x06][..], &[0; 50_001]].concat()),
        (SchemaType::Protobuf, protobuf, [10, 0].repeat(50_000)),
        (SchemaType::Json, json, format!(r#"{{"a":[{}{{}}]}}"#, "{},".repeat(50_000)).into_bytes()),
    ] {
        let error = Topic::new(kind, &schema).read(&data).expect_err("an error");
        assert!(error.contains("the data decodes to more than 64 MiB"), "{error}");
    }
}

#[test]
fn names_that_differ_only_in_case_are_rejected() {
    let schema = r#"{"properties":{"a":{"items":{"properties":{"id":{"type":"integer"},"ID":{"type":"string"}}}}}}"#;
    let topic = Topic::new(SchemaType::Json, schema);
    let mut engine = Engine::new(topic.schemas, FunctionContext::default());
    engine.topics.insert("t".to_owned(), TopicSize { partitions: 1, replicas: 1 });
    let statement = "CREATE STREAM s WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON_SR');";
    let parsed = engine.parse(statement).expect("valid");
    let Err(error) = engine.execute(&parsed[0]) else { panic!("the statement was accepted") };
    assert!(error.message.contains("fields 'id' and 'ID'"), "{}", error.message);
}
