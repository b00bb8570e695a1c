//! Placeholders for large (TOAST) values, which PostgreSQL does not send when an update leaves them
//! unchanged. Pure.
//!
//! Debezium defines placeholders for strings, bytes and integer arrays. Placeholders for other
//! types are derived from the placeholder string in the same way, so that "not sent" is never
//! mistaken for a value.

use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE};
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::invalid;
use ottla_connect_api::data::{Schema, SchemaType, Struct, Value, logical, long_decimal};

use crate::hex::from_hex;

/// Debezium's default placeholder.
pub const PLACEHOLDER: &str = "__debezium_unavailable_value";

/// Parses the placeholder setting, which is either a plain string or `hex:` followed by hexadecimal
/// digits.
///
/// # Errors
/// The digits are invalid or do not decode to a non-empty UTF-8 string.
pub fn placeholder(setting: &str) -> Result<String, ConnectError> {
    let Some(digits) = setting.strip_prefix("hex:") else { return Ok(setting.to_owned()) };
    let text = from_hex(digits).and_then(|bytes| String::from_utf8(bytes).ok());
    let refused = || {
        let key = "unavailable.value.placeholder";
        ConnectError::config(invalid(key, setting, "the digits after hex: do not decode to text"))
    };
    text.filter(|text| !text.is_empty()).ok_or_else(refused)
}

/// The per-type placeholder values derived from one placeholder string.
#[derive(Clone, Debug)]
pub struct Marks {
    placeholder: String,
    /// The placeholder in each string encoding of `binary.handling.mode`.
    encoded: [String; 3],
}

impl Marks {
    pub fn new(placeholder: &str) -> Marks {
        let hex = placeholder.bytes().map(|byte| format!("{byte:02x}")).collect();
        Marks {
            encoded: [
                BASE64_STANDARD.encode(placeholder),
                BASE64_URL_SAFE.encode(placeholder),
                hex,
            ],
            placeholder: placeholder.to_owned(),
        }
    }

    /// Returns the placeholder for a column with this schema, or `None` if values of its type are
    /// always sent.
    pub fn of(&self, schema: &Schema) -> Option<Value> {
        let bytes = || self.placeholder.clone().into_bytes();
        Some(match schema.kind {
            SchemaType::String => Value::String(self.placeholder.clone()),
            SchemaType::Bytes if schema.is(logical::DECIMAL) => {
                long_decimal::from_bytes(&bytes(), schema.scale().unwrap_or(0))?
            }
            SchemaType::Bytes => Value::Bytes(bytes().into()),
            SchemaType::Array => {
                let element = schema.element.as_deref()?;
                Value::Array(match self.of(element) {
                    Some(mark) => vec![mark],
                    None => {
                        bytes().iter().map(|byte| number(element, *byte)).collect::<Option<_>>()?
                    }
                })
            }
            SchemaType::Map => {
                let key = schema.key.as_deref()?;
                let element = schema.element.as_deref()?;
                Value::Map(match (self.of(key), self.of(element)) {
                    (Some(key), Some(element)) => vec![(key, element)],
                    _ => {
                        let entry = |(index, byte)| {
                            Some((number(key, index as u8 + 1)?, number(element, byte)?))
                        };
                        bytes().into_iter().enumerate().map(entry).collect::<Option<_>>()?
                    }
                })
            }
            SchemaType::Struct => {
                let field = |schema: &Schema| match self.of(schema) {
                    Some(Value::Map(_)) if schema.optional => Some(Value::Null),
                    Some(mark) => Some(mark),
                    None if schema.optional => Some(Value::Null),
                    None => number(schema, 0),
                };
                let values =
                    schema.fields.iter().map(|one| field(&one.schema)).collect::<Option<_>>()?;
                Value::Struct(Struct { schema: schema.clone().into(), values })
            }
            _ => return None,
        })
    }

