//! Parses a JSON outbox payload and infers its schema.

use crate::convert::check_json_size;
use crate::data::{Field, Schema, SchemaAndValue, SchemaType, Struct, Value};
use crate::json::Json;

/// Parses payloads. Connect has no type for null or an empty array, so such members are omitted
/// unless the configuration keeps them.
#[derive(Clone, Copy, Debug)]
pub struct PayloadReader {
    pub keeps_nulls: bool,
    pub keeps_empty_arrays: bool,
}

impl PayloadReader {
    /// Expands a JSON payload. Other strings, and JSON that exceeds the decoding limit, are
    /// returned unchanged.
    pub fn read(self, column: &str, payload: SchemaAndValue) -> SchemaAndValue {
        let text = payload.value.as_str().filter(|text| check_json_size(text.as_bytes()).is_ok());
        let json = text.and_then(|text| Json::parse(text.as_bytes()).ok());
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
            Json::Null if self.keeps_nulls => plain(SchemaType::Bytes, Value::Null),
            Json::Null => None,
            Json::Boolean(flag) => plain(SchemaType::Boolean, Value::Boolean(*flag)),
            Json::Integer(number) => match i32::try_from(*number) {
                Ok(number) => plain(SchemaType::Int32, Value::Int32(number)),
                Err(_) => plain(SchemaType::Int64, Value::Int64(*number)),
            },
            Json::Double(number) => plain(SchemaType::Float64, Value::Float64(*number)),
            // No numeric type keeps the digits of an integer beyond 64 bits.
            Json::Number(digits) => plain(SchemaType::String, Value::String(digits.clone())),
            Json::String(text) => plain(SchemaType::String, Value::String(text.clone())),
            Json::Array(items) if items.is_empty() && !self.keeps_empty_arrays => None,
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

    fn read(keeps: bool, text: &str) -> String {
        let reader = PayloadReader { keeps_nulls: keeps, keeps_empty_arrays: keeps };
        reader.read("payload", SchemaAndValue::string(text)).value.to_string()
    }

    #[test]
    fn members_of_all_elements_are_kept() {
        let text = r#"{"items":[{"n":1},{"n":5000000000,"s":"x"},null],"mixed":[1,"a"]}"#;
        let expected =
            r#"Struct{items=[Struct{n=1}, Struct{n=5000000000,s=x}, null],mixed=[1,"a"]}"#;
        assert_eq!(read(false, text).replace(", ", ","), expected.replace(", ", ","));
    }

    #[test]
    fn nulls_and_empty_arrays_are_omitted_by_default() {
        let reader = |keeps| PayloadReader { keeps_nulls: keeps, keeps_empty_arrays: keeps };
        let names = |keeps| {
            let payload = SchemaAndValue::string(r#"{"a":null,"b":[],"c":1}"#);
            let schema = reader(keeps).read("payload", payload).schema.expect("a schema");
            schema.fields.iter().map(|field| field.name.clone()).collect::<Vec<_>>().join("")
        };
        assert_eq!((names(false), names(true)), ("c".to_owned(), "abc".to_owned()));
        assert_eq!(read(false, "no JSON"), "no JSON");
    }

    #[test]
    fn payload_with_too_many_values_stays_a_string() {
        let reader = PayloadReader { keeps_nulls: false, keeps_empty_arrays: false };
        let text = format!("[{}0]", "0,".repeat(3_000_000));
        let payload = reader.read("payload", SchemaAndValue::string(text.as_str()));
        assert!(payload.value.as_str().is_some());
    }
}
