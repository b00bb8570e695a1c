//! Jackson-compatible JSON: object members keep their order, and numbers are formatted as in Java.

mod count;
mod read;

use std::fmt;

pub use self::count::count_values;
use self::read::Reader;
use crate::number::double_text;

/// A JSON value.
///
/// `Display` writes compact JSON. Characters above U+FFFF are escaped as surrogate pairs, as when
/// Jackson writes bytes. `{:#}` leaves them unescaped, as when Jackson writes a string.
#[derive(Clone, Debug, PartialEq)]
pub enum Json {
    /// `null`.
    Null,
    /// `true` or `false`.
    Boolean(bool),
    /// An integer that fits in 64 bits.
    Integer(i64),
    /// A floating-point number.
    Double(f64),
    /// A number kept exactly as written.
    Number(String),
    /// A string.
    String(String),
    /// An array.
    Array(Vec<Json>),
    /// The members of an object, in order.
    Object(Vec<(String, Json)>),
}

impl Json {
    /// Parses a single value.
    ///
    /// # Errors
    /// Describes the syntax error and its position. Trailing text is an error.
    pub fn parse(text: &[u8]) -> Result<Json, String> {
        Reader::new(text, number).parse_document()
    }

    /// Parses the first value and ignores any trailing text.
    ///
    /// # Errors
    /// Describes the syntax error and its position.
    pub fn parse_first(text: &[u8]) -> Result<Json, String> {
        Reader::new(text, number).value()
    }

    /// Parses a single value, keeping numbers verbatim as [`Json::Number`], so that `1.50` stays
    /// distinct from `1.5`.
    ///
    /// # Errors
    /// See [`parse`](Self::parse).
    pub fn parse_exact(text: impl AsRef<[u8]>) -> Result<Json, String> {
        Reader::new(text.as_ref(), |digits| Json::Number(digits.to_owned())).parse_document()
    }

    /// Parses a single value, converting numbers verbatim to strings, as needed for configuration
    /// values.
    ///
    /// # Errors
    /// See [`parse`](Self::parse).
    pub fn parse_as_texts(text: &[u8]) -> Result<Json, String> {
        Reader::new(text, |digits| Json::String(digits.to_owned())).parse_document()
    }

    /// Creates an object from its members.
    pub fn object<K: Into<String>>(members: impl IntoIterator<Item = (K, Json)>) -> Json {
        Json::Object(members.into_iter().map(|(name, value)| (name.into(), value)).collect())
    }

    /// Creates a string, or null for `None`.
    pub fn text_or_null(text: Option<impl Into<String>>) -> Json {
        text.map_or(Json::Null, |text| Json::String(text.into()))
    }

    /// Returns an object's member, or `None` if it is missing or this is not an object.
    pub fn get(&self, name: &str) -> Option<&Json> {
        self.members().iter().find(|(known, _)| known == name).map(|(_, value)| value)
    }

    /// Returns an object's members, or an empty slice for any other value.
    pub fn members(&self) -> &[(String, Json)] {
        match self {
            Json::Object(members) => members,
            _ => &[],
        }
    }

    /// Returns an array's elements, or an empty slice for any other value.
    pub fn elements(&self) -> &[Json] {
        match self {
            Json::Array(elements) => elements,
            _ => &[],
        }
    }

    /// Returns the string, or `None` for any other value.
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Json::String(text) => Some(text),
            _ => None,
        }
    }

    /// Returns true if the value is null.
    pub fn is_null(&self) -> bool {
        matches!(self, Json::Null)
    }

    /// Returns the value if it is an integer that fits in 64 bits.
    pub fn as_i64(&self) -> Option<i64> {
        match self {
            Json::Integer(number) => Some(*number),
            Json::Number(digits) => digits.parse().ok(),
            _ => None,
        }
    }
}

impl From<&str> for Json {
    fn from(text: &str) -> Json {
        Json::String(text.to_owned())
    }
}

impl From<String> for Json {
    fn from(text: String) -> Json {
        Json::String(text)
    }
}

impl From<i64> for Json {
    fn from(number: i64) -> Json {
        Json::Integer(number)
    }
}

impl From<bool> for Json {
    fn from(flag: bool) -> Json {
        Json::Boolean(flag)
    }
}

impl fmt::Display for Json {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Json::Null => out.write_str("null"),
            Json::Boolean(flag) => write!(out, "{flag}"),
            Json::Integer(number) => write!(out, "{number}"),
            Json::Double(number) if number.is_finite() => out.write_str(&double_text(*number)),
            Json::Double(number) => write!(out, "\"{}\"", double_text(*number)),
            Json::Number(digits) => out.write_str(digits),
            Json::String(text) => write_string(out, text),
            Json::Array(items) => {
                out.write_str("[")?;
                for (index, item) in items.iter().enumerate() {
                    out.write_str(if index > 0 { "," } else { "" })?;
                    item.fmt(out)?;
                }
                out.write_str("]")
            }
            Json::Object(members) => {
                out.write_str("{")?;
                for (index, (name, value)) in members.iter().enumerate() {
                    out.write_str(if index > 0 { "," } else { "" })?;
                    write_string(out, name)?;
                    out.write_str(":")?;
                    value.fmt(out)?;
                }
                out.write_str("}")
            }
        }
    }
}

fn write_string(out: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    out.write_str("\"")?;
    let mut from = 0;
    for (index, character) in text.char_indices() {
        let escape = match character {
            '"' => "\\\"",
            '\\' => "\\\\",
            '\n' => "\\n",
            '\r' => "\\r",
            '\t' => "\\t",
            '\u{8}' => "\\b",
            '\u{c}' => "\\f",
            '\0'..'\u{20}' => "",
            '\u{10000}'.. if !out.alternate() => "",
            _ => continue,
        };
        out.write_str(&text[from..index])?;
        from = index + character.len_utf8();
        match escape {
            "" => {
                for unit in character.encode_utf16(&mut [0; 2]) {
                    write!(out, "\\u{unit:04X}")?;
                }
            }
            escape => out.write_str(escape)?,
        }
    }
    out.write_str(&text[from..])?;
    out.write_str("\"")
}

/// Converts a number literal to an integer of any size, or to a double.
fn number(digits: &str) -> Json {
    match digits.parse() {
        Ok(integer) => Json::Integer(integer),
        Err(_) if !digits.contains(['.', 'e', 'E']) => Json::Number(digits.to_owned()),
        Err(_) => Json::Double(digits.parse().unwrap_or(f64::NAN)),
    }
}
