//! The internal row encoding for state stores and internal topics.
//!
//! Each value is a one-byte type tag followed by its data. Lengths are 4-byte integers. Equal rows
//! have identical encodings.

use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use num_bigint::BigInt;
use ottla_java::decimal::Decimal;

use crate::datum::{Datum, Row};
use crate::interval::Interval;
use crate::jsonb::Jsonb;

/// Maximum nesting depth when decoding.
const DEPTH_MAX: u32 = 200;

/// The first byte of each value.
pub mod tag {
    pub const NULL: u8 = 0;
    pub const FALSE: u8 = 1;
    pub const TRUE: u8 = 2;
    pub const INTEGER: u8 = 3;
    pub const BIGINT: u8 = 4;
    pub const DOUBLE: u8 = 5;
    pub const DECIMAL: u8 = 6;
    pub const STRING: u8 = 7;
    pub const BYTES: u8 = 8;
    pub const DATE: u8 = 9;
    pub const TIME: u8 = 10;
    pub const TIMESTAMP: u8 = 11;
    pub const ARRAY: u8 = 12;
    pub const MAP: u8 = 13;
    pub const STRUCT: u8 = 14;
    pub const INTERVAL: u8 = 15;
    pub const JSON: u8 = 16;
    /// Followed by the document's text.
    pub const JSONB: u8 = 17;
    pub const REAL: u8 = 18;
    pub const CHAR: u8 = 19;
    pub const LOCAL_TIME: u8 = 20;
    pub const LOCAL_TIMESTAMP: u8 = 21;
    pub const TIMESTAMPTZ: u8 = 22;
    /// An interval whose time is in microseconds, because it is not whole milliseconds.
    pub const FINE_INTERVAL: u8 = 23;
}

/// Decodes a row. Returns `None` if the data is malformed.
pub fn read_row(bytes: &Bytes) -> Option<Row> {
    let mut rest = &bytes[..];
    read_all(&mut rest, 0).filter(|_| rest.is_empty())
}

/// Encodes a row.
pub fn write_row(row: &[Datum]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(4 + row.iter().map(value_len).sum::<usize>());
    write_all(row, &mut bytes);
    bytes
}

/// Returns an upper bound on a value's encoded size.
pub fn value_len(value: &Datum) -> usize {
    1 + match value {
        Datum::Null | Datum::Boolean(_) => 0,
        Datum::Integer(_) | Datum::Real(_) | Datum::Date(_) | Datum::Time(_) => 4,
        Datum::LocalTime(_) | Datum::LocalTimestamp(_) | Datum::Timestamptz(_) => 8,
        Datum::Bigint(_) | Datum::Double(_) | Datum::Timestamp(_) => 8,
        Datum::Interval(_) => 24,
        Datum::Decimal(number) => 4 + 4 + number.unscaled.bits() as usize / 8 + 1,
        Datum::String(text) | Datum::Char(text) | Datum::Json(text) => 4 + text.len(),
        Datum::Jsonb(document) => 4 + document.size(),
        Datum::Bytes(content) => 4 + content.len(),
        Datum::Array(elements) => 4 + elements.iter().map(value_len).sum::<usize>(),
        Datum::Map(entries) => {
            4 + entries.iter().map(|(key, value)| value_len(key) + value_len(value)).sum::<usize>()
        }
        Datum::Struct(fields) => {
            let field = |(name, value): &(Arc<str>, Datum)| 4 + name.len() + value_len(value);
            4 + fields.iter().map(field).sum::<usize>()
        }
    }
}

/// Returns the exact encoded size of a value that round-trips unchanged. Returns `None` for types
/// whose encoding may differ or that may keep an entire fetch buffer alive.
pub fn exact_len(value: &Datum) -> Option<usize> {
    has_exact_len(value, 1).then(|| value_len(value))
}

/// Returns true if [`exact_len`] is defined for a value at nesting level `depth`, counting from 1.
pub fn has_exact_len(value: &Datum, depth: u32) -> bool {
    match value {
        _ if depth > DEPTH_MAX => false,
        Datum::Decimal(_) | Datum::Bytes(_) | Datum::Jsonb(_) | Datum::Map(_) => false,
        Datum::Array(elements) => elements.iter().all(|element| has_exact_len(element, depth + 1)),
        Datum::Struct(fields) => fields.iter().all(|(_, field)| has_exact_len(field, depth + 1)),
        _ => true,
    }
}

/// Decodes one value and advances `bytes` past it.
pub fn read_value(bytes: &mut &[u8]) -> Option<Datum> {
    read(bytes, 1)
}

/// Applies zigzag encoding, which moves the sign to the lowest bit.
pub fn zigzag(number: i64) -> u64 {
    (number.cast_unsigned() << 1) ^ (number >> 63).cast_unsigned()
}

/// Writes a zigzag varint.
pub fn write_varint(number: i64, bytes: &mut impl BufMut) {
    let mut rest = zigzag(number);
    while rest > 0x7F {
        bytes.put_u8(rest as u8 | 0x80);
        rest >>= 7;
    }
    bytes.put_u8(rest as u8);
}