    /// Returns true if `value` is the placeholder for a column with this schema.
    pub fn is_mark(&self, schema: &Schema, value: &Value) -> bool {
        match value {
            Value::String(text) => *text == self.placeholder || self.encoded.contains(text),
            Value::Bytes(bytes) => **bytes == *self.placeholder.as_bytes(),
            Value::Array(items) if items.len() == 1 || items.len() == self.placeholder.len() => {
                self.of(schema).as_ref() == Some(value)
            }
            Value::Map(_) | Value::Struct(_) => self.of(schema).as_ref() == Some(value),
            _ => false,
        }
    }
}

/// Represents one byte of the placeholder as a number, date or boolean.
fn number(schema: &Schema, byte: u8) -> Option<Value> {
    Some(match schema.kind {
        _ if [logical::DATE, logical::TIME, logical::TIMESTAMP]
            .iter()
            .any(|name| schema.is(name)) =>
        {
            // Dates must be whole days, and times must be less than a day.
            Value::Date(if schema.is(logical::TIME) {
                byte.into()
            } else {
                i64::from(byte) * 86_400_000
            })
        }
        SchemaType::Int8 => Value::Int8(byte.cast_signed()),
        SchemaType::Int16 => Value::Int16(byte.into()),
        SchemaType::Int32 => Value::Int32(byte.into()),
        SchemaType::Int64 => Value::Int64(byte.into()),
        SchemaType::Float32 => Value::Float32(byte.into()),
        SchemaType::Float64 => Value::Float64(byte.into()),
        SchemaType::Boolean => Value::Boolean(byte % 2 == 1),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_are_told_from_values_of_each_type() {
        let marks = Marks::new("abc");
        let array = |kind| Schema::array(Schema::optional(kind).into());
        for (schema, expected) in [
            (Schema::new(SchemaType::String), Value::String("abc".to_owned())),
            (array(SchemaType::String), Value::Array(vec![Value::String("abc".to_owned())])),
            (array(SchemaType::Int32), Value::Array([97, 98, 99].map(Value::Int32).into())),
            (
                array(SchemaType::Float64),
                Value::Array([97.0, 98.0, 99.0].map(Value::Float64).into()),
            ),
            (
                array(SchemaType::Boolean),
                Value::Array([true, false, true].map(Value::Boolean).into()),
            ),
        ] {
            let mark = marks.of(&schema);
            assert_eq!(mark.as_ref(), Some(&expected));
            assert!(marks.is_mark(&schema, &expected));
        }
        let part = |kind| Schema::new(kind).into();
        let entries = Schema::map(part(SchemaType::Int16), part(SchemaType::Float64));
        let mark = marks.of(&entries).expect("a mark");
        assert_eq!(mark.to_string(), "{1=97.0, 2=98.0, 3=99.0}");
        let numbers = array(SchemaType::Int32);
        for value in [vec![], vec![Value::Int32(97)], [97, 98, 98].map(Value::Int32).into()] {
            assert!(!marks.is_mark(&numbers, &Value::Array(value)));
        }
        assert_eq!(marks.of(&Schema::new(SchemaType::Int64)), None);
        let text = Schema::new(SchemaType::String);
        assert!(marks.is_mark(&text, &Value::String("YWJj".to_owned())));
        assert!(!marks.is_mark(&text, &Value::String("abcd".to_owned())));
    }

    #[test]
    fn hstore_map_placeholder_is_recognized() {
        let marks = Marks::new("abc");
        let string = || Schema::new(SchemaType::String).into();
        let schema = Schema::map(string(), string());
        assert!(marks.is_mark(&schema, &marks.of(&schema).expect("a placeholder")));
        let entry = (Value::String("abc".to_owned()), Value::String("other".to_owned()));
        assert!(!marks.is_mark(&schema, &Value::Map(vec![entry])));
        assert!(!marks.is_mark(&schema, &Value::Map(Vec::new())));
    }
}
