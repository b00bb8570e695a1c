//! An encoding whose byte order is the order of the values. It is stored, so it must never change.
//!
//! NULL is the byte 1, or 3 if it is the highest value. Any other value is the byte 2, followed by:
//! - integers, booleans, times and lengths of intervals: 8 big-endian bytes with the sign bit inverted
//! - intervals in PostgreSQL's collation: the microseconds as such an integer of 16 bytes
//! - doubles and `REAL` values, as doubles: the bits with the sign bit inverted, or with all bits inverted if the sign is negative
//! - decimals: 0, 1 or 2 for negative, zero or positive. Unless the number is zero, the position of
//!   the decimal point as an integer and the digits without trailing zeros as a string follow, both
//!   inverted if the number is negative
//! - strings: each UTF-8 byte plus 1 (plus 8 for `EE` and `EF` in UTF-16 order), and then 0
//! - bytes: each byte, with `00` written as `00 FF`, and then `00 00`
//! - JSON, and `CHAR` without its padding: the text as a string
//! - JSONB: the rank of its type, and then a scalar's value, or the number of an array's elements
//!   or an object's members as an integer, followed by the elements or the keys and values
//! - nested values: the elements, the keys and values, or the fields, and then 0
//!
//! No encoding is a prefix of another, so inverting all bits gives the descending order.

use ottla_java::decimal::Decimal;

use super::{IntegerKind, ValueRef};
use crate::datum::{Datum, unpadded};
use crate::jsonb::Jsonb;
use crate::rules::{Collation, canonical_double};
use crate::types::SqlType;

const END: u8 = 0;
const LOWEST_NULL: u8 = 1;
const PRESENT: u8 = 2;
const HIGHEST_NULL: u8 = 3;

/// Appends bytes that sort as the value does among the values of its type. NULL is the lowest value.
pub fn write_sort_value(
    value: &Datum,
    is_descending: bool,
    collation: Collation,
    out: &mut Vec<u8>,
) {
    write(value.into(), is_descending, false, collation, out);
}

/// Appends bytes that sort as the value does in PostgreSQL's default order, in which NULL is highest.
pub(crate) fn write_ordered(value: ValueRef<'_>, out: &mut Vec<u8>) {
    write(value, false, true, Collation::Postgresql, out);
}

/// Returns true if [`read_ordered`] can restore the values of this type.
pub(crate) fn can_read_ordered(kind: &SqlType) -> bool {
    IntegerKind::from_type(kind).is_some() || matches!(kind, SqlType::String | SqlType::Uuid)
}

/// Consumes what [`write_ordered`] has written. Returns `None` if the data is malformed.
pub(crate) fn read_ordered(bytes: &mut &[u8], kind: &SqlType) -> Option<Datum> {
    if *bytes.split_off_first()? == HIGHEST_NULL {
        return Some(Datum::Null);
    }
    if let Some(kind) = IntegerKind::from_type(kind) {
        let number = i64::from_be_bytes(bytes.split_off(..8)?.try_into().ok()?);
        return Some(ValueRef::Integer(kind, number ^ i64::MIN).to_datum());
    }
    let length = bytes.iter().position(|byte| *byte == END)?;
    let text: Vec<_> = bytes.split_off(..=length)?[..length].iter().map(|byte| byte - 1).collect();
    Some(ValueRef::String(str::from_utf8(&text).ok()?).to_datum())
}

pub(super) fn write(
    value: ValueRef<'_>,
    is_descending: bool,
    has_highest_nulls: bool,
    collation: Collation,
    out: &mut Vec<u8>,
) {
    let start = out.len();
    let null = if has_highest_nulls { HIGHEST_NULL } else { LOWEST_NULL };
    out.push(if matches!(value, ValueRef::Null) { null } else { PRESENT });
    match value {
        ValueRef::Null => {}
        ValueRef::Integer(_, number) => write_integer(number, out),
        ValueRef::Double(number) if collation == Collation::Postgresql => {
            write_double(canonical_double(number), out);
        }
        ValueRef::Double(number) => write_double(number, out),
        ValueRef::Decimal(number) => {
            write_decimal(itoa::Buffer::new().format(number.unscaled), number.scale.into(), out);
        }
        ValueRef::String(text) => write_string(text, collation, out),
        ValueRef::Other(value) => write_other(value, has_highest_nulls, collation, out),
    }
    if is_descending {
        invert(&mut out[start..]);
    }
}

