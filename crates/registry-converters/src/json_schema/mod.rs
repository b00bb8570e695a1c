//! The JSON Schema mapping, compatible with Confluent's `JsonSchemaData`. The data is JSON as
//! written by Kafka's JSON converter.

mod from_connect;
mod read;
mod to_connect;
mod undeclared;
mod write;

use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Properties;
use ottla_connect_api::convert::{JsonConverter, value_of_json};
use ottla_connect_api::data::{Schema, SchemaAndValue, SchemaType as Kind, Value};
use ottla_connect_api::json::Json;
use ottla_registry::decoding::Budget;
use ottla_registry::model::{Kind as ModelKind, Model};
use ottla_registry::schema::{ParsedSchema, SchemaType};

use crate::converter::Format;
use crate::options::{ignores_defaults, is_key, is_set, keeps_nulls};

/// Prefix of the parameters that map to JSON Schema keywords.
const NAMESPACE: &str = "io.confluent.connect.json";
const ENUM: &str = "io.confluent.connect.json.Enum";
/// Enum symbol that represents null.
const NULL_SYMBOL: &str = "<NULL>";
const ONE_OF: &str = "io.confluent.connect.json.OneOf";

/// Property names of a map entry, used when the keys are not strings.
const KEY: &str = "key";
const VALUE: &str = "value";

/// The mapping and its settings.
pub struct JsonSchema {
    writer: write::Writer,
    allows_additional_properties: bool,
    is_optional_unless_required: bool,
    preserves_undeclared: bool,
    ignores_defaults: bool,
}

const TYPES: [(Kind, &str, &str); 8] = [
    (Kind::Int8, "integer", "int8"),
    (Kind::Int16, "integer", "int16"),
    (Kind::Int32, "integer", "int32"),
    (Kind::Int64, "integer", "int64"),
    (Kind::Float32, "number", "float32"),
    (Kind::Float64, "number", "float64"),
    (Kind::Bytes, "string", "bytes"),
    (Kind::Map, "object", "map"),
];

impl Format for JsonSchema {
    const NAME: &'static str = "JSON Schema";
    const TYPE: SchemaType = SchemaType::Json;

    fn new(properties: &Properties) -> Self {
        let format = properties.get("decimal.format").map_or("BASE64", String::as_str);
        let decimals_as_numbers = format.eq_ignore_ascii_case("NUMERIC");
        let plain = JsonConverter::without_schemas(decimals_as_numbers);
        let keeps_nulls = keeps_nulls(properties);
        Self {
            writer: write::Writer { decimals_as_numbers, keeps_nulls, plain },
            allows_additional_properties: is_set(properties, "object.additional.properties", true),
            is_optional_unless_required: is_set(properties, "use.optional.for.nonrequired", false),
            // Another field would change the identity of a key.
            preserves_undeclared: is_set(
                properties,
                "preserve.additional.properties",
                !is_key(properties),
            ),
            ignores_defaults: ignores_defaults(properties),
        }
    }

    fn to_schema_text(&self, schema: Option<&Arc<Schema>>) -> Result<String, ConnectError> {
        // Schemaless data gets the schema that allows everything.
        let Some(schema) = schema else { return Ok("{}".to_owned()) };
        Ok(from_connect::schema(self, schema)?.to_string())
    }

    fn write(
        &self,
        _writer: &ParsedSchema,
        value: &SchemaAndValue,
        out: &mut Vec<u8>,
    ) -> Result<(), ConnectError> {
        let json = self.writer.value(value.schema.as_deref(), &value.value)?;
        out.extend(json.unwrap_or(Json::Null).to_string().into_bytes());
        Ok(())
    }

