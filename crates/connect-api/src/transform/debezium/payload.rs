//! Parses a JSON outbox payload and infers its schema.

use crate::convert::{check_json_size, parse_keeping_digits};
use crate::data::{Field, Schema, SchemaAndValue, SchemaType, Struct, UNTYPED, Value};
use crate::json::Json;

/// The handling of a null or an empty array, which does not reveal its type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Typeless {
    Omitted,
    /// A null has the type bytes, and an empty array holds strings.
    Typed,
    /// Like `Typed`, but the schema is marked as [`UNTYPED`].
    Marked,
}

impl Typeless {
    fn field(self, mut schema: Schema, value: Value) -> Option<(Schema, Value)> {
        if self == Typeless::Marked {
            schema.parameters.push((UNTYPED.to_owned(), "true".to_owned()));
        }
        (self != Typeless::Omitted).then_some((Schema { optional: true, ..schema }, value))
    }
}

/// Parses payloads.
#[derive(Clone, Copy, Debug)]
pub struct PayloadReader {
    pub nulls: Typeless,
    pub empty_arrays: Typeless,
}

impl PayloadReader {
    /// Expands a JSON payload. Other strings, and JSON that exceeds the decoding limit, are
    /// returned unchanged.
    pub fn read(self, column: &str, payload: SchemaAndValue) -> SchemaAndValue {
        let text = payload.value.as_str().filter(|text| check_json_size(text.as_bytes()).is_ok());
        let json = text.and_then(|text| parse_keeping_digits(text).ok());
        let json = json.filter(|json| matches!(json, Json::Object(_) | Json::Array(_)));
        match json.and_then(|json| self.inferred(column, &json)) {
            Some((schema, value)) => SchemaAndValue::new(schema, value),
            None => payload,
        }
    }

    /// Infers the schema of a value. Returns `None` if the value is omitted.
    fn inferred(self, name: &str, json: &Json) -> Option<(Schema, Value)> {
        let plain = |kind, value| Some((Schema::optional(kind), value));
        match json {
            Json::Null => self.nulls.field(Schema::new(SchemaType::Bytes), Value::Null),
            Json::Boolean(flag) => plain(SchemaType::Boolean, Value::Boolean(*flag)),
            Json::Integer(number) => match i32::try_from(*number) {
                Ok(number) => plain(SchemaType::Int32, Value::Int32(number)),
                Err(_) => plain(SchemaType::Int64, Value::Int64(*number)),
            },
            Json::Double(number) => plain(SchemaType::Float64, Value::Float64(*number)),
            // No numeric type keeps the digits of a long fraction, or of an integer beyond 64 bits.
            Json::Number(digits) => plain(SchemaType::String, Value::String(digits.clone())),
            Json::String(text) => plain(SchemaType::String, Value::String(text.clone())),
            Json::Array(items) if items.is_empty() => {
                let schema = Schema::array(Schema::optional(SchemaType::String).into());
                self.empty_arrays.field(schema, Value::Array(Vec::new()))
            }
            Json::Array(items) => {
                let items: Vec<Option<(Schema, Value)>> = items
                    .iter()
                    .map(|item| self.inferred(name, item).filter(|(_, value)| !value.is_null()))
                    .collect();
                let mut schemas = items.iter().flatten().map(|(schema, _)| schema);
                let first =
                    schemas.next().cloned().unwrap_or_else(|| Schema::optional(SchemaType::String));
                let Some(element) = schemas.try_fold(first, |known, next| merged(&known, next))
                else {
                    // Connect has no schema for mixed elements.
                    return plain(SchemaType::String, Value::String(json.to_string()));
                };
                let value = |item: Option<(Schema, Value)>| {
                    item.map_or(Value::Null, |(_, value)| with_schema(&element, value))
                };
                let values = items.into_iter().map(value).collect();
                let schema = Schema { optional: true, ..Schema::array(element.into()) };
                Some((schema, Value::Array(values)))
            }
            Json::Object(members) => {
                let mut fields = Vec::new();
                let mut values = Vec::new();
                for (member, json) in members {
                    let inferred = self.inferred(&format!("{name}.{member}"), json);
                    if let Some((schema, value)) = inferred {
                        fields.push(Field::new(member.clone(), schema));
                        values.push(value);
                    }
                }
                let schema = Schema { optional: true, ..Schema::structure(fields).named(name) };
                Some((schema.clone(), Value::Struct(Struct { schema: schema.into(), values })))
            }
        }
    }
}

