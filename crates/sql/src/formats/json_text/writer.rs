//! Writes values as JSON text without building a [`Json`] tree.

use std::borrow::Cow;
use std::fmt::{self, Write as _};

use bytes::BytesMut;

use super::scanner::unescaped_len;
use crate::datum::Datum;
use crate::json::Json;

/// Appends a value.
pub(super) fn write_value(value: &Datum, out: &mut BytesMut) -> fmt::Result {
    match value {
        Datum::Null | Datum::Boolean(_) | Datum::Decimal(_) => write!(out, "{value}"),
        Datum::Integer(number) | Datum::Date(number) | Datum::Time(number) => {
            out.write_str(itoa::Buffer::new().format(*number))
        }
        Datum::Bigint(number) | Datum::Timestamp(number) => {
            out.write_str(itoa::Buffer::new().format(*number))
        }
        Datum::Double(number) => write!(out, "{}", Json::Double(*number)),
        Datum::String(text) => write_string(text, out),
        // Base64 needs no escaping.
        Datum::Bytes(_) => write!(out, "\"{value}\""),
        Datum::Array(elements) => write_array(elements, out),
        Datum::Map(entries) => {
            write_object(entries.iter().map(|(key, value)| (key_text(key), value)), out)
        }
        Datum::Struct(fields) => {
            write_object(fields.iter().map(|(name, value)| (&**name, value)), out)
        }
    }
}

/// Appends an object with the given members.
pub(super) fn write_object<'a>(
    members: impl Iterator<Item = (impl AsRef<str>, &'a Datum)>,
    out: &mut BytesMut,
) -> fmt::Result {
    out.write_str("{")?;
    for (index, (name, value)) in members.enumerate() {
        if index > 0 {
            out.write_str(",")?;
        }
        write_string(name.as_ref(), out)?;
        out.write_str(":")?;
        write_value(value, out)?;
    }
    out.write_str("}")
}

fn write_array(elements: &[Datum], out: &mut BytesMut) -> fmt::Result {
    out.write_str("[")?;
    for (index, element) in elements.iter().enumerate() {
        if index > 0 {
            out.write_str(",")?;
        }
        write_value(element, out)?;
    }
    out.write_str("]")
}

fn write_string(text: &str, out: &mut BytesMut) -> fmt::Result {
    if unescaped_len(text.as_bytes()) < text.len() {
        return write!(out, "{:#}", Json::from(text));
    }
    out.write_str("\"")?;
    out.write_str(text)?;
    out.write_str("\"")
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
            Datum::map([(Datum::Date(1), Datum::Decimal(Decimal::new(150, 12)))]),
            Datum::Struct([("a\n".into(), Datum::Bytes(vec![0xff; 2].into()))].into()),
        ]);
        let mut out = BytesMut::new();
        write_value(&value, &mut out).expect("written");
        assert_eq!(out, format!("{:#}", value_to_json(&value)));
    }
}
