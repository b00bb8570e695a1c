//! Writes JSON with exactly the whitespace and escapes of the Java driver, because record keys use
//! this text and determine partitioning.

use std::fmt::{self, Write as _};
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use fancy_regex::Regex;
use ottla_connect_api::data::calendar::DateTime;
use ottla_connect_api::data::java_text::double_text;
use ottla_connectors_common::hex::to_hex;

use super::{Bson, Document};

/// The last millisecond of the year 9999.
const DATE_MS_MAX: i64 = 253_402_300_799_999;

/// The non-ASCII characters that are escaped: marks, modifiers, invisible characters, and
/// characters that need a surrogate pair.
static ESCAPED: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"[\p{Lm}\p{M}\p{C}\p{Zl}\p{Zp}\x{10000}-\x{10FFFF}]").expect("a valid expression")
});

/// How to write the types that JSON lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// Extended JSON v1.
    Legacy,
    /// Preserves all type information.
    Canonical,
    /// Writes plain numbers and human-readable dates.
    Relaxed,
    /// Writes IDs, dates, decimals and bytes as plain strings.
    Simplified,
}

impl Bson {
    pub fn to_json(&self, style: Style) -> String {
        Styled(self, style).to_string()
    }
}

impl Document {
    pub fn to_json(&self, style: Style) -> String {
        Styled(self, style).to_string()
    }
}

struct Styled<'a, T>(&'a T, Style);

impl fmt::Display for Styled<'_, Document> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_char('{')?;
        for (index, (name, value)) in self.0.0.iter().enumerate() {
            let comma = if index > 0 { ", " } else { "" };
            write!(out, "{comma}{}: {}", Quoted(name), Styled(value, self.1))?;
        }
        out.write_char('}')
    }
}

impl fmt::Display for Styled<'_, Bson> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Bson::Document(document) => Styled(document, self.1).fmt(out),
            Bson::Array(items) => {
                out.write_char('[')?;
                for (index, item) in items.iter().enumerate() {
                    write!(out, "{}{}", if index > 0 { ", " } else { "" }, Styled(item, self.1))?;
                }
                out.write_char(']')
            }
            Bson::CodeWithScope(code, scope) => {
                write!(out, r#"{{"$code": {}, "$scope": {}}}"#, Quoted(code), Styled(scope, self.1))
            }
            scalar => write_scalar(out, scalar, self.1),
        }
    }
}