/// Returns a schema that accepts the values of both schemas, or `None` if they are incompatible.
fn merged(left: &Schema, right: &Schema) -> Option<Schema> {
    use SchemaType::{Array, Bytes, Float64, Int32, Int64, Struct};
    match (left.kind, right.kind) {
        _ if left == right => Some(left.clone()),
        // Here the bytes type only ever represents null, which fits any type.
        (Bytes, _) => Some(right.clone()),
        (_, Bytes) => Some(left.clone()),
        (Struct, Struct) => {
            let mut fields = left.fields.clone();
            for field in &right.fields {
                match fields.iter_mut().find(|known| known.name == field.name) {
                    Some(known) => known.schema = merged(&known.schema, &field.schema)?.into(),
                    None => fields.push(field.clone()),
                }
            }
            Some(Schema { fields, ..left.clone() })
        }
        (Array, Array) if left.is_untyped() => Some(right.clone()),
        (Array, Array) if right.is_untyped() => Some(left.clone()),
        (Array, Array) => {
            let element = merged(left.element.as_ref()?, right.element.as_ref()?)?;
            Some(Schema { element: Some(element.into()), ..left.clone() })
        }
        (Int32, Int64 | Float64) => Some(right.clone()),
        (Int64 | Float64, Int32) => Some(left.clone()),
        _ => None,
    }
}

/// Converts a value to the merged schema.
fn with_schema(schema: &Schema, value: Value) -> Value {
    match value {
        Value::Struct(row) => {
            let value = |field: &Field| {
                let own = row.get(&field.name).cloned().unwrap_or(Value::Null);
                with_schema(&field.schema, own)
            };
            let values = schema.fields.iter().map(value).collect();
            Value::Struct(Struct { schema: schema.clone().into(), values })
        }
        Value::Array(items) => {
            let element = schema.element.as_deref().unwrap_or(schema);
            Value::Array(items.into_iter().map(|item| with_schema(element, item)).collect())
        }
        Value::Int32(number) if schema.kind == SchemaType::Int64 => Value::Int64(number.into()),
        Value::Int32(number) if schema.kind == SchemaType::Float64 => Value::Float64(number.into()),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const READER: PayloadReader =
        PayloadReader { nulls: Typeless::Marked, empty_arrays: Typeless::Marked };

    fn read(text: &str) -> String {
        READER.read("payload", SchemaAndValue::string(text)).value.to_string()
    }

    #[test]
    fn members_of_all_elements_are_kept() {
        let text = r#"{"items":[{"n":1},{"n":5000000000,"s":"x"},null],"mixed":[1,"a"]}"#;
        let expected =
            r#"Struct{items=[Struct{n=1}, Struct{n=5000000000,s=x}, null],mixed=[1,"a"]}"#;
        assert_eq!(read(text).replace(", ", ","), expected.replace(", ", ","));
    }

    #[test]
    fn an_empty_array_takes_the_type_of_its_neighbors() {
        let payload = SchemaAndValue::string(r#"[{"a":[]},{"a":[1]},{"a":[]}]"#);
        let schema = READER.read("payload", payload).schema.expect("a schema");
        let field = &schema.element.as_ref().expect("an array").fields[0].schema;
        assert!(!field.is_untyped());
        assert_eq!(field.element.as_ref().map(|element| element.kind), Some(SchemaType::Int32));
    }

    #[test]
    fn long_fractions_and_other_text_are_unchanged() {
        assert_eq!(
            read(r#"{"a":0.1234567890123456789,"b":1.50}"#),
            "Struct{a=0.1234567890123456789,b=1.5}"
        );
        assert_eq!(read("no JSON"), "no JSON");
    }

    #[test]
    fn payload_with_too_many_values_stays_a_string() {
        let text = format!("[{}0]", "0,".repeat(3_000_000));
        let payload = READER.read("payload", SchemaAndValue::string(text.as_str()));
        assert!(payload.value.as_str().is_some());
    }
}
