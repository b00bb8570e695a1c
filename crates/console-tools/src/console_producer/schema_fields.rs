//! Serializes keys and values with a schema, configured like Confluent's message readers.

use std::sync::Arc;

use bytes::Bytes;
use ottla_client::producer::ProducerRecord;
use ottla_serializers::{
    Error, Field, RecordHeader, Reference, RegistryClient, Schema, SchemaType, Serializer,
    WriterSettings,
};
use ottla_tool_options::connect::Properties;
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::files;

use crate::schema_formats;

const SERIALIZERS: &str = "org.apache.kafka.common.serialization.";

/// Serializers for a record's fields.
#[derive(Debug)]
pub(super) struct SchemaFields {
    key: KeyField,
    value: Serializer,
}

#[derive(Debug)]
enum KeyField {
    Schema(Box<Serializer>),
    /// Selected by `key.serializer`: a string, or a number with the given size in bytes.
    Text,
    Number(usize),
}

impl SchemaFields {
    /// Loads the key and value schemas.
    pub(super) async fn new(
        format: SchemaType,
        properties: &Properties,
    ) -> Result<Self, ToolError> {
        let invalid = |error: &dyn std::fmt::Display| {
            ToolError::new("org.apache.kafka.common.config.ConfigException", error.to_string())
        };
        let registry =
            Arc::new(schema_formats::registry(properties).map_err(|error| invalid(&error))?);
        let parses_key = properties.get("parse.key").is_some_and(|text| is_true(text));
        let key = match properties.get("key.serializer").map(String::as_str) {
            Some(class) => match class.strip_prefix(SERIALIZERS) {
                Some("StringSerializer") => KeyField::Text,
                Some("ShortSerializer") => KeyField::Number(2),
                Some("IntegerSerializer") => KeyField::Number(4),
                Some("LongSerializer") => KeyField::Number(8),
                _ => return Err(invalid(&format!("Error initializing Key serializer: {class}"))),
            },
            None if parses_key => {
                let serializer = serializer(&registry, Field::Key, format, properties).await?;
                KeyField::Schema(Box::new(serializer))
            }
            None => KeyField::Text,
        };
        Ok(Self { key, value: serializer(&registry, Field::Value, format, properties).await? })
    }

    /// Serializes the record's key and value. Nulls remain null.
    pub(super) async fn serialize(
        &self,
        record: ProducerRecord,
    ) -> Result<ProducerRecord, ToolError> {
        let topic = &record.topic;
        let mut headers = record.headers;
        let key = match record.key {
            Some(key) => Some(self.key.serialize(topic, &mut headers, &key).await?),
            None => None,
        };
        let value = match record.value {
            Some(value) => Some(json(&self.value, topic, &mut headers, &value).await?),
            None => None,
        };
        Ok(ProducerRecord { key, value, headers, ..record })
    }
}

impl KeyField {
    async fn serialize(
        &self,
        topic: &str,
        headers: &mut Vec<RecordHeader>,
        text: &Bytes,
    ) -> Result<Bytes, ToolError> {
        match self {
            Self::Schema(serializer) => json(serializer, topic, headers, text).await,
            Self::Text => Ok(text.clone()),
            Self::Number(size) => {
                let text = String::from_utf8_lossy(text).into_owned();
                let bits = 8 * *size - 1;
                let fits = |number: &i64| *size == 8 || matches!(number >> bits, 0 | -1);
                let number = text.parse::<i64>().ok().filter(fits);
                let bytes =
                    number.map(|number| Bytes::copy_from_slice(&number.to_be_bytes()[8 - size..]));
                bytes.ok_or_else(|| {
                    let message = format!("For input string: \"{text}\"");
                    ToolError::new("java.lang.NumberFormatException", message)
                })
            }
        }
    }
}

