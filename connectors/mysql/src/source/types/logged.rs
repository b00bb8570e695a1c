//! Converts binlog cells to values.

use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use bytes::Bytes;
use ottla_connect_api::data::calendar::{DAY_MS, DateTime};
use ottla_connect_api::data::{Decimal, SchemaType, Struct, Value, long_decimal};
use ottla_connectors_cdc::representations::{DecimalMode, Unit};

use super::{ColumnConverter, Conversion};
use crate::binlog::{Date, Value as Cell, json_text, patched_json_text};

impl ColumnConverter {
    /// Converts a cell. Returns `None` if the cell is absent or cannot be represented.
    pub fn convert_cell(&self, cell: Cell<'_>) -> Option<Value> {
        let string = |text: String| Some(Value::String(text));
        match (&self.form, cell) {
            (_, Cell::Null) => Some(Value::Null),
            (Conversion::Boolean, Cell::Integer { signed, .. }) => self.boolean(signed),
            (Conversion::Integer { is_unsigned }, Cell::Integer { signed, unsigned }) => {
                if *is_unsigned {
                    self.unsigned(unsigned)
                } else {
                    self.integer(signed)
                }
            }
            (Conversion::Integer { .. }, Cell::Year(year)) => self.integer(year.into()),
            (Conversion::Float, Cell::Float(number)) => Some(self.float(number.into())),
            (Conversion::Float, Cell::Double(number)) => Some(self.float(number)),
            (Conversion::Decimal(..), Cell::Integer { unsigned, .. }) => {
                Some(Value::Decimal(Decimal { unscaled: unsigned.into(), scale: 0 }))
            }
            (Conversion::Decimal(mode, scale), Cell::Decimal(decimal)) => match mode {
                DecimalMode::Precise => match decimal.unscaled() {
                    Some(unscaled) => Some(Value::Decimal(Decimal { unscaled, scale: *scale })),
                    None => long_decimal::from_bytes(&decimal.unscaled_bytes(), *scale),
                },
                DecimalMode::Double => decimal.text().parse().ok().map(Value::Float64),
                DecimalMode::String => string(decimal.text()),
            },
            (Conversion::Bits(0), Cell::Bits(bits)) => Some(Value::Boolean(bits != 0)),
            (Conversion::Bits(len), Cell::Bits(bits)) => {
                Some(Value::Bytes(Bytes::copy_from_slice(bits.to_le_bytes().get(..*len)?)))
            }
            (Conversion::Date(unit), Cell::Date(date)) if self.is_zero(date) => {
                Some(self.zero_date(unit.date(0)?))
            }
            (Conversion::Date(unit), Cell::Date(date)) if date.exists() => {
                unit.date(date.days()?.into())
            }
            (Conversion::Time(Unit::Connect), Cell::Time(us))
                if !(0..=DAY_MS * 1000).contains(&us) =>
            {
                None
            }
            (Conversion::Time(unit), Cell::Time(us)) => unit.time(us),
            (Conversion::DateTime(unit), Cell::DateTime(time)) if time.date.exists() => {
                Some(unit.timestamp(time.epoch_us()?))
            }
            (Conversion::DateTime(unit), Cell::DateTime(time)) if self.is_zero(time.date) => {
                Some(self.zero_date(unit.timestamp(0)))
            }
            (Conversion::Timestamp(_), Cell::Timestamp(0)) => {
                Some(self.zero_date(Value::String(zoned(0, 0))))
            }
            (Conversion::Timestamp(digits), Cell::Timestamp(us)) => string(zoned(us, *digits)),
            (Conversion::Enum(_), Cell::Enum(0)) => string(String::new()),
            (Conversion::Enum(labels), Cell::Enum(index)) => {
                string(labels.get(usize::from(index) - 1)?.clone())
            }
            (Conversion::Set(labels), Cell::Set(bits)) => {
                let set = (0..u64::BITS as usize)
                    .filter(|index| (bits >> index) & 1 == 1)
                    .map(|index| labels.get(index).map(String::as_str));
                string(set.collect::<Option<Vec<_>>>()?.join(","))
            }
            (Conversion::Json, Cell::Json(binary)) => string(json_text(binary).ok()?),
            (Conversion::Json, Cell::JsonDiff { before, diff }) => {
                string(patched_json_text(before, diff).ok()?)
            }
            (Conversion::Geometry { is_point }, Cell::Geometry { srid, wkb }) => {
                self.geometry(*is_point, srid, wkb)
            }
            (_, Cell::Bytes(bytes) | Cell::Vector(bytes)) => self.convert_bytes(bytes),
            _ => None,
        }
    }

