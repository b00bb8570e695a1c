//! Placeholders for large (TOAST) values, which PostgreSQL does not send when an update leaves them
//! unchanged. Performs no I/O.
//!
//! Debezium defines placeholders for strings, bytes and integer arrays. Placeholders for other
//! types are derived from the placeholder string in the same way, so that "not sent" is never
//! mistaken for a value.

use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE};
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::invalid;
use ottla_connect_api::data::{Schema, SchemaType, Struct, Value, logical, long_decimal};

use crate::hex::{from_hex, to_hex};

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
    let to_error = || {
        let key = "unavailable.value.placeholder";
        ConnectError::config(invalid(key, setting, "the digits after hex: do not decode to text"))
    };
    text.filter(|text| !text.is_empty()).ok_or_else(to_error)
}

/// The per-type placeholder values derived from one placeholder string.
#[derive(Clone, Debug)]
pub struct Placeholders {
    placeholder: String,
    /// The placeholder in each string encoding of `binary.handling.mode`.
    encoded: [String; 3],
}

impl Placeholders {
    pub fn new(placeholder: &str) -> Placeholders {
        let hex = to_hex(placeholder.as_bytes());
        Placeholders {
            encoded: [
                BASE64_STANDARD.encode(placeholder),
                BASE64_URL_SAFE.encode(placeholder),
                hex,
            ],
            placeholder: placeholder.to_owned(),
        }
    }

    /// Returns the placeholder for a column with this schema, or `None` if values of its type are
    /// always sent. A struct needs a field that can hold one, because nulls and zeros are values.
    pub fn for_schema(&self, schema: &Schema) -> Option<Value> {
        let bytes = || self.placeholder.clone().into_bytes();
        Some(match schema.kind {
            SchemaType::String => Value::String(self.placeholder.clone()),
            SchemaType::Bytes if schema.is(logical::DECIMAL) => {
                long_decimal::from_bytes(&bytes(), schema.scale().unwrap_or(0))?
            }
            SchemaType::Bytes => Value::Bytes(bytes().into()),
            SchemaType::Array => {
                let element = schema.element.as_deref()?;
                Value::Array(match self.for_schema(element) {
                    Some(placeholder) => vec![placeholder],
                    None => {
                        bytes().iter().map(|byte| number(element, *byte)).collect::<Option<_>>()?
                    }
                })
            }
            SchemaType::Map => {
                let key = schema.key.as_deref()?;
                let element = schema.element.as_deref()?;
                Value::Map(match (self.for_schema(key), self.for_schema(element)) {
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
                let mut is_marked = false;
                let mut field = |schema: &Schema| match self.for_schema(schema) {
                    Some(Value::Map(_)) if schema.optional => Some(Value::Null),
                    Some(placeholder) => {
                        is_marked = true;
                        Some(placeholder)
                    }
                    None if schema.optional => Some(Value::Null),
                    None => number(schema, 0),
                };
                let values =
                    schema.fields.iter().map(|item| field(&item.schema)).collect::<Option<_>>()?;
                is_marked
                    .then(|| Value::Struct(Struct { schema: schema.clone().into(), values }))?
            }
            _ => return None,
        })
    }

    /// Returns true if `value` is the placeholder for a column with this schema.
    pub fn is_placeholder(&self, schema: &Schema, value: &Value) -> bool {
        match value {
            Value::String(text) => *text == self.placeholder || self.encoded.contains(text),
            Value::Bytes(bytes) => **bytes == *self.placeholder.as_bytes(),
            Value::Array(items) if items.len() == 1 || items.len() == self.placeholder.len() => {
                self.for_schema(schema).as_ref() == Some(value)
            }
            Value::Map(_) | Value::Struct(_) => self.for_schema(schema).as_ref() == Some(value),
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
    use ottla_connect_api::data::Field;

    use super::*;

    #[test]
    fn placeholders_are_distinguished_from_values_of_each_type() {
        let placeholders = Placeholders::new("abc");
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
            let placeholder = placeholders.for_schema(&schema);
            assert_eq!(placeholder.as_ref(), Some(&expected));
            assert!(placeholders.is_placeholder(&schema, &expected));
        }
        let part = |kind| Schema::new(kind).into();
        let entries = Schema::map(part(SchemaType::Int16), part(SchemaType::Float64));
        let placeholder = placeholders.for_schema(&entries).expect("a placeholder");
        assert_eq!(placeholder.to_string(), "{1=97.0, 2=98.0, 3=99.0}");
        let numbers = array(SchemaType::Int32);
        for value in [vec![], vec![Value::Int32(97)], [97, 98, 98].map(Value::Int32).into()] {
            assert!(!placeholders.is_placeholder(&numbers, &Value::Array(value)));
        }
        assert_eq!(placeholders.for_schema(&Schema::new(SchemaType::Int64)), None);
        let text = Schema::new(SchemaType::String);
        assert!(placeholders.is_placeholder(&text, &Value::String("YWJj".to_owned())));
        assert!(!placeholders.is_placeholder(&text, &Value::String("abcd".to_owned())));
    }

    #[test]
    fn struct_of_nulls_or_zeros_is_a_value() {
        let placeholders = Placeholders::new("abc");
        let number = Schema::new(SchemaType::Int32);
        for (field, value, is_placeholder) in [
            (number, Value::Int32(0), false),
            (Schema::optional(SchemaType::Float64), Value::Null, false),
            (Schema::optional(SchemaType::String), Value::Null, false),
            (Schema::optional(SchemaType::String), Value::String("abc".to_owned()), true),
        ] {
            let schema = Schema::structure(vec![Field::new("a", field)]);
            let value =
                Value::Struct(Struct { schema: schema.clone().into(), values: vec![value] });
            assert_eq!(placeholders.is_placeholder(&schema, &value), is_placeholder, "{value}");
            let array = Schema::array(schema.into());
            let items = Value::Array(vec![value]);
            assert_eq!(placeholders.is_placeholder(&array, &items), is_placeholder, "{items}");
        }
    }

    #[test]
    fn hstore_map_placeholder_is_recognized() {
        let placeholders = Placeholders::new("abc");
        let string = || Schema::new(SchemaType::String).into();
        let schema = Schema::map(string(), string());
        assert!(
            placeholders
                .is_placeholder(&schema, &placeholders.for_schema(&schema).expect("a placeholder"))
        );
        let entry = (Value::String("abc".to_owned()), Value::String("other".to_owned()));
        assert!(!placeholders.is_placeholder(&schema, &Value::Map(vec![entry])));
        assert!(!placeholders.is_placeholder(&schema, &Value::Map(Vec::new())));
    }
}
