//! Converts query results and column defaults to values.

use std::str::{FromStr, from_utf8};

use ottla_connect_api::data::{Decimal, Value, long_decimal};
use ottla_connectors_cdc::representations::DecimalMode;

use super::{ColumnConverter, Conversion};
use crate::binlog::{Date, DateTime, Value as Cell};

impl ColumnConverter {
    /// Returns the select expression for a quoted column name.
    pub fn expression(&self, column: &str) -> String {
        match self.form {
            // Otherwise the server rounds to six digits or to the declared precision.
            Conversion::Float => format!("{column} + 0e0"),
            Conversion::Uuid | Conversion::Inet4 | Conversion::Inet6 => {
                format!("UNHEX(HEX({column}))")
            }
            _ => column.to_owned(),
        }
    }

    /// Parses a result of that expression. Returns `None` if it is invalid for this type.
    pub fn convert_text(&self, text: &[u8]) -> Option<Value> {
        let cell = match &self.form {
            Conversion::Json => {
                return Some(Value::String(compact(&String::from_utf8_lossy(text))));
            }
            Conversion::Text(_) | Conversion::Enum(_) | Conversion::Set(_) => {
                return Some(Value::String(from_utf8(text).ok()?.to_owned()));
            }
            Conversion::Boolean => return self.boolean(number(text)?),
            Conversion::Integer { is_unsigned: false } => return self.integer(number(text)?),
            Conversion::Integer { .. } => return self.unsigned(number(text)?),
            Conversion::Float => return Some(self.float(number(text)?)),
            Conversion::Decimal(mode, scale) => {
                return decimal(from_utf8(text).ok()?, *mode, *scale);
            }
            Conversion::Bits(_) => {
                Cell::Bits(text.iter().fold(0, |bits, byte| (bits << 8) | u64::from(*byte)))
            }
            Conversion::Date(_) => Cell::Date(Date::parse(text)?),
            Conversion::Time(_) => Cell::Time(time_us(from_utf8(text).ok()?)?),
            Conversion::DateTime(_) => Cell::DateTime(DateTime::parse(text)?),
            Conversion::Timestamp(_) => {
                Cell::Timestamp(DateTime::parse(text)?.epoch_us().unwrap_or(0))
            }
            Conversion::Geometry { .. } => {
                let (srid, wkb) = text.split_first_chunk()?;
                Cell::Geometry { srid: u32::from_le_bytes(*srid), wkb }
            }
            Conversion::Binary(..)
            | Conversion::Vector
            | Conversion::Uuid
            | Conversion::Inet4
            | Conversion::Inet6 => Cell::Bytes(text),
        };
        self.convert_cell(cell)
    }

    /// Returns the value for a row of which only the key is known. It is null unless the column is
    /// required and consumers parse its strings.
    pub fn placeholder(&self) -> Value {
        let text = match &self.form {
            _ if self.schema.optional => None,
            Conversion::Decimal(..) => Some("0"),
            Conversion::Json => Some("{}"),
            Conversion::Enum(labels) => labels.first().map(String::as_str),
            Conversion::Uuid | Conversion::Inet4 | Conversion::Inet6 => Some(""),
            _ => None,
        };
        text.and_then(|text| self.convert_text(text.as_bytes())).unwrap_or(Value::Null)
    }

    /// Converts a column default. Returns null for a type whose schemas have no defaults, and `None`
    /// if the default cannot be represented.
    pub(super) fn default(&self, text: &str) -> Option<Value> {
        let digits = match text.to_ascii_lowercase().as_str() {
            "true" => "1",
            "false" => "0",
            _ => text.trim(),
        };
        match self.form {
            Conversion::Text(_)
            | Conversion::Enum(_)
            | Conversion::Set(_)
            | Conversion::Binary(..) => self.convert_text(text.as_bytes()),
            Conversion::Json
            | Conversion::Geometry { .. }
            | Conversion::Vector
            | Conversion::Uuid
            | Conversion::Inet4
            | Conversion::Inet6 => Some(Value::Null),
            Conversion::Bits(_) => {
                self.convert_cell(Cell::Bits(u64::from_str_radix(digits, 2).ok()?))
            }
            Conversion::DateTime(_) | Conversion::Timestamp(_) if !digits.contains(' ') => {
                self.convert_text(format!("{digits} 00:00:00").as_bytes())
            }
            _ => self.convert_text(digits.as_bytes()),
        }
    }
}

fn number<T: FromStr>(text: &[u8]) -> Option<T> {
    from_utf8(text).ok()?.parse().ok()
}

/// Removes the spaces that MySQL prints between JSON tokens, to match the values decoded from the
/// binlog.
fn compact(json: &str) -> String {
    let mut is_text = false;
    let mut is_escaped = false;
    let is_kept = |character: &char| {
        is_text ^= *character == '"' && !is_escaped;
        is_escaped = *character == '\\' && !is_escaped;
        is_text || *character != ' '
    };
    json.chars().filter(is_kept).collect()
}

fn decimal(text: &str, mode: DecimalMode, scale: i32) -> Option<Value> {
    if mode == DecimalMode::Double {
        return text.parse().ok().map(Value::Float64);
    }
    let exact = short_decimal(text, scale).or_else(|| long_decimal::value(text, scale))?;
    Some(match (mode, exact) {
        (DecimalMode::String, Value::Decimal(short)) => {
            Value::String(long_decimal::text(&short.to_bytes(), scale))
        }
        (DecimalMode::String, Value::Bytes(long)) => {
            Value::String(long_decimal::text(&long, scale))
        }
        (_, exact) => exact,
    })
}

/// Fast path for the common case of a decimal that has exactly `scale` fractional digits and fits
/// in 128 bits.
fn short_decimal(text: &str, scale: i32) -> Option<Value> {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    if whole.is_empty() || whole.len() + fraction.len() > 38 || fraction.len() != scale as usize {
        return None;
    }
    let mut digits = whole.bytes().chain(fraction.bytes());
    let size = digits.try_fold(0, |sum: i128, digit| {
        digit.is_ascii_digit().then(|| sum * 10 + i128::from(digit - b'0'))
    })?;
    let unscaled = if unsigned.len() < text.len() { -size } else { size };
    Some(Value::Decimal(Decimal { unscaled, scale }))
}

/// Parses a time such as `-838:59:59.5` into microseconds.
fn time_us(text: &str) -> Option<i64> {
    let (sign, text) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
    let (clock, fraction) = text.split_once('.').unwrap_or((text, ""));
    let mut parts = clock.split(':').map(|part| part.parse::<u16>().ok().map(i64::from));
    let hours = parts.next()??;
    let minutes = parts.next()??;
    let seconds = hours * 3600 + minutes * 60 + parts.next().unwrap_or(Some(0))?;
    let mut digits = fraction.chars().chain(std::iter::repeat('0')).take(6);
    let us = digits.try_fold(seconds, |sum, digit| Some(sum * 10 + i64::from(digit.to_digit(10)?)));
    us.map(|us| sign * us)
}