    fn to_connect_schema(
        &self,
        writer: &ParsedSchema,
        _path: &[usize],
        version: Option<i32>,
    ) -> Result<Option<Arc<Schema>>, ConnectError> {
        let model = model_of(writer)?;
        if matches!(model.kind(model.root()), ModelKind::Any) {
            return Ok(None);
        }
        let mut schema = to_connect::schema(model, self.is_optional_unless_required)?;
        schema.version = schema.version.or(version);
        Ok(Some(Arc::new(schema)))
    }

    fn read(
        &self,
        writer: &ParsedSchema,
        path: &[usize],
        schema: Option<&Arc<Schema>>,
        data: &[u8],
    ) -> Result<Value, ConnectError> {
        self.read_with_schema(writer, path, schema, data).map(|read| read.value)
    }

    fn read_with_schema(
        &self,
        writer: &ParsedSchema,
        _path: &[usize],
        schema: Option<&Arc<Schema>>,
        data: &[u8],
    ) -> Result<SchemaAndValue, ConnectError> {
        let budget = Budget::for_json(data).map_err(read::too_large)?;
        // A double would round the digits of a decimal.
        let json = Json::parse_exact(data).map_err(ConnectError::data)?;
        let Some(schema) = schema else {
            return Ok(SchemaAndValue { schema: None, value: value_of_json(None, &json)? });
        };
        let model = model_of(writer)?;
        let mut reader = read::Reader {
            model,
            keeps_nulls: self.writer.keeps_nulls,
            ignores_defaults: self.ignores_defaults,
            budget,
            undeclared: self.preserves_undeclared.then(undeclared::Undeclared::default),
            branches: Vec::new(),
        };
        let value = reader.value(model.root(), schema, Some(&json), None)?;
        let Some(extended) = reader.undeclared.take().and_then(|found| found.extend(schema)) else {
            return Ok(SchemaAndValue::new(Arc::clone(schema), value));
        };
        drop(value);
        reader.budget = Budget::for_json(data).map_err(read::too_large)?;
        let value = reader.value(model.root(), &extended, Some(&json), None)?;
        Ok(SchemaAndValue::new(extended, value))
    }
}