async fn json(
    serializer: &Serializer,
    topic: &str,
    headers: &mut Vec<RecordHeader>,
    text: &[u8],
) -> Result<Bytes, ToolError> {
    let text = String::from_utf8_lossy(text);
    let serialized = serializer.serialize_json_with_headers(topic, headers, &text).await;
    serialized.map_err(|error| match json_syntax_error(&text) {
        Some(problem) => serialization_failure(problem),
        None => unserializable(&error),
    })
}

/// The maximum number of input characters quoted in an error message.
const SHOWN_MAX: usize = 100;

/// Explains why a line is not valid JSON. Returns `None` if the JSON is valid and merely does not
/// match the schema.
fn json_syntax_error(text: &str) -> Option<String> {
    let error = serde_json::from_str::<serde_json::Value>(text).err()?;
    let formatted: String = text.chars().take(SHOWN_MAX).collect();
    let dots = if formatted.len() < text.len() { "…" } else { "" };
    let is_bare = !text.trim_start().starts_with(['{', '[', '"']);
    let advice = if is_bare { "a JSON string needs quotes".to_owned() } else { error.to_string() };
    Some(format!("not JSON: {formatted}{dots}; {advice}"))
}

async fn serializer(
    registry: &Arc<RegistryClient>,
    field: Field,
    format: SchemaType,
    properties: &Properties,
) -> Result<Serializer, ToolError> {
    let settings = WriterSettings::from_properties(field, properties)
        .map_err(|error| unserializable(&Error::from(error)))?;
    let schema = schema(registry, field, format, properties).await?;
    Ok(Serializer::with_settings(Arc::clone(registry), schema, settings))
}

/// Loads the schema that the properties specify by ID, inline or as a file.
async fn schema(
    registry: &RegistryClient,
    field: Field,
    format: SchemaType,
    properties: &Properties,
) -> Result<Schema, ToolError> {
    let invalid =
        |message: String| ToolError::new("org.apache.kafka.common.config.ConfigException", message);
    let name = match field {
        Field::Key => "key",
        Field::Value => "value",
    };
    let property = |suffix: &str| properties.get(&format!("{name}.{suffix}"));
    if let Some(id) = property("schema.id") {
        let id = id.trim().parse().map_err(|_| {
            let message = format!("Error parsing {name}.schema.id as int");
            ToolError::new("org.apache.kafka.common.errors.SerializationException", message)
        })?;
        let schema = registry.schema(id, "").await;
        return schema
            .map(|schema| Schema::clone(&schema))
            .map_err(|error| unserializable(&Error::from(error)));
    }
    let text = match (property("schema"), property("schema.file")) {
        (Some(text), _) => text.clone(),
        (None, Some(path)) => {
            files::text(path).map_err(|_| invalid(format!("Error reading schema from {path}")))?
        }
        (None, None) => {
            return Err(invalid(format!(
                "Must provide the {name} schema in either {name}.schema, {name}.schema.id, or {name}.schema.file"
            )));
        }
    };
    let references = property("refs")
        .map(|text| serde_json::from_str::<Vec<Reference>>(text))
        .transpose()
        .map_err(|error| invalid(format!("{name}.refs: {error}")))?;
    Ok(Schema { references: references.unwrap_or_default(), ..Schema::new(format, text) })
}

fn unserializable(error: &Error) -> ToolError {
    serialization_failure(error.to_string())
}

fn serialization_failure(message: String) -> ToolError {
    ToolError::new("org.apache.kafka.common.errors.SerializationException", message)
}

fn is_true(text: &str) -> bool {
    text.trim().eq_ignore_ascii_case("true")
}

#[cfg(test)]
mod tests {
    use super::json_syntax_error;

    #[test]
    fn invalid_json_lines_are_reported_with_a_hint() {
        let message = |text: &str| json_syntax_error(text).unwrap_or_default();
        assert_eq!(message("red"), "not JSON: red; a JSON string needs quotes");
        assert!(message("{\"a\": ").starts_with("not JSON: {\"a\": ; EOF while parsing"));
        assert_eq!(message("\"red\""), "");
        assert!(message(&"x".repeat(200)).len() < 150);
    }
}
