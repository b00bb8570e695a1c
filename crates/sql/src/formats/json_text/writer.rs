//! Writes values as JSON text without building a [`Json`] tree.

use std::borrow::Cow;
use std::fmt::{self, Write as _};

use bytes::{BufMut as _, BytesMut};

use super::documents;
use super::scanner::needs_escapes;
use crate::batch::{IntegerKind, SmallDecimal, ValueRef};
use crate::datetime::record_text;
use crate::datum::{Datum, widened};
use crate::json::Json;

/// Returns the text that precedes each member's value, such as `,"NAME":`.
pub(super) fn member_prefixes<'a>(names: impl Iterator<Item = &'a str>) -> Vec<String> {
    let prefix = |(index, name): (usize, &str)| {
        let separator = if index > 0 { "," } else { "" };
        format!("{separator}{:#}:", Json::from(name))
    };
    names.enumerate().map(prefix).collect()
}

/// Appends an object whose members have these [`member_prefixes`].
pub(super) fn write_members<'a>(
    prefixes: &[String],
    values: impl Iterator<Item = ValueRef<'a>>,
    out: &mut BytesMut,
) {
    write_text("{", out);
    for (prefix, value) in prefixes.iter().zip(values) {
        write_text(prefix, out);
        write_value(value, out);
    }
    write_text("}", out);
}

/// Appends a value.
#[inline]
pub(super) fn write_value(value: ValueRef<'_>, out: &mut BytesMut) {
    match value {
        ValueRef::Null => write_text("null", out),
        ValueRef::Integer(IntegerKind::Boolean, 0) => write_text("false", out),
        ValueRef::Integer(IntegerKind::Boolean, _) => write_text("true", out),
        ValueRef::Integer(kind, _) if kind.has_microseconds() => {
            write_string(&record_text(&value.to_datum()).expect("the value is a time"), out);
        }
        ValueRef::Integer(_, number) => write_text(itoa::Buffer::new().format(number), out),
        ValueRef::Double(number) => write_formatted(format_args!("{}", Json::Double(number)), out),
        ValueRef::Decimal(number) => write_decimal(number, out),
        ValueRef::String(text) => write_string(text, out),
        ValueRef::Other(value) => write_other(value, out),
    }
}

fn write_other(value: &Datum, out: &mut BytesMut) {
    match value {
        Datum::Json(_) | Datum::Jsonb(_) => {
            write_formatted(format_args!("{:#}", documents::embedded(value)), out);
        }
        Datum::Real(number) => write_value(ValueRef::Double(widened(*number)), out),
        Datum::Char(text) => write_string(text, out),
        // Neither text needs escaping.
        Datum::Bytes(_) | Datum::Interval(_) => write_formatted(format_args!("\"{value}\""), out),
        Datum::Array(elements) => write_array(elements, out),
        Datum::Map(entries) => {
            write_object(entries.iter().map(|(key, value)| (key_text(key), value)), out);
        }
        Datum::Struct(fields) => {
            write_object(fields.iter().map(|(name, value)| (&**name, value)), out);
        }
        large_decimal => write_formatted(format_args!("{large_decimal}"), out),
    }
}

fn write_object<'a>(
    members: impl Iterator<Item = (impl AsRef<str>, &'a Datum)>,
    out: &mut BytesMut,
) {
    write_text("{", out);
    for (index, (name, value)) in members.enumerate() {
        if index > 0 {
            write_text(",", out);
        }
        write_string(name.as_ref(), out);
        write_text(":", out);
        write_value(value.into(), out);
    }
    write_text("}", out);
}

fn write_array(elements: &[Datum], out: &mut BytesMut) {
    write_text("[", out);
    for (index, element) in elements.iter().enumerate() {
        if index > 0 {
            write_text(",", out);
        }
        write_value(element.into(), out);
    }
    write_text("]", out);
}

fn write_decimal(number: SmallDecimal, out: &mut BytesMut) {
    let mut buffer = itoa::Buffer::new();
    let digits = buffer.format(number.unscaled.unsigned_abs());
    let scale = usize::from(number.scale);
    let (integer, fraction) = digits.split_at(digits.len().saturating_sub(scale));
    if number.unscaled < 0 {
        write_text("-", out);
    }
    write_text(if integer.is_empty() { "0" } else { integer }, out);
    if scale > 0 {
        write_text(".", out);
        out.put_bytes(b'0', scale - fraction.len());
        write_text(fraction, out);
    }
}

fn write_string(text: &str, out: &mut BytesMut) {
    if needs_escapes(text) {
        return write_formatted(format_args!("{:#}", Json::from(text)), out);
    }
    write_text("\"", out);
    write_text(text, out);
    write_text("\"", out);
}

#[inline]
fn write_text(text: &str, out: &mut BytesMut) {
    out.extend_from_slice(text.as_bytes());
}

fn write_formatted(text: fmt::Arguments<'_>, out: &mut BytesMut) {
    out.write_fmt(text).expect("the buffer grows as needed");
}

fn key_text(key: &Datum) -> Cow<'_, str> {
    key.as_str().map_or_else(|| Cow::Owned(key.to_string()), Cow::Borrowed)
}

#[cfg(test)]
mod tests {
    use ottla_java::decimal::Decimal;

    use super::super::value_to_json;
    use super::*;

    #[test]
    fn output_matches_the_formatted_tree() {
        let value = Datum::array([
            Datum::array([Datum::Null, Datum::Boolean(true), Datum::array([]), Datum::map([])]),
            Datum::array([Datum::Integer(-1), Datum::Bigint(i64::MIN)]),
            Datum::array([Datum::Date(1), Datum::Time(2), Datum::Timestamp(3)]),
            Datum::array([-0.0, 1e21, f64::NAN].map(Datum::Double)),
            Datum::array(["", "é😀\u{7f}", "\"😀", "\\", "\u{1f}"].map(Datum::string)),
            Datum::array(
                [(0, 0), (0, 2), (-5, 1), (-120, 2), (7, -2), (i128::MAX, 3)]
                    .map(|(unscaled, scale)| Datum::Decimal(Decimal::new(unscaled, scale))),
            ),
            Datum::map([(Datum::Date(1), Datum::Decimal(Decimal::new(150, 12)))]),
            Datum::Struct([("a\n".into(), Datum::Bytes(vec![0xff; 2].into()))].into()),
        ]);
        let mut out = BytesMut::new();
        write_value((&value).into(), &mut out);
        assert_eq!(out, format!("{:#}", value_to_json(&value)));
    }
}
