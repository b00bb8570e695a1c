//! Parses values from PostgreSQL's text format.

use std::sync::Arc;

use bytes::Bytes;
use ottla_connect_api::data::{SchemaType, Struct, Value, long_decimal};
use ottla_connect_api::json::Json;
use ottla_connectors_common::hex::from_hex;
use ottla_connectors_common::time::{self, Interval};

use super::{ColumnConverter, Conversion, DecimalMode};
use crate::source::{arrays, geometry, vectors};

impl ColumnConverter {
    /// Parses a value.
    ///
    /// # Errors
    /// Returns the reason why the value cannot be represented in an event, without the value.
    pub fn read(&self, text: &str) -> Result<Value, String> {
        self.parse(text).ok_or_else(|| match self.form {
            Conversion::Array(_) if arrays::is_nested(text) => {
                "the array has more than one dimension".to_owned()
            }
            Conversion::Array(_) => "an element does not fit the array's schema".to_owned(),
            _ => format!("the value does not fit the schema for type {}", self.name),
        })
    }

    /// Returns true for NaN or infinity in an exact decimal column or array. Such values need
    /// another mode, such as `decimal.handling.mode=string`.
    pub fn is_non_finite(&self, text: &str) -> bool {
        match &self.form {
            Conversion::Decimal(_) | Conversion::VariableDecimal => !has_digits(text),
            Conversion::Array(element) => ["NaN", "Infinity"]
                .iter()
                .any(|word| element.is_non_finite(word) && text.contains(word)),
            _ => false,
        }
    }

    pub(super) fn parse(&self, text: &str) -> Option<Value> {
        let string = |text: String| Some(Value::String(text));
        Some(match &self.form {
            Conversion::Boolean => Value::Boolean(matches!(text, "t" | "true" | "1")),
            Conversion::Int16 => Value::Int16(text.parse().ok()?),
            Conversion::Int32 => Value::Int32(text.parse().ok()?),
            Conversion::Int64 => Value::Int64(text.parse().ok()?),
            Conversion::Float32 => Value::Float32(text.parse().ok()?),
            Conversion::Float64 => Value::Float64(text.parse().ok()?),
            Conversion::Text if self.schema.kind == SchemaType::Bytes => {
                Value::Bytes(Bytes::copy_from_slice(text.as_bytes()))
            }
            Conversion::Text => Value::String(text.to_owned()),
            Conversion::Binary(mode) => mode.value(&from_hex(text.strip_prefix("\\x")?)?),
            // Debezium also emits null for NaN and infinity.
            Conversion::Decimal(_) | Conversion::VariableDecimal if !has_digits(text) => {
                Value::Null
            }
            Conversion::Decimal(scale) => long_decimal::value(text, *scale)?,
            Conversion::VariableDecimal => self.variable_decimal(text)?,
            Conversion::Money(mode, digits) => {
                let plain: String =
                    text.chars().filter(|c| c.is_ascii_digit() || *c == '.').collect();
                let is_negative = text.contains(['-', '(']);
                let number = format!("{}{plain}", if is_negative { "-" } else { "" });
                match mode {
                    DecimalMode::Precise => long_decimal::value(&number, *digits)?,
                    DecimalMode::Double => Value::Float64(number.parse().ok()?),
                    DecimalMode::String => return string(number),
                }
            }
            Conversion::Date(unit) => unit.date(time::days(text)?)?,
            Conversion::Time(unit) => unit.time(time::time_us(text)?)?,
            Conversion::Timestamp(unit) => unit.timestamp(time::timestamp_us(text)?),
            Conversion::ZonedTimestamp(digits) => {
                return string(time::zoned_timestamp(text, *digits)?);
            }
            Conversion::ZonedTime => return string(time::zoned_time(text)?),
            Conversion::Interval => Value::Int64(Interval::parse(text)?.to_us()?),
            Conversion::IntervalText => return string(Interval::parse(text)?.iso_text()),
            Conversion::Bits => Value::Bytes(bits(text)?),
            Conversion::Geometry => geometry::value(&self.name, &self.schema, text)?,
            Conversion::Vector => vectors::value(&self.schema, text)?,
            Conversion::Hstore => return string(Json::Object(hstore(text)?).to_string()),
            Conversion::HstoreMap => {
                let value = |value: Json| match value {
                    Json::String(text) => Value::String(text),
                    _ => Value::Null,
                };
                let entries = hstore(text)?.into_iter();
                Value::Map(entries.map(|(key, text)| (Value::String(key), value(text))).collect())
            }
            // Only a string can hold an inner array.
            Conversion::Array(element)
                if element.form != Conversion::Text && arrays::is_nested(text) =>
            {
                return None;
            }
            Conversion::Array(element) => {
                let items = arrays::parse(text, geometry::separator(&element.name))?
                    .into_iter()
                    .map(|item| match item {
                        Some(item) => element.parse(&item),
                        None => element.schema.optional.then_some(Value::Null),
                    });
                Value::Array(items.collect::<Option<_>>()?)
            }
        })
    }

    fn variable_decimal(&self, text: &str) -> Option<Value> {
        let (_, fraction) = text.split_once('.').unwrap_or((text, ""));
        let scale = i32::try_from(fraction.trim_end_matches('0').len()).ok()?;
        let unscaled = match long_decimal::value(text, scale)? {
            Value::Decimal(decimal) => Value::Bytes(decimal.to_bytes().into()),
            long => long,
        };
        let values = vec![Value::Int32(scale), unscaled];
        Some(Value::Struct(Struct { schema: Arc::clone(&self.schema), values }))
    }
}

fn has_digits(text: &str) -> bool {
    text.contains(|c: char| c.is_ascii_digit())
}

/// Packs a bit string into little-endian bytes. The last character is the least significant bit.
fn bits(text: &str) -> Option<Bytes> {
    let mut bytes = vec![0u8; text.len().div_ceil(8)];
    for (index, bit) in text.bytes().rev().enumerate() {
        match bit {
            b'1' => bytes[index / 8] |= 1 << (index % 8),
            b'0' => {}
            _ => return None,
        }
    }
    // Trailing zero bytes are omitted.
    let len = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    bytes.truncate(len);
    Some(bytes.into())
}

/// Parses the entries of an `hstore` value such as `"a"=>"1", "b"=>NULL`.
pub(super) fn hstore(text: &str) -> Option<Vec<(String, Json)>> {
    let mut members = Vec::new();
    let mut rest = text.trim();
    while !rest.is_empty() {
        let (key, remainder) = arrays::quoted_text(rest)?;
        let remainder = remainder.strip_prefix("=>")?;
        let (value, remainder) = match remainder.strip_prefix("NULL") {
            Some(remainder) => (Json::Null, remainder),
            None => {
                let (value, remainder) = arrays::quoted_text(remainder)?;
                (Json::String(value), remainder)
            }
        };
        members.push((key, value));
        rest = remainder.trim_start_matches([',', ' ']);
    }
    Some(members)
}