fn write_other(value: &Datum, has_highest_nulls: bool, collation: Collation, out: &mut Vec<u8>) {
    match value {
        Datum::Interval(length) if collation == Collation::Postgresql => {
            out.extend_from_slice(&(length.length_us() ^ i128::MIN).to_be_bytes());
        }
        Datum::Interval(length) => write_integer(length.length_ms(), out),
        Datum::Real(number) => write_double(canonical_double((*number).into()), out),
        Datum::Char(text) => write_string(unpadded(text), collation, out),
        Datum::Decimal(Decimal { unscaled, scale }) => {
            write_decimal(&unscaled.to_string(), *scale, out);
        }
        Datum::Json(text) => write_string(text, collation, out),
        Datum::Jsonb(document) => write_document(document, true, out),
        Datum::Bytes(bytes) => {
            for byte in bytes {
                out.push(*byte);
                if *byte == END {
                    out.push(u8::MAX);
                }
            }
            out.extend([END, END]);
        }
        Datum::Array(elements) => write_list(elements.iter(), has_highest_nulls, collation, out),
        Datum::Map(entries) => write_list(
            entries.iter().flat_map(|(key, value)| [key, value]),
            has_highest_nulls,
            collation,
            out,
        ),
        Datum::Struct(fields) => {
            write_list(fields.iter().map(|(_, value)| value), has_highest_nulls, collation, out)
        }
        _ => unreachable!("`ValueRef` has a variant for every other type"),
    }
}

fn write_document(document: &Jsonb, is_outermost: bool, out: &mut Vec<u8>) {
    out.push(document.rank(is_outermost));
    match document {
        Jsonb::Null => {}
        Jsonb::Boolean(value) => out.push((*value).into()),
        Jsonb::Number(number) => write_decimal(&number.unscaled.to_string(), number.scale, out),
        Jsonb::String(text) => write_string(text, Collation::CodePoint, out),
        Jsonb::Array(elements) => {
            write_integer(elements.len() as i64, out);
            elements.iter().for_each(|element| write_document(element, false, out));
        }
        Jsonb::Object(members) => {
            write_integer(members.len() as i64, out);
            for (key, value) in members.iter() {
                write_string(key, Collation::CodePoint, out);
                write_document(value, false, out);
            }
        }
    }
}

fn write_list<'a>(
    values: impl Iterator<Item = &'a Datum>,
    has_highest_nulls: bool,
    collation: Collation,
    out: &mut Vec<u8>,
) {
    let has_highest_nulls = has_highest_nulls || collation == Collation::Postgresql;
    for value in values {
        write(value.into(), false, has_highest_nulls, collation, out);
    }
    out.push(END);
}

fn write_double(number: f64, out: &mut Vec<u8>) {
    let bits = number.to_bits().cast_signed();
    write_integer(if bits < 0 { bits ^ i64::MAX } else { bits }, out);
}

fn write_integer(number: i64, out: &mut Vec<u8>) {
    out.extend_from_slice(&(number ^ i64::MIN).to_be_bytes());
}

fn write_string(text: &str, collation: Collation, out: &mut Vec<u8>) {
    // In UTF-16 order, U+E000 to U+FFFF follow the characters above U+FFFF.
    let shift = if collation == Collation::Utf16 { 8 } else { 1 };
    out.extend(text.bytes().map(|byte| byte + if matches!(byte, 0xee | 0xef) { shift } else { 1 }));
    out.push(END);
}

fn write_decimal(unscaled: &str, scale: i32, out: &mut Vec<u8>) {
    if unscaled == "0" {
        return out.push(1);
    }
    let is_negative = unscaled.starts_with('-');
    out.push(if is_negative { 0 } else { 2 });
    let start = out.len();
    let digits = unscaled.trim_start_matches('-');
    write_integer(digits.len() as i64 - i64::from(scale), out);
    write_string(digits.trim_end_matches('0'), Collation::CodePoint, out);
    if is_negative {
        invert(&mut out[start..]);
    }
}

fn invert(bytes: &mut [u8]) {
    for byte in bytes {
        *byte = !*byte;
    }
}
