//! Moves values between vectors and the [`stored`] encoding.
//!
//! Keys are stored, so their canonical form must never change. At any depth, `-0.0` becomes `0.0`,
//! every NaN becomes the same NaN, and a decimal gets the lowest scale that holds it exactly
//! and is at least the scale of its type, or 0 in a `NUMERIC` or a `JSONB`. An interval becomes its
//! length, and a `CHAR` of any length loses its padding.

use super::{IntegerKind, ValueRef, Vector};
use crate::datum::{Datum, unpadded};
use crate::interval::Interval;
use crate::numeric;
use crate::rules::canonical_double;
use crate::stored::{self, tag};
use crate::types::SqlType;

/// Appends the same bytes as [`stored::write`].
#[inline]
pub(super) fn write_value(value: ValueRef<'_>, out: &mut Vec<u8>) {
    match value {
        ValueRef::Integer(IntegerKind::Bigint, number) => {
            out.push(tag::BIGINT);
            out.extend_from_slice(&number.to_be_bytes());
        }
        ValueRef::String(text) => {
            out.push(tag::STRING);
            stored::write_bytes(text.as_bytes(), out);
        }
        ValueRef::Decimal(number) => {
            out.push(tag::DECIMAL);
            out.extend_from_slice(&i32::from(number.scale).to_be_bytes());
            let sign_bits = number.unscaled.leading_zeros().max(number.unscaled.leading_ones());
            let redundant_bytes = (sign_bits as usize - 1) / 8;
            stored::write_bytes(&number.unscaled.to_be_bytes()[redundant_bytes..], out);
        }
        ValueRef::Other(value) => stored::write(value, out),
        fixed_size => stored::write(&fixed_size.to_datum(), out),
    }
}

/// Appends the canonical form of a value of type `kind`.
#[inline]
pub(crate) fn write_key_value(value: ValueRef<'_>, kind: &SqlType, out: &mut Vec<u8>) {
    let is_canonical = match (value, kind) {
        (ValueRef::Decimal(number), SqlType::Numeric) => {
            return write_value(ValueRef::Decimal(number.trimmed()), out);
        }
        (ValueRef::Null | ValueRef::Integer(..) | ValueRef::String(_), _) => true,
        (ValueRef::Decimal(number), SqlType::Decimal(_, scale)) => {
            *scale == u32::from(number.scale)
        }
        _ => false,
    };
    if is_canonical {
        write_value(value, out);
    } else {
        stored::write(&canonical(&value.to_datum(), kind), out);
    }
}

/// Returns the one form that all values equal to this one have in a key.
pub(crate) fn canonical(value: &Datum, kind: &SqlType) -> Datum {
    match (value, kind) {
        (Datum::Double(number), _) => Datum::Double(canonical_double(*number)),
        (Datum::Decimal(number), SqlType::Decimal(_, scale)) => {
            let lowest = i32::try_from(*scale).unwrap_or(number.scale);
            let exact = (lowest..).find_map(|scale| number.with_exact_scale(scale));
            Datum::Decimal(exact.expect("a number is exact at its own scale and above"))
        }
        (Datum::Decimal(number), SqlType::Numeric) => Datum::Decimal(numeric::trimmed(number)),
        (Datum::Jsonb(document), _) => Datum::jsonb(document.canonical()),
        (Datum::Interval(length), _) => {
            Datum::Interval(Interval::from_length_us(length.length_us()))
        }
        (Datum::Real(number), _) => Datum::Real(canonical_double((*number).into()) as f32),
        (Datum::Char(text), SqlType::Char(0)) => Datum::Char(unpadded(text).into()),
        (Datum::Array(elements), SqlType::Array(kind)) => {
            Datum::array(elements.iter().map(|element| canonical(element, kind)))
        }
        (Datum::Map(entries), SqlType::Map(keys, values)) => Datum::map(
            entries.iter().map(|(key, value)| (canonical(key, keys), canonical(value, values))),
        ),
        (Datum::Struct(fields), SqlType::Struct(kinds)) => {
            let fields = fields.iter().zip(kinds);
            let fields =
                fields.map(|((name, value), (_, kind))| (name.clone(), canonical(value, kind)));
            Datum::Struct(fields.collect())
        }
        _ => value.clone(),
    }
}

/// Decodes one value into a vector and advances `bytes`. Returns `None` if the data is malformed.
#[inline]
pub(super) fn read_into(bytes: &mut &[u8], vector: &mut Vector) -> Option<()> {
    match *bytes {
        [tag::BIGINT, rest @ ..] => {
            let (number, rest) = rest.split_first_chunk()?;
            *bytes = rest;
            vector.push_value(ValueRef::Integer(IntegerKind::Bigint, i64::from_be_bytes(*number)));
        }
        [tag::STRING, rest @ ..] => {
            *bytes = rest;
            vector.push_value(ValueRef::String(str::from_utf8(stored::read_bytes(bytes)?).ok()?));
        }
        _ => vector.push(stored::read_value(bytes)?),
    }
    Some(())
}
