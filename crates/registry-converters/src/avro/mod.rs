//! The Avro mapping, compatible with Confluent's `AvroData`.

mod from_connect;
mod read;
mod to_connect;
mod write;

use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Properties;
use ottla_connect_api::data::{Schema, SchemaAndValue, Value};
use ottla_registry::schema::avro::AvroSchema;
use ottla_registry::schema::avro::binary::{Reader, TopLevelBytes};
use ottla_registry::schema::{ParsedSchema, SchemaType};
use ottla_serializers::avro::{Form, encode_payload};
use ottla_serializers::settings::LEGACY_AVRO_BYTES;

use crate::converter::{Format, unfit_value};
use crate::options::{is_set, keeps_nulls};

const NAMESPACE: &str = "io.confluent.connect.avro";
/// Name of the struct that represents a union, with one field per branch.
const UNION: &str = "io.confluent.connect.avro.Union";
/// Name of the record that wraps schemaless values.
const ANYTHING: &str = "io.confluent.connect.avro.Anything";
/// Parameter that holds an enum's name. Each symbol is a further parameter with this prefix and a
/// dot.
const ENUM: &str = "io.confluent.connect.avro.Enum";
const DEFAULT_NAME: &str = "ConnectDefault";
const FIXED_SIZE: &str = "connect.fixed.size";
const PRECISION: &str = "connect.decimal.precision";
const PRECISION_DEFAULT: i64 = 64;
const MAP_ENTRY: &str = "MapEntry";

/// The mapping and its settings.
pub struct Avro {
    /// Whether to preserve the names, versions and parameters of Connect schemas.
    has_meta: bool,
    /// Whether to preserve enums and package names.
    is_enhanced: bool,
    keeps_nulls: bool,
    top_level_bytes: TopLevelBytes,
}

fn avro_of(writer: &ParsedSchema) -> Result<&AvroSchema, ConnectError> {
    match writer {
        ParsedSchema::Avro(schema) => Ok(schema),
        other => {
            Err(ConnectError::data(format!("the schema is {}, not AVRO", other.schema_type())))
        }
    }
}

impl Avro {
    /// Creates the mapping for the datums of an Avro file, where `bytes` always has a length.
    pub fn for_files(properties: &Properties) -> Self {
        Self { top_level_bytes: TopLevelBytes::LengthPrefixed, ..Self::new(properties) }
    }
}

impl Format for Avro {
    const NAME: &'static str = "Avro";
    const TYPE: SchemaType = SchemaType::Avro;

    fn new(properties: &Properties) -> Self {
        Self {
            has_meta: is_set(properties, "connect.meta.data", true),
            is_enhanced: is_set(properties, "enhanced.avro.schema.support", false),
            keeps_nulls: keeps_nulls(properties),
            top_level_bytes: TopLevelBytes::from_legacy(is_set(
                properties,
                LEGACY_AVRO_BYTES,
                false,
            )),
        }
    }

    fn to_schema_text(&self, schema: Option<&Arc<Schema>>) -> Result<String, ConnectError> {
        let text = match schema {
            None => from_connect::ANYTHING.to_owned(),
            Some(schema) => from_connect::text(self, schema)?,
        };
        let parsed = AvroSchema::parse(&text, &[], false);
        parsed.map(|parsed| parsed.canonical_text()).map_err(|error| {
            ConnectError::data(format!("cannot derive an Avro schema for this data: {error}"))
        })
    }

    fn write(
        &self,
        writer: &ParsedSchema,
        value: &SchemaAndValue,
        out: &mut Vec<u8>,
    ) -> Result<(), ConnectError> {
        let json = match &value.schema {
            None => write::anything(&value.value)?,
            Some(schema) => write::value(schema, &value.value, self.keeps_nulls)?,
        };
        let written =
            encode_payload(avro_of(writer)?, &json, Form::Plain, self.top_level_bytes, out);
        written.map_err(unfit_value)
    }

    fn to_connect_schema(
        &self,
        writer: &ParsedSchema,
        _path: &[usize],
        version: Option<i32>,
    ) -> Result<Option<Arc<Schema>>, ConnectError> {
        let avro = avro_of(writer)?;
        let name = avro.kind(avro.root()).named().map(|named| named.name.full());
        if name.as_deref() == Some(ANYTHING) {
            return Ok(None);
        }
        to_connect::schema(self, avro, version).map(|schema| Some(Arc::new(schema)))
    }

