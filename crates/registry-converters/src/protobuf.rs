//! The Protobuf mapping, compatible with Confluent's `ProtobufData`.

mod from_connect;
mod numbering;
mod read;
mod to_connect;
mod write;

use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Properties;
use ottla_connect_api::data::{Schema, SchemaAndValue, SchemaType as Type, Value};
use ottla_registry::decoding::decode_message;
use ottla_registry::schema::protobuf::ProtobufSchema;
use ottla_registry::schema::{ParsedSchema, SchemaType};
use ottla_serializers::framing::{self, Framed};
use ottla_serializers::protobuf;
use prost_reflect::prost::Message as _;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor};

use self::from_connect::SchemaStyle;
use self::read::{read_message, read_value};
use self::write::{message_of, set_field};
use crate::converter::Format;
use crate::options::{is_key, is_set, keeps_nulls};

const ENUM: &str = "io.confluent.connect.protobuf.Enum";
const UNION: &str = "io.confluent.connect.protobuf.Union";
const TAG: &str = "io.confluent.connect.protobuf.Tag";
/// Parameter that holds an integer's Protobuf type if it is not the default type.
const KIND: &str = "io.confluent.connect.protobuf.Type";
/// Parameter that marks a union branch whose value is in a wrapper message.
const WRAPPER: &str = "io.confluent.connect.protobuf.Wrapper";
/// Parameter that holds a field number which a message no longer uses.
const RESERVED: &str = "ottla.connect.protobuf.reserved";
/// Prefix of the parameters that declare, by name, the nested messages of a message's last version.
const FORMER: &str = "ottla.connect.protobuf.former.";
const PRECISION: &str = "connect.decimal.precision";
/// The field parameter that stores the name of a Connect schema.
const NAME: &str = "connect.name";
const NANOS_PER_MS: i32 = 1_000_000;

/// Wrapper messages for non-struct values, in the order of Google's `wrappers.proto`.
const WRAPPERS: [(&str, &str, Type); 9] = [
    ("DoubleValue", "double", Type::Float64),
    ("FloatValue", "float", Type::Float32),
    ("Int64Value", "int64", Type::Int64),
    ("UInt64Value", "uint64", Type::Int64),
    ("Int32Value", "int32", Type::Int32),
    ("UInt32Value", "uint32", Type::Int64),
    ("BoolValue", "bool", Type::Boolean),
    ("StringValue", "string", Type::String),
    ("BytesValue", "bytes", Type::Bytes),
];

/// The use of the keyword `optional`, without which null is read as zero or an empty string.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Presence {
    /// Generated schemas omit the keyword.
    Unmarked,
    /// Generated schemas have the keyword. All fields of a schema that is read are optional.
    Written,
    /// `optional.for.nullables=true`: the keyword also decides which fields are optional on reading.
    Declared,
}

/// The mapping and its settings.
#[derive(Clone, Copy)]
pub struct Protobuf {
    is_enhanced: bool,
    presence: Presence,
    /// Whether to use wrapper messages for nullable values.
    wraps_optional: bool,
    keeps_nulls: bool,
}

fn schema_of(writer: &ParsedSchema) -> Result<&ProtobufSchema, ConnectError> {
    match writer {
        ParsedSchema::Protobuf(schema) => Ok(schema),
        other => {
            Err(ConnectError::data(format!("the schema is {}, not PROTOBUF", other.schema_type())))
        }
    }
}

fn failed(error: impl std::fmt::Display) -> ConnectError {
    ConnectError::data(error.to_string())
}

/// Returns the index of the wrapper message for a non-struct type.
fn wrapper(kind: Type) -> Option<usize> {
    let kind = if matches!(kind, Type::Int8 | Type::Int16) { Type::Int32 } else { kind };
    WRAPPERS.iter().position(|(.., wrapped)| *wrapped == kind)
}

/// Returns the wrapped type if the message is a wrapper.
fn wrapped(message: &MessageDescriptor) -> Option<Type> {
    let name = message.full_name().strip_prefix("google.protobuf.")?;
    WRAPPERS.iter().find(|(known, ..)| *known == name).map(|(.., kind)| *kind)
}