/// Reads a zigzag varint and advances `bytes` past it.
#[inline]
pub fn read_varint(bytes: &mut &[u8]) -> Option<i64> {
    let mut number = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = bytes.try_get_u8().ok()?;
        number |= u64::from(byte & 0x7F) << shift;
        if byte & 0x80 == 0 {
            return Some((number >> 1).cast_signed() ^ -(number & 1).cast_signed());
        }
    }
    None
}

fn write_length(count: usize, bytes: &mut impl BufMut) {
    bytes.put_u32(u32::try_from(count).unwrap_or(u32::MAX));
}

/// Appends a length and the content.
pub fn write_bytes(content: &[u8], bytes: &mut impl BufMut) {
    write_length(content.len(), bytes);
    bytes.put_slice(content);
}

/// Appends the number of values, and then the values.
pub fn write_all<'d>(
    row: impl IntoIterator<Item = &'d Datum, IntoIter: ExactSizeIterator>,
    bytes: &mut impl BufMut,
) {
    let row = row.into_iter();
    write_length(row.len(), bytes);
    row.for_each(|value| write(value, bytes));
}

/// Encodes a row with a single string column, which is the common case for keys.
pub fn write_single_string(text: &str, bytes: &mut BytesMut) {
    let mut head = [0, 0, 0, 1, tag::STRING, 0, 0, 0, 0];
    head[5..].copy_from_slice(&u32::try_from(text.len()).unwrap_or(u32::MAX).to_be_bytes());
    bytes.put_slice(&head);
    bytes.put_slice(text.as_bytes());
}

/// Encodes a value and appends it to `bytes`.
pub fn write(value: &Datum, bytes: &mut impl BufMut) {
    match value {
        Datum::Null => bytes.put_u8(tag::NULL),
        Datum::Boolean(value) => bytes.put_u8(if *value { tag::TRUE } else { tag::FALSE }),
        Datum::Integer(number) => {
            bytes.put_u8(tag::INTEGER);
            bytes.put_i32(*number);
        }
        Datum::Bigint(number) => {
            bytes.put_u8(tag::BIGINT);
            bytes.put_i64(*number);
        }
        Datum::Double(number) => {
            bytes.put_u8(tag::DOUBLE);
            bytes.put_f64(*number);
        }
        Datum::Decimal(number) => {
            bytes.put_u8(tag::DECIMAL);
            bytes.put_i32(number.scale);
            write_bytes(&number.unscaled.to_signed_bytes_be(), bytes);
        }
        Datum::String(text) => {
            bytes.put_u8(tag::STRING);
            write_bytes(text.as_bytes(), bytes);
        }
        Datum::Json(text) => {
            bytes.put_u8(tag::JSON);
            write_bytes(text.as_bytes(), bytes);
        }
        Datum::Jsonb(document) => {
            bytes.put_u8(tag::JSONB);
            write_bytes(document.to_string().as_bytes(), bytes);
        }
        Datum::Bytes(content) => {
            bytes.put_u8(tag::BYTES);
            write_bytes(content, bytes);
        }
        Datum::Date(number) => {
            bytes.put_u8(tag::DATE);
            bytes.put_i32(*number);
        }
        Datum::Time(number) => {
            bytes.put_u8(tag::TIME);
            bytes.put_i32(*number);
        }
        Datum::Timestamp(number) => {
            bytes.put_u8(tag::TIMESTAMP);
            bytes.put_i64(*number);
        }
        Datum::Interval(interval) => {
            let is_fine = interval.us % 1000 != 0;
            bytes.put_u8(if is_fine { tag::FINE_INTERVAL } else { tag::INTERVAL });
            bytes.put_i64(interval.months);
            bytes.put_i64(interval.days);
            bytes.put_i64(if is_fine { interval.us } else { interval.us / 1000 });
        }
        Datum::Real(number) => {
            bytes.put_u8(tag::REAL);
            bytes.put_f32(*number);
        }
        Datum::Char(text) => {
            bytes.put_u8(tag::CHAR);
            write_bytes(text.as_bytes(), bytes);
        }
        Datum::LocalTime(number) => {
            bytes.put_u8(tag::LOCAL_TIME);
            bytes.put_i64(*number);
        }
        Datum::LocalTimestamp(number) => {
            bytes.put_u8(tag::LOCAL_TIMESTAMP);
            bytes.put_i64(*number);
        }
        Datum::Timestamptz(number) => {
            bytes.put_u8(tag::TIMESTAMPTZ);
            bytes.put_i64(*number);
        }
        Datum::Array(elements) => {
            bytes.put_u8(tag::ARRAY);
            write_all(elements.iter(), bytes);
        }
        Datum::Map(entries) => {
            bytes.put_u8(tag::MAP);
            write_length(entries.len(), bytes);
            for (key, value) in entries.iter() {
                write(key, bytes);
                write(value, bytes);
            }
        }
        Datum::Struct(fields) => {
            bytes.put_u8(tag::STRUCT);
            write_length(fields.len(), bytes);
            for (name, value) in fields.iter() {
                write_bytes(name.as_bytes(), bytes);
                write(value, bytes);
            }
        }
    }
}