fn model_of(schema: &ParsedSchema) -> Result<&Model, ConnectError> {
    let ParsedSchema::Json(schema) = schema else {
        let kind = schema.schema_type();
        return Err(ConnectError::data(format!("the schema is {kind}, not JSON")));
    };
    schema.model().map_err(|error| ConnectError::data(format!("Unsupported schema: {error}")))
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::data::{Field, Struct, logical};
    use ottla_registry::schema::Dependency;

    use super::*;

    #[test]
    fn structs_round_trip_with_the_order_of_their_fields() {
        let format = JsonSchema::new(&Properties::new());
        let schema = Schema::structure(vec![
            Field::new("z", Schema::new(Kind::Int32)),
            Field::new("a", Schema::optional(Kind::String)),
            Field::new("raw", Schema::new(Kind::Bytes)),
            Field::new("at", Schema::logical(logical::TIMESTAMP, 0)),
            Field::new("tags", Schema::array(Schema::new(Kind::Float64).into())),
        ]);
        let schema = Arc::new(schema.named("Order"));
        let values = vec![
            Value::Int32(1),
            Value::Null,
            Value::Bytes(vec![1, 2].into()),
            Value::Date(5),
            Value::Array(vec![Value::Float64(1.5)]),
        ];
        let value = Value::Struct(Struct { schema: Arc::clone(&schema), values });
        let text = format.to_schema_text(Some(&schema)).expect("a schema");
        let parsed = ParsedSchema::parse(SchemaType::Json, &text, &[], true).expect("valid");
        let mut bytes = Vec::new();
        let input = SchemaAndValue { schema: Some(Arc::clone(&schema)), value };
        format.write(&parsed, &input, &mut bytes).expect("the write succeeds");
        assert_eq!(
            String::from_utf8_lossy(&bytes),
            r#"{"z":1,"a":null,"raw":"AQI=","at":5,"tags":[1.5]}"#
        );
        let read = format.to_connect_schema(&parsed, &[], None).expect("the schema converts");
        assert_eq!(read, Some(schema));
        assert_eq!(format.read(&parsed, &[], read.as_ref(), &bytes), Ok(input.value));
    }

    #[test]
    fn third_party_schemas_are_converted() {
        let format = JsonSchema::new(&Properties::new());
        let to_connect_schema = |text: &str| {
            let parsed = ParsedSchema::parse(SchemaType::Json, text, &[], true).expect("valid");
            format.to_connect_schema(&parsed, &[], Some(3))
        };
        let text = r##"{"type":"object","properties":{"n":{"type":["integer","null"]},"home":{"$ref":"#/definitions/A"},
            "either":{"oneOf":[{"type":"string"},{"type":"number"}]}},
            "definitions":{"A":{"type":"object","properties":{"street":{"type":"string"}}}}}"##;
        let schema = to_connect_schema(text).expect("the schema converts").expect("a schema");
        assert_eq!(schema.version, Some(3));
        let kinds: Vec<_> =
            schema.fields.iter().map(|field| (field.schema.kind, field.schema.optional)).collect();
        assert_eq!(kinds, [(Kind::Int64, true), (Kind::Struct, false), (Kind::Struct, false)]);
        let endless = r##"{"type":"array","items":{"$ref":"#"}}"##;
        assert!(
            to_connect_schema(endless)
                .expect_err("only objects may be recursive")
                .message
                .contains("is recursive")
        );
    }

    #[test]
    fn recursive_objects_round_trip() {
        let format = JsonSchema::new(&Properties::new());
        let text = r##"{"type":"object","title":"Tree","properties":{"name":{"type":"string"},"mother":{"$ref":"#"},
            "below":{"type":"array","items":{"oneOf":[{"type":"integer"},{"$ref":"#/definitions/B"}]}}},
            "definitions":{"B":{"allOf":[{"$ref":"#/definitions/B"},{"properties":{"tree":{"$ref":"#"}}}]}}}"##;
        let parsed = ParsedSchema::parse(SchemaType::Json, text, &[], true).expect("valid");
        let schema = format.to_connect_schema(&parsed, &[], None).expect("the schema converts");
        let data =
            r#"{"name":"a","mother":{"name":"b"},"below":[7,{"tree":{"name":"c","below":[]}}]}"#;
        let value = format
            .read(&parsed, &[], schema.as_ref(), data.as_bytes())
            .expect("the data is readable");
        let branch = "io.confluent.connect.json.OneOf.field";
        let expected = format!(
            "Struct{{name=a,mother=Struct{{name=b}},below=[Struct{{{branch}.0=7}}, \
             Struct{{{branch}.1=Struct{{tree=Struct{{name=c,below=[]}}}}}}]}}"
        );
        assert_eq!(value.to_string(), expected);

        let node = Schema::structure(vec![
            Field::new("id", Schema::new(Kind::Int32)),
            Field::new("next", Schema { optional: true, ..Schema::repeated("N") }),
        ]);
        let parameters = vec![("ottla.connect.struct.id".to_owned(), "N".to_owned())];
        let node = Arc::new(Schema { parameters, ..node });
        let text = format.to_schema_text(Some(&node)).expect("the schema converts");
        assert!(
            text.contains(r##"{"connect.index":1,"oneOf":[{"type":"null"},{"$ref":"#N"}]}"##),
            "{text}"
        );
        let parsed = ParsedSchema::parse(SchemaType::Json, &text, &[], true).expect("valid");
        let last = Struct { schema: Arc::clone(&node), values: vec![Value::Int32(2), Value::Null] };
        let values = vec![Value::Int32(1), Value::Struct(last)];
        let value = Value::Struct(Struct { schema: Arc::clone(&node), values });
        let input = SchemaAndValue { schema: Some(node), value };
        let mut bytes = Vec::new();
        format.write(&parsed, &input, &mut bytes).expect("the write succeeds");
        assert_eq!(String::from_utf8_lossy(&bytes), r#"{"id":1,"next":{"id":2,"next":null}}"#);
        let schema = format.to_connect_schema(&parsed, &[], None).expect("the schema converts");
        let read =
            format.read(&parsed, &[], schema.as_ref(), &bytes).expect("the data is readable");
        assert_eq!(read.to_string(), input.value.to_string());
    }

    #[test]
    fn schemas_may_refer_to_others_in_the_registry() {
        let format = JsonSchema::new(&Properties::new());
        let text = r#"{"type":"object","properties":{"home":{"$ref":"address.json"}}}"#;
        let address = r##"{"type":"object","properties":{"land":{"$ref":"#/definitions/L"}},"definitions":{"L":{"type":"string"}}}"##;
        let dependency = Dependency { name: "address.json".to_owned(), schema: address.to_owned() };
        let parsed =
            ParsedSchema::parse(SchemaType::Json, text, &[dependency], true).expect("valid");
        let schema = format.to_connect_schema(&parsed, &[], None).expect("the schema converts");
        let data = br#"{"home":{"land":"CH"}}"#;
        let read = format.read(&parsed, &[], schema.as_ref(), data).expect("the data is readable");
        assert_eq!(read.to_string(), "Struct{home=Struct{land=CH}}");
    }

    #[test]
    fn third_party_data_is_read_without_loss() {
        let format = JsonSchema::new(&Properties::new());
        let read = |schema: &str, data: &str| {
            let parsed = ParsedSchema::parse(SchemaType::Json, schema, &[], true).expect("valid");
            let schema = format.to_connect_schema(&parsed, &[], None).expect("the schema converts");
            format
                .read(&parsed, &[], schema.as_ref(), data.as_bytes())
                .map(|value| value.to_string())
        };
        let pay = r#"{"type":"object","properties":{"id":{"type":"integer"},"pay":{"oneOf":[
            {"type":"object","properties":{"card":{"type":"string"}}},
            {"type":"object","properties":{"iban":{"type":"string"}}},{"type":"string"}]}}}"#;
        let base = r##"{"type":"object","allOf":[{"$ref":"#/definitions/Base"}],"properties":{"b":{"type":"string"}},
            "definitions":{"Base":{"type":"object","properties":{"a":{"type":"integer"}}}}}"##;
        let parts = r##"{"allOf":[{"properties":{"a":{"type":"integer"}}},{"properties":{"b":{"type":"string"}}}]}"##;
        let conditions = r#"{"properties":{"a":{"type":"integer"}},"oneOf":[{"required":["a"]},{"required":["b"]}]}"#;
        let optional = r#"{"type":"object","properties":{"id":{"type":"integer"},"note":{"type":"string"}},"required":["id"]}"#;
        let others =
            r#"{"properties":{"a":{"type":"object","additionalProperties":{"type":"string"}}}}"#;
        let default = r#"{"properties":{"a":{"type":"integer","default":"3"}}}"#;
        let numbers = r#"{"properties":{"a":{"enum":[1,2]}}}"#;
        for (schema, data, expected) in [
            (
                pay,
                r#"{"id":1,"pay":{"iban":"DE1"}}"#,
                "Struct{id=1,pay=Struct{io.confluent.connect.json.OneOf.field.1=Struct{iban=DE1}}}",
            ),
            (
                pay,
                r#"{"id":1,"pay":"cash"}"#,
                "Struct{id=1,pay=Struct{io.confluent.connect.json.OneOf.field.2=cash}}",
            ),
            (base, r#"{"a":1,"b":"x"}"#, "Struct{b=x,a=1}"),
            (parts, r#"{"a":1,"b":"x"}"#, "Struct{a=1,b=x}"),
            (conditions, r#"{"a":1}"#, "Struct{a=1}"),
            (optional, r#"{"id":1}"#, "Struct{id=1}"),
            // Confluent's converter drops the properties of such an object, and uses 0 for a
            // non-numeric default.
            (others, r#"{"a":{"x":"y"}}"#, "Struct{a={x=y}}"),
            (default, "{}", "Struct{}"),
            (numbers, r#"{"a":2}"#, "Struct{a=2}"),
        ] {
            assert_eq!(read(schema, data).as_deref(), Ok(expected), "{schema}");
        }
    }

    #[test]
    fn undeclared_members_are_kept_at_any_depth() {
        let format = JsonSchema::new(&Properties::new());
        let text = r#"{"type":"object","properties":{"either":{"anyOf":[
            {"type":"object","properties":{"a":{"type":"integer"}}},
            {"type":"object","properties":{"b":{"type":"integer"}}}]}}}"#;
        let parsed = ParsedSchema::parse(SchemaType::Json, text, &[], true).unwrap();
        let schema = format.to_connect_schema(&parsed, &[], None).unwrap();
        for (data, expected) in [
            ("{}", "{}"),
            (r#"{"x":[1],"y":null}"#, r#"{"x":"[1]","y":null}"#),
            (r#"{"either":{"a":1,"x":1}}"#, r#"{"either":{"a":1,"x":"1"}}"#),
            (r#"{"either":{"a":1,"b":1}}"#, r#"{"either":{"a":1,"b":1}}"#),
            (r#"{"either":{"a":1,"b":1,"x":1}}"#, r#"{"either":{"a":1,"x":"1","b":1}}"#),
        ] {
            let read = format.read_with_schema(&parsed, &[], schema.as_ref(), data.as_bytes());
            let mut written = Vec::new();
            format.write(&parsed, &read.unwrap(), &mut written).unwrap();
            assert_eq!(String::from_utf8_lossy(&written), expected);
        }
    }

    #[test]
    fn undeclared_members_are_marked_in_values_and_omitted_from_keys() {
        let text = r#"{"type":"object","properties":{"id":{"type":"integer"}}}"#;
        let parsed = ParsedSchema::parse(SchemaType::Json, text, &[], true).unwrap();
        for (side, expected) in [("key", &[0][..]), ("value", &[0, 1])] {
            let properties = Properties::from([("converter.type".to_owned(), side.to_owned())]);
            let format = JsonSchema::new(&properties);
            let schema = format.to_connect_schema(&parsed, &[], None).unwrap();
            let read = format.read_with_schema(&parsed, &[], schema.as_ref(), br#"{"id":1,"x":2}"#);
            let schema = read.unwrap().schema.unwrap();
            let markers = schema.fields.iter().map(|field| field.schema.parameters.len());
            assert_eq!(markers.collect::<Vec<_>>(), expected, "{side}");
        }
    }

    #[test]
    fn nulls_are_kept_unless_a_setting_replaces_them() {
        let schema = Schema { default: Some(Value::Int32(7)), ..Schema::optional(Kind::Int32) };
        for (name, value, expected) in [
            ("replace.null.with.default", "true", Json::Integer(7)),
            ("ignore.default.for.nullables", "false", Json::Integer(7)),
            ("decimal.format", "BASE64", Json::Null),
            ("replace.null.with.default", "false", Json::Null),
            ("ignore.default.for.nullables", "true", Json::Null),
        ] {
            let format = JsonSchema::new(&Properties::from([(name.to_owned(), value.to_owned())]));
            assert_eq!(format.writer.value(Some(&schema), &Value::Null), Ok(Some(expected)));
        }
    }

    #[test]
    fn a_long_fraction_keeps_its_digits_if_the_schema_allows_everything() {
        let any = ParsedSchema::parse(SchemaType::Json, "{}", &[], true).expect("valid");
        let number = "0.12345678901234567890123";
        let read = JsonSchema::new(&Properties::new()).read(&any, &[], None, number.as_bytes());
        assert_eq!(read.expect("a number").to_string(), number);
    }
}