    fn convert_bytes(&self, bytes: &[u8]) -> Option<Value> {
        let text = match &self.form {
            Conversion::Text(charset) => charset.decode_exactly(bytes)?.into_owned(),
            // MariaDB stores JSON as text.
            Conversion::Json => String::from_utf8_lossy(bytes).into_owned(),
            Conversion::Binary(mode, len) if bytes.len() < *len => {
                return Some(mode.value(zero_padded::<255>(bytes)?.get(..*len)?));
            }
            Conversion::Binary(mode, _) => return Some(mode.value(bytes)),
            Conversion::Vector => {
                let numbers = bytes
                    .as_chunks::<4>()
                    .0
                    .iter()
                    .map(|number| Value::Float32(f32::from_le_bytes(*number)));
                return Some(Value::Array(numbers.collect()));
            }
            Conversion::Uuid => {
                let mut text = format!("{:032x}", u128::from_be_bytes(zero_padded(bytes)?));
                [20, 16, 12, 8].into_iter().for_each(|at| text.insert(at, '-'));
                text
            }
            Conversion::Inet4 => Ipv4Addr::from(zero_padded::<4>(bytes)?).to_string(),
            Conversion::Inet6 => Ipv6Addr::from(zero_padded::<16>(bytes)?).to_string(),
            _ => return None,
        };
        Some(Value::String(text))
    }

    /// Returns true for a date that stands for no date. Debezium also counts a partly zero date.
    fn is_zero(&self, date: Date) -> bool {
        let has_zero_part = date.year == 0 || date.month == 0 || date.day == 0;
        date == Date::ZERO || (has_zero_part && !self.is_strict)
    }

    fn zero_date(&self, epoch: Value) -> Value {
        if self.schema.optional {
            self.report_substitution("zero dates or date parts, which are null in events");
            return Value::Null;
        }
        self.report_substitution("zero dates or date parts, which are 1970-01-01 in events");
        epoch
    }

    pub(super) fn boolean(&self, number: i64) -> Option<Value> {
        if !matches!(number, 0 | 1) {
            if self.is_strict {
                return None;
            }
            self.report_substitution("BOOLEAN values other than 0 and 1, which are true in events");
        }
        Some(Value::Boolean(number != 0))
    }

    pub(super) fn unsigned(&self, number: u64) -> Option<Value> {
        let signed = number.cast_signed();
        if signed < 0 {
            if !self.wraps_unsigned {
                return None;
            }
            self.report_substitution("values of 2^63 and above, which are negative in events");
        }
        self.integer(signed)
    }

    pub(super) fn integer(&self, number: i64) -> Option<Value> {
        Some(match self.schema.kind {
            SchemaType::Int8 => Value::Int8(number.try_into().ok()?),
            SchemaType::Int16 => Value::Int16(number.try_into().ok()?),
            SchemaType::Int32 => Value::Int32(number.try_into().ok()?),
            _ => Value::Int64(number),
        })
    }

    pub(super) fn float(&self, number: f64) -> Value {
        match self.schema.kind {
            SchemaType::Float32 => Value::Float32(number as f32),
            _ => Value::Float64(number),
        }
    }

    fn geometry(&self, is_point: bool, srid: u32, wkb: &[u8]) -> Option<Value> {
        let srid_value = if srid == 0 { Value::Null } else { Value::Int32(srid.cast_signed()) };
        let binary = Value::Bytes(Bytes::copy_from_slice(wkb));
        // The server stores geometries in little-endian order.
        let number =
            |at: usize| Some(Value::Float64(f64::from_le_bytes(*wkb.get(at..)?.first_chunk()?)));
        let values = if is_point {
            vec![number(5)?, number(13)?, binary, srid_value]
        } else {
            vec![binary, srid_value, Value::Null]
        };
        Some(Value::Struct(Struct { schema: Arc::clone(&self.schema), values }))
    }
}

/// Restores the trailing zeros that the binlog omits.
fn zero_padded<const N: usize>(bytes: &[u8]) -> Option<[u8; N]> {
    let mut whole = [0; N];
    whole.get_mut(..bytes.len())?.copy_from_slice(bytes);
    Some(whole)
}

/// Formats an ISO timestamp in UTC with `digits` fractional digits, or with none for the zero
/// timestamp.
fn zoned(us: i64, digits: usize) -> String {
    let DateTime { year, month, day, ms_of_day } = DateTime::from_ms(us.div_euclid(1000));
    let seconds = ms_of_day / 1000;
    let mut text = *b"0000-00-00T00:00:00.000000Z";
    let clock = [(13, seconds / 3600), (16, seconds / 60 % 60), (19, seconds % 60)];
    let others = [(4, year), (7, month), (10, day), (26, us.rem_euclid(1_000_000))];
    for (end, mut number) in clock.into_iter().chain(others) {
        for digit in text[..end].iter_mut().rev().take_while(|digit| **digit == b'0') {
            *digit += number.rem_euclid(10) as u8;
            number /= 10;
        }
    }
    let end = if digits == 0 || us == 0 { 19 } else { 20 + digits.min(6) };
    text[end] = b'Z';
    String::from_utf8_lossy(&text[..=end]).into_owned()
}