fn has_wrapper(schema: &Schema) -> bool {
    schema.parameters.iter().any(|(name, value)| name == WRAPPER && value == "true")
}

/// Returns the key and value fields of a map entry. Confluent's converter writes a map as a
/// repeated message whose name ends in `Entry`.
fn entry_of(field: &FieldDescriptor) -> Option<[FieldDescriptor; 2]> {
    let Kind::Message(entry) = field.kind() else { return None };
    let is_entry = entry.name().ends_with("Entry") && entry.fields().len() == 2;
    let part = |name| entry.get_field_by_name(name).filter(|part| !part.is_list());
    let parts = [part("key")?, part("value")?];
    (field.is_map() || field.is_list() && is_entry).then_some(parts)
}

impl Protobuf {
    fn canonical(&self, schema: &Schema, style: SchemaStyle) -> Result<String, ConnectError> {
        let parsed = ProtobufSchema::parse(&from_connect::text(self, schema, style)?, &[]);
        parsed.map(|parsed| parsed.canonical_text()).map_err(|error| {
            ConnectError::data(format!("cannot derive a Protobuf schema for this data: {error}"))
        })
    }
}

impl Format for Protobuf {
    const NAME: &'static str = "Protobuf";
    const TYPE: SchemaType = SchemaType::Protobuf;

    fn new(properties: &Properties) -> Self {
        const OPTIONAL: &str = "optional.for.nullables";
        let wraps_optional = is_set(properties, "wrapper.for.nullables", false);
        // A key contains its schema's ID, so another schema would move keys to other partitions.
        let presence = if is_set(properties, OPTIONAL, false) {
            Presence::Declared
        } else if properties.contains_key(OPTIONAL) || wraps_optional || is_key(properties) {
            Presence::Unmarked
        } else {
            Presence::Written
        };
        Self {
            is_enhanced: is_set(properties, "enhanced.protobuf.schema.support", false),
            presence,
            wraps_optional,
            keeps_nulls: keeps_nulls(properties),
        }
    }

    fn to_schema_text(&self, schema: Option<&Arc<Schema>>) -> Result<String, ConnectError> {
        let missing = || ConnectError::data("Protobuf needs data with a schema");
        let schema = schema.ok_or_else(missing)?;
        self.canonical(schema, SchemaStyle::Confluent)
    }

    fn to_legacy_schema_text(&self, schema: &Schema) -> Option<String> {
        let presence =
            if self.presence == Presence::Written { Presence::Unmarked } else { self.presence };
        Self { presence, ..*self }.canonical(schema, SchemaStyle::Legacy).ok()
    }

    fn evolved(&self, schema: &Schema, latest: &ParsedSchema) -> Option<Schema> {
        let latest = protobuf::message_at(schema_of(latest).ok()?, &[0]).ok()?;
        let name = schema.name.as_deref().and_then(|name| name.rsplit('.').next());
        name.is_none_or(|name| name == latest.name()).then(|| numbering::numbered(schema, &latest))
    }

    fn path(&self, value: &SchemaAndValue) -> Option<Vec<usize>> {
        let kind = value.schema.as_ref().map(|schema| schema.kind);
        Some(vec![kind.filter(|kind| *kind != Type::Struct).and_then(wrapper).unwrap_or(0)])
    }

    fn write(
        &self,
        writer: &ParsedSchema,
        value: &SchemaAndValue,
        out: &mut Vec<u8>,
    ) -> Result<(), ConnectError> {
        let path = self.path(value).unwrap_or_default();
        let descriptor = protobuf::message_at(schema_of(writer)?, &path).map_err(failed)?;
        let message = match &value.value {
            Value::Struct(record) => message_of(&descriptor, record, self.keeps_nulls)?,
            other => {
                let mut message = DynamicMessage::new(descriptor);
                set_field(&mut message, "value", other, self.keeps_nulls)?;
                message
            }
        };
        message.encode(out).map_err(failed)
    }

