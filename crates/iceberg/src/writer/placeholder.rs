//! The placeholders that change events contain instead of large values that an update left
//! unchanged.
//!
//! PostgreSQL does not send such a value unless the table has `REPLICA IDENTITY FULL`. The
//! connector writes a placeholder in a form that fits the column's type, and this module recognizes
//! each form after its conversion to a column value.

use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE};
use ottla_file_formats::parquet::Value;
use ottla_java::hex::to_hex;
use serde_json::json;

/// Debezium's placeholder in an array of UUIDs: the name-based UUID of the default placeholder
/// string.
const DEFAULT_UUID: &str = "b68a35a7-17ad-35b3-af2a-ae46edb4545a";

/// The possible units of a temporal value, in microseconds: a microsecond, a millisecond or a day.
const TIME_UNITS: [i64; 3] = [1, 1000, 86_400_000_000];

#[derive(Clone, Debug)]
pub struct Placeholder {
    bytes: Vec<u8>,
    /// The placeholder's forms in a string column: plain, as encoded bytes, and as JSON.
    strings: Vec<String>,
}

impl Placeholder {
    pub fn new(text: &str) -> Self {
        let strings = vec![
            text.to_owned(),
            BASE64_STANDARD.encode(text),
            BASE64_URL_SAFE.encode(text),
            to_hex(text.as_bytes()),
            json!(text).to_string(),
            json!({ text: text }).to_string(),
        ];
        Self { bytes: text.into(), strings }
    }

    pub fn matches(&self, value: &Value) -> bool {
        match value {
            Value::String(text) => self.strings.contains(text),
            Value::Bytes(bytes) => *bytes == self.bytes,
            Value::List(items) => match items.as_slice() {
                [Value::String(text)] if text == DEFAULT_UUID => true,
                [item] if self.matches(item) => true,
                _ => self.is_encoded_by(items.iter().map(entry_value)),
            },
            Value::Map(entries) => match entries.as_slice() {
                [(key, value)] if self.matches(key) => self.matches(value),
                _ => self.is_encoded_by(entries.iter().map(|(_, value)| value)),
            },
            Value::Struct(fields) => {
                fields.iter().any(|field| self.matches(field))
                    && fields.iter().all(|field| is_filler(field) || self.matches(field))
            }
            _ => false,
        }
    }

    /// Returns true if the items encode the placeholder with one number, date or boolean per byte.
    fn is_encoded_by<'a>(&self, items: impl ExactSizeIterator<Item = &'a Value>) -> bool {
        items.len() == self.bytes.len()
            && items.zip(&self.bytes).all(|(item, byte)| match item {
                Value::Boolean(flag) => *flag == (byte % 2 == 1),
                Value::Int(number) => *number == i32::from(*byte),
                Value::Long(number) => {
                    TIME_UNITS.iter().any(|unit| *number == i64::from(*byte) * unit)
                }
                Value::Decimal(digits) => *digits == i128::from(*byte),
                Value::Float(number) => *number == f32::from(*byte),
                Value::Double(number) => *number == f64::from(*byte),
                _ => false,
            })
    }
}

/// Returns the value of a map entry. In Avro and JSON, a map with non-string keys is a list of
/// key-value structs.
fn entry_value(item: &Value) -> &Value {
    match item {
        Value::Struct(fields) if fields.len() == 2 => &fields[1],
        other => other,
    }
}

/// Returns true for the zero values that a placeholder struct has in fields that cannot hold a
/// placeholder.
fn is_filler(value: &Value) -> bool {
    match value {
        Value::Null | Value::Boolean(false) | Value::Int(0) | Value::Long(0) => true,
        Value::Float(number) => *number == 0.0,
        Value::Double(number) => *number == 0.0,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_the_placeholder_is_recognized_and_similar_values_are_not() {
        let placeholder = Placeholder::new("abc");
        let text = |text: &str| Value::String(text.to_owned());
        let entry =
            |byte: i32| Value::Struct(vec![Value::Int(byte - 96), Value::Double(byte.into())]);
        let marks = [
            text("abc"),
            text("YWJj"),
            text("616263"),
            text(r#"{"abc":"abc"}"#),
            Value::Bytes(b"abc".to_vec()),
            Value::List(vec![text("abc")]),
            Value::List([97, 98, 99].map(Value::Int).into()),
            Value::List([97_000, 98_000, 99_000].map(Value::Long).into()),
            Value::List([97, 98, 99].map(Value::Decimal).into()),
            Value::List([true, false, true].map(Value::Boolean).into()),
            Value::List([97, 98, 99].map(entry).into()),
            Value::Map(vec![(text("abc"), text("abc"))]),
            Value::Struct(vec![Value::Bytes(b"abc".to_vec()), Value::Null, Value::Int(0)]),
        ];
        for mark in marks {
            assert!(placeholder.matches(&mark), "{mark:?}");
        }
        let values = [
            text("abcd"),
            text("__debezium_unavailable_value"),
            Value::Null,
            Value::List(Vec::new()),
            Value::List(vec![text("abc"), text("abc")]),
            Value::List([97, 98, 98].map(Value::Int).into()),
            Value::Struct(vec![Value::Null]),
            Value::Struct(vec![text("abc"), Value::Int(1)]),
        ];
        for value in values {
            assert!(!placeholder.matches(&value), "{value:?}");
        }
    }
}