    fn read(
        &self,
        writer: &ParsedSchema,
        _path: &[usize],
        schema: Option<&Arc<Schema>>,
        data: &[u8],
    ) -> Result<Value, ConnectError> {
        let avro = avro_of(writer)?;
        let mut reader = Reader::new(avro.layout(), data, self.top_level_bytes);
        let value = reader.read_all(|node| match schema {
            Some(schema) => read::value(read::Source { format: self, avro }, node, schema, None),
            None => read::anything(node),
        });
        value.map_err(|error| ConnectError::data(format!("invalid Avro data: {error}")))
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::data::{Decimal, Field, SchemaType as Kind, Struct, logical};
    use ottla_serializers::avro::encode;

    use super::*;
    use crate::AvroEncoder;

    fn avro(pairs: &[(&str, &str)]) -> Avro {
        let pairs = pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        Avro::new(&pairs.collect())
    }

    /// Round-trips a value and returns the schema text.
    fn round_trip(format: &Avro, input: &SchemaAndValue) -> String {
        let text = format.to_schema_text(input.schema.as_ref()).expect("a schema");
        let parsed = ParsedSchema::parse(SchemaType::Avro, &text, &[], true).expect("valid");
        let mut bytes = Vec::new();
        format.write(&parsed, input, &mut bytes).expect("the write succeeds");
        let schema = format.to_connect_schema(&parsed, &[], None).expect("the schema converts");
        assert_eq!(schema, input.schema, "{text}");
        let value =
            format.read(&parsed, &[], schema.as_ref(), &bytes).expect("the data is readable");
        assert_eq!(value, input.value, "{text}");
        text
    }

    #[test]
    fn texts_match_confluents_converter() {
        let schema = Schema::structure(vec![
            Field::new("id", Schema::new(Kind::Int32)),
            Field::new("small", Schema::optional(Kind::Int8)),
            Field::new("at", Schema::logical(logical::TIMESTAMP, 0)),
            Field::new("price", Schema::logical(logical::DECIMAL, 2)),
            Field::new("tags", Schema::array(Schema::new(Kind::String).into())),
        ])
        .named("com.acme.Order");
        let schema = Arc::new(schema);
        let value = Value::Struct(Struct {
            schema: Arc::clone(&schema),
            values: vec![
                Value::Int32(7),
                Value::Int8(-3),
                Value::Date(1_700_000_000_123),
                Value::Decimal(Decimal { unscaled: 1234, scale: 2 }),
                Value::Array(vec![Value::String("a".to_owned())]),
            ],
        });
        let text = round_trip(&avro(&[]), &SchemaAndValue { schema: Some(schema), value });
        let expected = concat!(
            r#"{"type":"record","name":"Order","namespace":"com.acme","fields":[{"name":"id","type":"int"},"#,
            r#"{"name":"small","type":["null",{"type":"int","connect.type":"int8"}],"default":null},"#,
            r#"{"name":"at","type":{"type":"long","connect.version":1,"#,
            r#""connect.name":"org.apache.kafka.connect.data.Timestamp","logicalType":"timestamp-millis"}},"#,
            r#"{"name":"price","type":{"type":"bytes","scale":2,"precision":64,"connect.version":1,"#,
            r#""connect.parameters":{"scale":"2"},"connect.name":"org.apache.kafka.connect.data.Decimal","#,
            r#""logicalType":"decimal"}},{"name":"tags","type":{"type":"array","items":"string"}}],"#,
            r#""connect.name":"com.acme.Order"}"#
        );
        assert_eq!(text, expected);
    }

    #[test]
    fn values_of_all_kinds_round_trip() {
        let format = avro(&[]);
        let string = || Arc::new(Schema::new(Kind::String));
        let bytes = || Value::Bytes(vec![0, 255].into());
        let values = [
            (Schema::new(Kind::String), Value::String("é".to_owned())),
            (Schema::new(Kind::Int16), Value::Int16(-9)),
            (Schema::new(Kind::Float32), Value::Float32(0.1)),
            (Schema::optional(Kind::Float64), Value::Float64(f64::INFINITY)),
            (Schema::optional(Kind::Bytes), bytes()),
            (Schema::new(Kind::Boolean), Value::Boolean(true)),
            (Schema::logical(logical::DATE, 0), Value::Date(86_400_000)),
            (
                Schema::map(string(), Schema::optional(Kind::Int64).into()),
                Value::Map(vec![
                    (Value::String("a".to_owned()), Value::Int64(1)),
                    (Value::String("b".to_owned()), Value::Null),
                ]),
            ),
            (
                Schema::map(Schema::new(Kind::Int32).into(), string()),
                Value::Map(vec![(Value::Int32(1), Value::String("x".to_owned()))]),
            ),
        ];
        for (schema, value) in values {
            round_trip(&format, &SchemaAndValue::new(schema, value));
        }
    }

    #[test]
    fn top_level_bytes_have_a_length_only_in_files_and_with_the_legacy_setting() {
        let values = [
            SchemaAndValue::new(Schema::new(Kind::Bytes), Value::Bytes(vec![2, 7].into())),
            SchemaAndValue::new(
                Schema::logical(logical::DECIMAL, 2),
                Value::Decimal(Decimal { unscaled: 0x207, scale: 2 }),
            ),
        ];
        for value in values {
            for (setting, expected) in [("false", &[2, 7][..]), ("true", &[4, 2, 7])] {
                let format = avro(&[(LEGACY_AVRO_BYTES, setting)]);
                let text = round_trip(&format, &value);
                let parsed = ParsedSchema::parse(SchemaType::Avro, &text, &[], true).unwrap();
                let mut bytes = Vec::new();
                format.write(&parsed, &value, &mut bytes).unwrap();
                assert_eq!(bytes, expected);
            }
            let encoder = AvroEncoder::new(&Properties::new(), value.schema.as_ref()).unwrap();
            assert_eq!(encoder.encode(&value).unwrap(), [4, 2, 7]);
        }
    }

    #[test]
    fn data_without_a_schema_round_trip() {
        let value = Value::Map(vec![(
            Value::String("a".to_owned()),
            Value::Array(vec![Value::Int64(1), Value::Null, Value::Bytes(vec![200].into())]),
        )]);
        round_trip(&avro(&[]), &SchemaAndValue { schema: None, value });
    }

    #[test]
    fn repeated_struct_is_referenced_by_name() {
        let format = avro(&[]);
        let point = Arc::new(
            Schema::structure(vec![Field::new("x", Schema::new(Kind::Int32))]).named("Point"),
        );
        let line = Schema::structure(vec![
            Field::new("from", Arc::clone(&point)),
            Field::new("to", Schema { optional: true, ..(*point).clone() }),
        ]);
        let text = format.to_schema_text(Some(&Arc::new(line))).expect("a schema");
        assert!(
            text.contains(r#""name":"to","type":["null","Point"]"#) || text.contains(".Point\""),
            "{text}"
        );
    }

    #[test]
    fn recursive_structs_round_trip() {
        let text = concat!(
            r#"{"type":"record","name":"Tree","namespace":"a","fields":[{"name":"name","type":"string"},"#,
            r#"{"name":"mother","type":["null","Tree"],"default":null},"#,
            r#"{"name":"below","type":{"type":"array","items":{"type":"record","name":"Branch","fields":["#,
            r#"{"name":"tree","type":["null","int","Tree"],"default":null}],"connect.name":"a.Branch"}}},"#,
            r#"{"name":"others","type":{"type":"map","values":"Tree"}}],"connect.name":"a.Tree"}"#
        );
        let format = avro(&[]);
        let parsed = ParsedSchema::parse(SchemaType::Avro, text, &[], true).expect("valid");
        let schema = format.to_connect_schema(&parsed, &[], None).expect("the schema converts");
        let described = format.to_schema_text(schema.as_ref()).expect("the schema converts");
        assert_eq!(described, text);

        let leaf = r#"{"name":"b","mother":null,"below":[],"others":{}}"#;
        let json = format!(
            r#"{{"name":"a","mother":{leaf},"below":[{{"tree":7}},{{"tree":{leaf}}}],"others":{{"x":{leaf}}}}}"#
        );
        let mut bytes = Vec::new();
        let json = ottla_registry::json::Json::parse(&json).expect("JSON");
        encode(avro_of(&parsed).expect("Avro"), &json, Form::Plain, &mut bytes).expect("encoded");
        let value =
            format.read(&parsed, &[], schema.as_ref(), &bytes).expect("the data is readable");
        let leaf = "Struct{name=b,below=[],others={}}";
        let expected = format!(
            "Struct{{name=a,mother={leaf},below=[Struct{{tree=Struct{{int=7}}}}, \
             Struct{{tree=Struct{{Tree={leaf}}}}}],others={{x={leaf}}}}}"
        );
        assert_eq!(value.to_string(), expected);
        let mut written = Vec::new();
        format
            .write(&parsed, &SchemaAndValue { schema, value }, &mut written)
            .expect("the write succeeds");
        assert_eq!(written, bytes);
    }
}