    fn split<'a>(&self, framed: Framed<'a>) -> Result<(Vec<usize>, &'a [u8]), ConnectError> {
        framing::message(framed).map_err(failed)
    }

    fn to_connect_schema(
        &self,
        writer: &ParsedSchema,
        path: &[usize],
        version: Option<i32>,
    ) -> Result<Option<Arc<Schema>>, ConnectError> {
        let message = protobuf::message_at(schema_of(writer)?, path).map_err(failed)?;
        let schema = self.message(schema_of(writer)?, &message)?;
        Ok(Some(Arc::new(Schema { version, ..schema })))
    }

    fn read(
        &self,
        writer: &ParsedSchema,
        path: &[usize],
        schema: Option<&Arc<Schema>>,
        data: &[u8],
    ) -> Result<Value, ConnectError> {
        let descriptor = protobuf::message_at(schema_of(writer)?, path).map_err(failed)?;
        let message = decode_message(descriptor.clone(), data).map_err(failed)?;
        let schema = schema.ok_or_else(|| ConnectError::data("the schema is missing"))?;
        if schema.kind == Type::Struct {
            return read_message(&message, schema, None);
        }
        let missing = || ConnectError::data("the wrapper has no value");
        let field = descriptor.get_field_by_name("value").ok_or_else(missing)?;
        read_value(&message.get_field(&field), &field, schema, None)
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::data::calendar::DAY_MS;
    use ottla_connect_api::data::{Decimal, Field, NAME_REQUIRED, Struct, logical};

    use super::*;

    /// Round-trips a value, and returns the schema text and the value read.
    fn round_trip(value: &SchemaAndValue) -> (String, Value) {
        let format = Protobuf::new(&Properties::new());
        let text = format.to_schema_text(value.schema.as_ref()).expect("a schema");
        let parsed = ParsedSchema::parse(SchemaType::Protobuf, &text, &[], true)
            .unwrap_or_else(|error| panic!("{error}\n{text}"));
        let mut bytes = Vec::new();
        format.write(&parsed, value, &mut bytes).expect("the write succeeds");
        let path = format.path(value).expect("a message");
        let schema = format.to_connect_schema(&parsed, &path, None).expect("the schema converts");
        (text, format.read(&parsed, &path, schema.as_ref(), &bytes).expect("the data is readable"))
    }

    #[test]
    fn structs_round_trip() {
        let point =
            Schema::structure(vec![Field::new("x", Schema::new(Type::Float64))]).named("Point");
        let point = Arc::new(point);
        let schema = Arc::new(
            Schema::structure(vec![
                Field::new("id", Schema::new(Type::Int64)),
                Field::new("small", Schema::new(Type::Int8)),
                Field::new("name", Schema::optional(Type::String)),
                Field::new("at", Schema::logical(logical::TIMESTAMP, 0)),
                Field::new("day", Schema::logical(logical::DATE, 0)),
                Field::new("price", Schema::logical(logical::DECIMAL, 2)),
                Field::new("wei", Schema::logical(logical::DECIMAL, 0)),
                Field::new("points", Schema::array(Arc::clone(&point))),
                Field::new(
                    "counts",
                    Schema::map(Schema::new(Type::String).into(), Schema::new(Type::Int32).into()),
                ),
            ])
            .named("com.acme.Order"),
        );
        let values = vec![
            Value::Int64(-7),
            Value::Int8(3),
            Value::String("é".to_owned()),
            Value::Date(-1),
            Value::Date(-DAY_MS),
            Value::Decimal(Decimal { unscaled: -250, scale: 2 }),
            Value::Bytes(vec![1; 20].into()),
            Value::Array(vec![Value::Struct(Struct {
                schema: point,
                values: vec![Value::Float64(0.5)],
            })]),
            Value::Map(vec![(Value::String("a".to_owned()), Value::Int32(1))]),
        ];
        let input = Value::Struct(Struct { schema: Arc::clone(&schema), values });
        let format = Protobuf::new(&Properties::new());
        let legacy = format.to_legacy_schema_text(&schema).expect("a schema");
        assert!(legacy.contains("map<string, int32> counts = 9;"), "{legacy}");
        let (text, read) =
            round_trip(&SchemaAndValue { schema: Some(schema), value: input.clone() });
        // The schemas gain field numbers, so compare the string forms, which show only values.
        assert_eq!(read.to_string(), input.to_string(), "{text}");
        assert!(text.contains("package com.acme;") && text.contains("message Order"), "{text}");
    }

    #[test]
    fn only_required_names_are_kept() {
        let marked = |kind, name| Schema {
            parameters: vec![(NAME_REQUIRED.to_owned(), "true".to_owned())],
            ..Schema::optional(kind).named(name)
        };
        let schema = Arc::new(Schema::structure(vec![
            Field::new("a", marked(Type::Int64, "time.Micro")),
            Field::new("b", marked(Type::String, "time.Zoned")),
            Field::new("c", Schema::optional(Type::Int64).named("time.Micro")),
        ]));
        let values = vec![Value::Int64(1), Value::Null, Value::Int64(1)];
        let value = Value::Struct(Struct { schema: Arc::clone(&schema), values });
        let (text, read) = round_trip(&SchemaAndValue::new(schema, value));
        let Value::Struct(read) = read else { panic!("{text}") };
        let names: Vec<_> = read.fields().map(|(field, _)| field.schema.name.as_deref()).collect();
        assert_eq!(names, [Some("time.Micro"), Some("time.Zoned"), None], "{text}");
    }

    #[test]
    fn null_differs_from_zero() {
        let number = || Arc::new(Schema::optional(Type::Int32));
        let schema = Arc::new(Schema::structure(vec![
            Field::new(
                "null",
                Schema { default: Some(Value::Int32(7)), ..Schema::optional(Type::Int32) },
            ),
            Field::new("zero", number()),
            Field::new("map", Schema::map(Schema::new(Type::String).into(), number())),
        ]));
        let map = Value::Map(vec![(Value::String("a".to_owned()), Value::Null)]);
        let values = vec![Value::Null, Value::Int32(0), map];
        let value = Value::Struct(Struct { schema: Arc::clone(&schema), values });
        let (text, read) = round_trip(&SchemaAndValue::new(schema, value));
        assert_eq!(read.to_string(), "Struct{zero=0,map={a=null}}", "{text}");
    }

    #[test]
    fn other_values_are_wrapped() {
        for value in [
            SchemaAndValue::string("hello"),
            SchemaAndValue::new(Schema::new(Type::Int32), Value::Int32(0)),
            SchemaAndValue::new(Schema::new(Type::Bytes), Value::Bytes(vec![0, 1].into())),
        ] {
            assert_eq!(round_trip(&value).1, value.value);
        }
    }

    #[test]
    fn recursive_messages_round_trip() {
        let text = r#"syntax = "proto3"; package a; import "google/protobuf/struct.proto";
            message Node { string name = 1; repeated Node below = 2; map<string, Node> others = 3;
                google.protobuf.Struct data = 4; }"#;
        let format = Protobuf::new(&Properties::new());
        let parsed = ParsedSchema::parse(SchemaType::Protobuf, text, &[], true).expect("valid");
        let schema = format.to_connect_schema(&parsed, &[0], None).expect("the schema converts");
        let json = r#"{"name":"a","below":[{"name":"b"},{"name":"c","below":[{"name":"d"}]}],
            "others":{"x":{"name":"e"}},"data":{"n":[1.5,{"m":"z"}]}}"#;
        let json: serde_json::Value = serde_json::from_str(json).expect("JSON");
        let message = protobuf::message_at(schema_of(&parsed).expect("Protobuf"), &[0]);
        let mut bytes = Vec::new();
        protobuf::encode(message.expect("a message"), json, &mut bytes).expect("encoded");
        let value =
            format.read(&parsed, &[0], schema.as_ref(), &bytes).expect("the data is readable");
        let shown = value.to_string();
        assert!(shown.starts_with("Struct{name=a,below=[Struct{name=b,"), "{shown}");
        assert!(shown.contains("string_value=z") && shown.contains("number_value=1.5"), "{shown}");

        // A schema regenerated from the Connect schema keeps the same data and field numbers.
        let value = SchemaAndValue { schema, value };
        let (text, read) = round_trip(&value);
        assert!(text.contains("oneof kind") && text.contains("repeated Node below = 2"), "{text}");
        assert_eq!(read.to_string(), shown, "{text}");
    }
}