fn write_scalar(out: &mut fmt::Formatter<'_>, value: &Bson, style: Style) -> fmt::Result {
    use Style::{Canonical, Legacy, Relaxed, Simplified};
    let mut wrap = |name: &str, text: &str| write!(out, r#"{{"${name}": {}}}"#, Quoted(text));
    match (value, style) {
        (Bson::Int32(number), Canonical) => wrap("numberInt", &number.to_string()),
        (Bson::Int32(number), _) => write!(out, "{number}"),
        (Bson::Int64(number), Legacy | Canonical) => wrap("numberLong", &number.to_string()),
        (Bson::Int64(number), _) => write!(out, "{number}"),
        (Bson::Double(number), _)
            if style == Legacy || style != Canonical && number.is_finite() =>
        {
            out.write_str(&double_text(*number))
        }
        (Bson::Double(number), _) => wrap("numberDouble", &double_text(*number)),
        (Bson::Decimal(decimal), Simplified) => write!(out, "\"{decimal}\""),
        (Bson::Decimal(decimal), _) => wrap("numberDecimal", &decimal.to_string()),
        (Bson::String(text), _) | (Bson::Symbol(text), Simplified) => {
            write!(out, "{}", Quoted(text))
        }
        (Bson::Symbol(text), _) => wrap("symbol", text),
        (Bson::Code(text), _) => wrap("code", text),
        (Bson::ObjectId(id), Simplified) => write!(out, "\"{}\"", to_hex(id)),
        (Bson::ObjectId(id), _) => wrap("oid", &to_hex(id)),
        (Bson::Date(ms), Legacy) => write!(out, r#"{{"$date": {ms}}}"#),
        (Bson::Date(ms), Simplified) => write!(out, "\"{}\"", date_text(*ms)),
        (Bson::Date(ms @ 0..=DATE_MS_MAX), Relaxed) => wrap("date", &date_text(*ms)),
        (Bson::Date(ms), _) => write!(out, r#"{{"$date": {{"$numberLong": "{ms}"}}}}"#),
        (Bson::Binary(subtype, bytes), _) => match (STANDARD.encode(bytes), style) {
            (text, Simplified) => write!(out, "\"{text}\""),
            (text, Legacy) => write!(out, r#"{{"$binary": "{text}", "$type": "{subtype:02X}"}}"#),
            (text, _) => {
                write!(out, r#"{{"$binary": {{"base64": "{text}", "subType": "{subtype:02X}"}}}}"#)
            }
        },
        (Bson::Regex(pattern, options), Legacy) => {
            write!(out, r#"{{"$regex": {}, "$options": {}}}"#, Quoted(pattern), Quoted(options))
        }
        (Bson::Regex(pattern, options), _) => {
            let parts =
                format!(r#""pattern": {}, "options": {}"#, Quoted(pattern), Quoted(options));
            write!(out, r#"{{"$regularExpression": {{{parts}}}}}"#)
        }
        (Bson::Timestamp(seconds, increment), _) => {
            write!(out, r#"{{"$timestamp": {{"t": {seconds}, "i": {increment}}}}}"#)
        }
        (Bson::Pointer(namespace, id), _) => {
            let parts =
                Document::from_field("$ref", namespace.as_str()).with("$id", Bson::ObjectId(*id));
            let whole =
                if style == Canonical { Document::from_field("$dbPointer", parts) } else { parts };
            write!(out, "{}", Styled(&whole, style))
        }
        (Bson::Boolean(flag), _) => write!(out, "{flag}"),
        (Bson::Undefined, _) => out.write_str(r#"{"$undefined": true}"#),
        (Bson::MinKey, _) => out.write_str(r#"{"$minKey": 1}"#),
        (Bson::MaxKey, _) => out.write_str(r#"{"$maxKey": 1}"#),
        _ => out.write_str("null"),
    }
}

/// Formats a date as ISO 8601 in UTC, without trailing zeros in the fraction.
fn date_text(ms: i64) -> String {
    let date_time = DateTime::from_ms(ms);
    let seconds = date_time.ms_of_day / 1000;
    let fraction = format!(".{:03}", date_time.ms_of_day % 1000);
    let time = format!("{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60);
    format!("{}T{time}{}Z", date_time.local_date_text(), fraction.trim_end_matches(['0', '.']))
}

struct Quoted<'a>(&'a str);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let has_others = !self.0.is_ascii() && ESCAPED.is_match(self.0).unwrap_or(true);
        let is_escaped = |character: char| match character {
            '"' | '\\' | '\0'..' ' | '\u{7f}' => true,
            ' '..='~' => false,
            _ => has_others && ESCAPED.is_match(character.encode_utf8(&mut [0; 4])).unwrap_or(true),
        };
        out.write_char('"')?;
        let mut from = 0;
        for (at, character) in self.0.match_indices(is_escaped) {
            out.write_str(&self.0[from..at])?;
            from = at + character.len();
            match character {
                "\"" | "\\" => write!(out, "\\{character}"),
                "\u{8}" => out.write_str("\\b"),
                "\u{c}" => out.write_str("\\f"),
                "\n" => out.write_str("\\n"),
                "\r" => out.write_str("\\r"),
                "\t" => out.write_str("\\t"),
                _ => character.encode_utf16().try_for_each(|unit| write!(out, "\\u{unit:04x}")),
            }?;
        }
        write!(out, "{}\"", &self.0[from..])
    }
}