/// Reads a length that does not exceed the remaining bytes.
#[inline]
pub fn read_length(bytes: &mut &[u8]) -> Option<usize> {
    let count = usize::try_from(bytes.try_get_u32().ok()?).ok()?;
    (count <= bytes.len()).then_some(count)
}

/// Reads a length and the content, and advances `bytes` past them.
#[inline]
pub fn read_bytes<'b>(bytes: &mut &'b [u8]) -> Option<&'b [u8]> {
    let count = read_length(bytes)?;
    let (content, rest) = bytes.split_at(count);
    *bytes = rest;
    Some(content)
}

fn read_text(bytes: &mut &[u8]) -> Option<Arc<str>> {
    std::str::from_utf8(read_bytes(bytes)?).ok().map(Arc::from)
}

fn read_all(bytes: &mut &[u8], depth: u32) -> Option<Row> {
    let count = read_length(bytes)?;
    read_values(count, bytes, depth)
}

/// Reads the values of a row or an array at nesting level `depth`.
pub fn read_values(count: usize, bytes: &mut &[u8], depth: u32) -> Option<Row> {
    let mut row = Row::with_capacity(count);
    for _ in 0..count {
        row.push(read(bytes, depth + 1)?);
    }
    Some(row)
}

/// Reads a value at nesting level `depth`, counting from 1.
pub fn read(bytes: &mut &[u8], depth: u32) -> Option<Datum> {
    if depth > DEPTH_MAX {
        return None;
    }
    Some(match bytes.try_get_u8().ok()? {
        tag::NULL => Datum::Null,
        tag::FALSE => Datum::Boolean(false),
        tag::TRUE => Datum::Boolean(true),
        tag::INTEGER => Datum::Integer(bytes.try_get_i32().ok()?),
        tag::BIGINT => Datum::Bigint(bytes.try_get_i64().ok()?),
        tag::DOUBLE => Datum::Double(bytes.try_get_f64().ok()?),
        tag::DECIMAL => {
            let scale = bytes.try_get_i32().ok()?;
            Datum::Decimal(Decimal::new(BigInt::from_signed_bytes_be(read_bytes(bytes)?), scale))
        }
        tag::STRING => Datum::String(read_text(bytes)?),
        tag::JSON => Datum::Json(read_text(bytes)?),
        tag::JSONB => Datum::jsonb(Jsonb::parse(str::from_utf8(read_bytes(bytes)?).ok()?).ok()?),
        tag::BYTES => Datum::Bytes(Bytes::copy_from_slice(read_bytes(bytes)?)),
        tag::DATE => Datum::Date(bytes.try_get_i32().ok()?),
        tag::TIME => Datum::Time(bytes.try_get_i32().ok()?),
        tag::TIMESTAMP => Datum::Timestamp(bytes.try_get_i64().ok()?),
        tag::REAL => Datum::Real(bytes.try_get_f32().ok()?),
        tag::CHAR => Datum::Char(read_text(bytes)?),
        tag::LOCAL_TIME => Datum::LocalTime(bytes.try_get_i64().ok()?),
        tag::LOCAL_TIMESTAMP => Datum::LocalTimestamp(bytes.try_get_i64().ok()?),
        tag::TIMESTAMPTZ => Datum::Timestamptz(bytes.try_get_i64().ok()?),
        unit @ (tag::INTERVAL | tag::FINE_INTERVAL) => Datum::Interval(Interval {
            months: bytes.try_get_i64().ok()?,
            days: bytes.try_get_i64().ok()?,
            us: bytes.try_get_i64().ok()?.saturating_mul(if unit == tag::INTERVAL {
                1000
            } else {
                1
            }),
        }),
        tag::ARRAY => Datum::Array(read_all(bytes, depth)?.into()),
        tag::MAP => {
            let count = read_length(bytes)?;
            let entries =
                (0..count).map(|_| Some((read(bytes, depth + 1)?, read(bytes, depth + 1)?)));
            Datum::Map(Arc::new(entries.collect::<Option<_>>()?))
        }
        tag::STRUCT => {
            let count = read_length(bytes)?;
            let fields = (0..count).map(|_| Some((read_text(bytes)?, read(bytes, depth + 1)?)));
            Datum::Struct(fields.collect::<Option<_>>()?)
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_values_have_an_exact_size_only_if_they_round_trip() {
        let mut value = Datum::Struct([("A".into(), Datum::string("é"))].into());
        for _ in 0..=DEPTH_MAX {
            let mut bytes = Vec::new();
            write(&value, &mut bytes);
            let round_trips = read_value(&mut &bytes[..]).as_ref() == Some(&value);
            assert_eq!(exact_len(&value), round_trips.then_some(bytes.len()));
            value = Datum::array([Datum::Bigint(1), value]);
        }
        assert_eq!(exact_len(&Datum::array([Datum::Bytes(Bytes::new())])), None);
    }
}
