//! A record in display form. Performs no I/O.

use std::borrow::Cow;
use std::fmt::Write as _;

use bytes::Bytes;
use ottla_java::json::Json;
use ottla_serializers::SchemaType;

/// Placeholder for masked content.
pub(super) const HIDDEN: &str = "•••";
/// Maximum JSON indentation depth. Deeper values are printed on one line.
const INDENTS_MAX: usize = 16;

/// A record, decoded and masked.
#[derive(Clone, Debug)]
pub struct Record {
    pub partition: i32,
    pub offset: i64,
    pub timestamp_ms: i64,
    pub key: Payload,
    pub value: Payload,
    pub headers: Vec<Header>,
}

/// A record header.
#[derive(Clone, Debug)]
pub struct Header {
    pub name: String,
    pub value: Content,
    /// Serialized size of the name and value in bytes.
    pub size: usize,
}

/// A key or a value.
#[derive(Clone, Debug)]
pub struct Payload {
    pub content: Content,
    /// Serialized size in bytes.
    pub size: usize,
    /// Type and ID of the schema used to decode it.
    pub schema: Option<(SchemaType, i32)>,
    /// Reason why it could not be decoded.
    pub error: Option<String>,
}

/// Data in display form.
#[derive(Clone, Debug, PartialEq)]
pub enum Content {
    Null,
    Text(String),
    /// JSON in which numbers keep their exact digits.
    Json(Json),
    Bytes(Bytes),
    /// Data that is hidden entirely, because the topic's masks cannot be applied to it field by
    /// field.
    Hidden,
}

impl Record {
    /// Returns the total size in bytes of the key, value and headers.
    #[must_use]
    pub fn size(&self) -> usize {
        let headers = self.headers.iter().map(|header| header.size);
        self.key.size + self.value.size + headers.sum::<usize>()
    }

    /// Returns the decoding error for the value or key, if any.
    #[must_use]
    pub fn error(&self) -> Option<&str> {
        self.value.error.as_deref().or(self.key.error.as_deref())
    }
}

impl Payload {
    /// Returns the name of the display format.
    #[must_use]
    pub fn format(&self) -> &'static str {
        match (self.schema, &self.content) {
            (Some((SchemaType::Avro, _)), _) => "Avro",
            (Some((SchemaType::Json, _)), _) => "JSON Schema",
            (Some((SchemaType::Protobuf, _)), _) => "Protobuf",
            (None, Content::Null) => "null",
            (None, Content::Text(_)) => "text",
            (None, Content::Json(_)) => "JSON",
            (None, Content::Bytes(_)) => "hex",
            (None, Content::Hidden) => "hidden",
        }
    }
}

impl Content {
    /// Returns text if the bytes look like text, and raw bytes otherwise.
    pub(super) fn text_or_bytes(bytes: &Bytes) -> Self {
        // Small binary integers are valid UTF-8, but they contain the lowest control characters.
        match std::str::from_utf8(bytes) {
            Ok(text) if !text.contains(|character: char| character < '\u{7}') => {
                Self::Text(text.to_owned())
            }
            _ => Self::Bytes(bytes.clone()),
        }
    }

    /// Returns the content as text: compact JSON, hex for bytes, and an empty string for null. The
    /// result may contain control characters.
    #[must_use]
    pub fn text(&self) -> Cow<'_, str> {
        match self {
            Self::Null => "".into(),
            Self::Text(text) | Self::Json(Json::String(text)) => text.as_str().into(),
            Self::Json(json) => format!("{json:#}").into(),
            Self::Bytes(bytes) => hex(bytes).into(),
            Self::Hidden => HIDDEN.into(),
        }
    }

    /// Returns the name of the language of [`Content::text`], or `None` for plain text.
    #[must_use]
    pub fn syntax(&self) -> Option<&'static str> {
        matches!(self, Self::Json(json) if !matches!(json, Json::String(_))).then_some("json")
    }

    /// Like [`Content::text`], but pretty-prints JSON and wraps hex after every 16 bytes.
    #[must_use]
    pub fn lines(&self) -> Cow<'_, str> {
        match self {
            Self::Json(json @ (Json::Object(_) | Json::Array(_))) => {
                let mut text = String::new();
                indent(json, 0, &mut text);
                text.into()
            }
            Self::Bytes(bytes) => bytes.chunks(16).map(hex).collect::<Vec<_>>().join("\n").into(),
            other => other.text(),
        }
    }
}

fn hex(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len() * 3);
    for byte in bytes {
        // Writing to memory does not fail.
        let _ = write!(text, "{byte:02x} ");
    }
    text.pop();
    text
}

fn indent(json: &Json, depth: usize, text: &mut String) {
    let members = json.members().iter().map(|(name, value)| (Some(name), value));
    let items: Vec<_> = members.chain(json.elements().iter().map(|value| (None, value))).collect();
    if items.is_empty() || depth == INDENTS_MAX {
        text.push_str(&format!("{json:#}"));
        return;
    }
    let (open, close) = if json.members().is_empty() { ('[', ']') } else { ('{', '}') };
    text.push(open);
    for (index, (name, value)) in items.into_iter().enumerate() {
        text.push_str(if index == 0 { "\n" } else { ",\n" });
        text.push_str(&"  ".repeat(depth + 1));
        if let Some(name) = name {
            text.push_str(&format!("{:#}: ", Json::from(name.as_str())));
        }
        indent(value, depth + 1, text);
    }
    text.push_str(&format!("\n{}{close}", "  ".repeat(depth)));
}

#[cfg(test)]
impl Record {
    /// Returns a record at offset 7 of partition 2, with the header `source: web`.
    pub(super) fn sample(key: &str, value: &[u8]) -> Self {
        let part = |bytes: &[u8]| super::decode::detect(&Bytes::copy_from_slice(bytes));
        let header =
            Header { name: "source".to_owned(), value: Content::Text("web".to_owned()), size: 9 };
        let key = part(key.as_bytes());
        let value = part(value);
        Self { partition: 2, offset: 7, timestamp_ms: 1500, key, value, headers: vec![header] }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_keep_their_digits_and_bytes_become_hex() {
        let json = br#"{"order": 88213441870912315, "total": 230.10, "tags": ["a"], "none": {}}"#;
        let value = Record::sample("", json).value.content;
        assert_eq!(
            value.text(),
            r#"{"order":88213441870912315,"total":230.10,"tags":["a"],"none":{}}"#
        );
        assert!(
            value.lines().ends_with("230.10,\n  \"tags\": [\n    \"a\"\n  ],\n  \"none\": {}\n}")
        );
        assert_eq!(Record::sample("", &[0, 0, 0, 65]).value.content.text(), "00 00 00 41");
    }
}
