//! Builds request URLs and bodies from records. Performs no I/O.

use bytes::Bytes;
use ottla_connect_api::ConnectError;
use ottla_connect_api::convert::JsonConverter;
use ottla_connect_api::data::Value;
use ottla_connect_api::record::ConnectRecord;
use ottla_http_client::Method;

use crate::http::text::percent_encode;

/// How a value is serialized in a body. Bytes are sent unchanged, except with `Json`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyFormat {
    /// Java's `toString()`.
    Text,
    Json,
    /// Strings are sent unchanged, and everything else as JSON.
    TextOrJson,
}

/// How to handle a record with a null value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnNull {
    Fail,
    Ignore,
    Log,
    Delete,
}

/// The strings around and between the values in a batch.
#[derive(Clone, Debug, Default)]
pub struct Frame {
    pub prefix: String,
    pub separator: String,
    pub suffix: String,
}

/// Rules for converting records to requests.
pub struct Format {
    pub method: Method,
    pub url: String,
    /// Whether to substitute `${topic}`, `${key}` and `${FIELD}` in the URL.
    pub has_variables: bool,
    /// A template with the same variables. Records share a batch only if it expands to the same
    /// key.
    pub batch_key: String,
    pub batch_max: usize,
    pub frame: Frame,
    pub body: BodyFormat,
    pub json: JsonConverter,
    pub on_null: OnNull,
}

/// One record's contribution to a request.
#[derive(Debug)]
pub struct Part {
    pub url: String,
    batch_key: String,
    /// `None` for a deletion.
    pub value: Option<Bytes>,
}

impl Part {
    /// True if both parts can be sent in the same request.
    pub fn can_batch_with(&self, other: &Part) -> bool {
        let have_values = self.value.is_some() && other.value.is_some();
        have_values && self.url == other.url && self.batch_key == other.batch_key
    }
}

impl Format {
    /// Converts a record to a request part. Returns `None` if the record is skipped.
    ///
    /// # Errors
    /// Fails if the value is null and nulls are not allowed, a URL variable is missing, or the
    /// value cannot be serialized.
    pub fn part(&self, record: &ConnectRecord) -> Result<Option<Part>, ConnectError> {
        let value = match (&record.value.value, self.on_null) {
            (Value::Null, OnNull::Fail) => {
                return Err(ConnectError::data("Record value must not be null"));
            }
            (Value::Null, OnNull::Ignore | OnNull::Log) => return Ok(None),
            (Value::Null, OnNull::Delete) => None,
            _ => Some(self.value(record)?),
        };
        let in_url = |name: &str| match variable(record, name) {
            // These segments would address a different resource, even if percent-encoded.
            Some(text) if ["", ".", ".."].contains(&text.as_str()) => Err(ConnectError::data(
                format!("${{{name}}} is \"{text}\", which is not a valid path segment"),
            )),
            Some(text) => Ok(percent_encode(&text)),
            None => Err(ConnectError::data(format!("the record has no ${{{name}}} for the URL"))),
        };
        let url = if self.has_variables { render(&self.url, in_url)? } else { self.url.clone() };
        let batch_key =
            render(&self.batch_key, |name| Ok(variable(record, name).unwrap_or_default()))?;
        Ok(Some(Part { url, batch_key, value }))
    }

    fn value(&self, record: &ConnectRecord) -> Result<Bytes, ConnectError> {
        Ok(match (&record.value.value, self.body) {
            (Value::Bytes(bytes), BodyFormat::Text | BodyFormat::TextOrJson) => bytes.clone(),
            (Value::String(text), BodyFormat::TextOrJson) => text.clone().into(),
            (value, BodyFormat::Text) => value.to_string().into(),
            (value, _) => {
                self.json.to_json(record.value.schema.as_deref(), value)?.to_string().into()
            }
        })
    }

    /// Builds the method and body for a batch of compatible parts.
    pub fn method_and_body(&self, parts: &[Part]) -> (Method, Bytes) {
        let values: Vec<&[u8]> = parts.iter().filter_map(|part| part.value.as_deref()).collect();
        if values.is_empty() {
            return (Method::DELETE, Bytes::new());
        }
        let Frame { prefix, separator, suffix } = &self.frame;
        let joined: Vec<u8> = values.join(separator.as_bytes());
        let body = [prefix.as_bytes(), joined.as_slice(), suffix.as_bytes()].concat();
        (self.method.clone(), body.into())
    }
}

/// Returns the topic, the key or a field of the value as a string.
fn variable(record: &ConnectRecord, name: &str) -> Option<String> {
    let value = match (name, &record.value.value) {
        ("topic", _) => return Some(record.topic.clone()),
        ("key", _) => &record.key.value,
        (_, Value::Struct(fields)) => fields.get(name)?,
        (_, value) => value.entry(name)?,
    };
    match value {
        Value::Null => None,
        Value::Bytes(bytes) => String::from_utf8(bytes.to_vec()).ok(),
        other => Some(other.to_string()),
    }
}

/// Replaces each `${NAME}` in a template with its value.
fn render(
    mut rest: &str,
    lookup: impl Fn(&str) -> Result<String, ConnectError>,
) -> Result<String, ConnectError> {
    let mut text = String::new();
    while let Some((before, remainder)) = rest.split_once("${")
        && let Some((name, remainder)) = remainder.split_once('}')
    {
        text.push_str(before);
        text.push_str(&lookup(name)?);
        rest = remainder;
    }
    text.push_str(rest);
    Ok(text)
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::data::SchemaAndValue;

    use super::*;

    #[test]
    fn keys_are_escaped_in_urls() {
        let format = Format {
            method: Method::PUT,
            url: "http://h.invalid/${topic}/${key}".to_owned(),
            has_variables: true,
            batch_key: String::new(),
            batch_max: 1,
            frame: Frame::default(),
            body: BodyFormat::Json,
            json: JsonConverter::without_schemas(false),
            on_null: OnNull::Delete,
        };
        let part = |key: SchemaAndValue| {
            let record = ConnectRecord::new("a-b.c", SchemaAndValue::string("x"));
            format.part(&ConnectRecord { key, ..record })
        };
        let escaped = part(SchemaAndValue::string("../ä?${topic}")).expect("valid").expect("sent");
        assert_eq!(escaped.url, "http://h.invalid/a-b.c/..%2F%C3%A4%3F%24%7Btopic%7D");
        assert_eq!(format.method_and_body(&[escaped]), (Method::PUT, Bytes::from("\"x\"")));
        for key in [SchemaAndValue::NULL, SchemaAndValue::string(""), SchemaAndValue::string("..")]
        {
            assert!(part(key.clone()).is_err(), "{key:?}");
        }
    }
}
