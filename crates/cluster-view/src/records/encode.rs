//! Encodes text as record keys and values.

use std::sync::OnceLock;

use bytes::Bytes;
use ottla_client::ConsumerRecord;
use ottla_java::hex;
use ottla_java::json::Json;
use ottla_registry::model::Model;
use ottla_registry::schema::ParsedSchema;
use ottla_registry::validation::Steps;
use ottla_registry::validation::json::JsonValidator;
use ottla_serializers::avro::TopLevelBytes;
use ottla_serializers::{
    Error, Field, RegistryClientConfig, SerializerConfig, framing, protobuf, resolve,
};

use super::avro::{self, Origin};
use super::decode::{self, Format};
use super::fields::{FieldKind, FieldTypes, field_types};
use super::position::parse_time;
use super::schemas;

/// An error from looking up a topic's schema.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum EncodeError {
    /// The registry is unavailable, so it is unknown whether the topic has a schema.
    #[error("{0}")]
    RegistryUnavailable(String),
    #[error("{0}")]
    Unusable(String),
}

/// Encodes either the keys or the values of a topic.
pub struct Encoder {
    format: Format,
    schema: Option<LatestSchema>,
}

/// The latest version of a subject.
struct LatestSchema {
    id: i32,
    /// Subject and version, for display.
    name: String,
    parsed: ParsedSchema,
    /// The validator of a JSON Schema, compiled on first use.
    validator: OnceLock<Result<JsonValidator, String>>,
    /// The logical types of an Avro schema, found on first use.
    avro_model: OnceLock<Model>,
    top_level_bytes: TopLevelBytes,
    fields: FieldTypes,
    origin: Origin,
}

impl Encoder {
    /// Creates an encoder without a schema.
    #[must_use]
    pub fn plain(format: Format) -> Self {
        Self { format, schema: None }
    }

    /// Creates an encoder for the latest schema of the topic's subject, or a text encoder if the
    /// subject does not exist.
    ///
    /// # Errors
    /// Fails if the registry is unavailable, or if the schema has rules that would have to be
    /// executed.
    pub async fn latest(
        registry: RegistryClientConfig,
        topic: &str,
        field: Field,
    ) -> Result<Self, EncodeError> {
        let registry = schemas::client(registry).map_err(EncodeError::Unusable)?;
        let subject = field.subject(topic);
        let found = async {
            let latest = match registry.latest(&subject).await {
                Err(error) if error.is_not_found() => return Ok(None),
                latest => latest?,
            };
            let config = SerializerConfig {
                auto_register: false,
                use_latest: true,
                ..SerializerConfig::new(field)
            };
            let (id, parsed) = resolve(&registry, &config, topic, &latest.schema).await?;
            let name = format!("version {} of {subject}", latest.version);
            Ok::<_, Error>(Some(LatestSchema::new(id, name, parsed)))
        };
        match found.await {
            Ok(Some(latest)) => Ok(Self { format: Format::Auto, schema: Some(latest) }),
            Ok(None) => Ok(Self::plain(Format::Text)),
            Err(error) => Err(match schemas::outage(&error) {
                Some(reason) => EncodeError::RegistryUnavailable(reason),
                None => {
                    EncodeError::Unusable(format!("the schema {subject} cannot be used: {error}"))
                }
            }),
        }
    }

    /// Sets whether a value of the Avro schema `"bytes"` has a length.
    #[must_use]
    pub fn with_legacy_avro_bytes(mut self, is_legacy: bool) -> Self {
        if let Some(latest) = &mut self.schema {
            latest.top_level_bytes = TopLevelBytes::from_legacy(is_legacy);
        }
        self
    }

    /// Rejects the values that an exported file is unlikely to mean in Avro's notation, such as
    /// `£4.50` as the bytes of a decimal.
    #[must_use]
    pub fn for_exported_values(mut self) -> Self {
        if let Some(latest) = &mut self.schema {
            latest.origin = Origin::Exported;
        }
        self
    }

    /// Returns the types of the schema's top-level fields.
    #[must_use]
    pub fn fields(&self) -> FieldTypes {
        self.schema.as_ref().map(|latest| latest.fields.clone()).unwrap_or_default()
    }

    /// Returns the schema's subject and version as a phrase for use in a sentence.
    #[must_use]
    pub fn schema(&self) -> Option<&str> {
        self.schema.as_ref().map(|latest| latest.name.as_str())
    }

    /// Encodes `text`, which is JSON if there is a schema.
    ///
    /// # Errors
    /// Fails if the text does not match the schema or format.
    pub fn encode(&self, text: &str) -> Result<Bytes, String> {
        let Some(latest) = &self.schema else {
            return match self.format {
                Format::Hex => from_hex(text)
                    .ok_or_else(|| "not hex: expected two digits (0-9, a-f) per byte".to_owned()),
                Format::Json => decode::json(text.as_bytes()).map(|_| text.to_owned().into()),
                Format::Auto | Format::Text => Ok(text.to_owned().into()),
            };
        };
        let mut written = decode::json(text.as_bytes()).and_then(|value| latest.write(value));
        // Accept unquoted input, which is how users type a key with a string schema.
        if written.is_err() && !text.trim_start().starts_with(['{', '[', '"']) {
            written = latest.write(text.into()).or(written);
        }
        written.map_err(|problem| format!("does not fit {}: {problem}", latest.name))
    }
}

impl LatestSchema {
    fn new(id: i32, name: String, parsed: ParsedSchema) -> Self {
        Self {
            id,
            name,
            fields: field_types(&parsed),
            parsed,
            validator: OnceLock::new(),
            avro_model: OnceLock::new(),
            top_level_bytes: TopLevelBytes::default(),
            origin: Origin::Typed,
        }
    }

    /// Rewrites ISO dates and times in the only notation that Protobuf's JSON mapping accepts.
    fn with_protobuf_timestamps(&self, mut value: Json) -> Json {
        let Json::Object(members) = &mut value else { return value };
        for (name, member) in members {
            if self.fields.get(name).is_some_and(|field| field.kind == FieldKind::Time)
                && let Some(time) = member.as_str().and_then(parse_time)
            {
                *member = Json::String(time.to_string());
            }
        }
        value
    }

    fn write(&self, value: Json) -> Result<Bytes, String> {
        let mut out = Vec::new();
        framing::write_id(self.id, &mut out);
        match &self.parsed {
            ParsedSchema::Avro(schema) => {
                let model = self.avro_model.get_or_init(|| Model::from_avro(schema));
                avro::write(schema, model, value, self.origin, self.top_level_bytes, &mut out)?
            }
            ParsedSchema::Json(schema) => {
                let text = format!("{value:#}");
                let validator = self.validator.get_or_init(|| JsonValidator::new(schema));
                let validator = validator.as_ref().map_err(|reason| format!("it {reason}"))?;
                let checked =
                    validator.validate(text.as_bytes(), &mut Steps::for_input(text.len()));
                checked.map_err(|mismatch| mismatch.to_string())?;
                out.extend_from_slice(text.as_bytes());
            }
            ParsedSchema::Protobuf(schema) => {
                framing::write_indexes(&[0], &mut out);
                let text = format!("{:#}", self.with_protobuf_timestamps(value));
                let mut source = serde_json::Deserializer::from_str(&text);
                let message = protobuf::message_at(schema, &[0]);
                let written =
                    message.and_then(|message| protobuf::encode(message, &mut source, &mut out));
                written.map_err(|error| error.to_string())?;
            }
        }
        Ok(out.into())
    }
}

/// Returns whether a key or value carries a schema ID.
#[must_use]
pub fn has_schema_id(record: &ConsumerRecord, field: Field) -> bool {
    let bytes = if field == Field::Key { &record.key } else { &record.value };
    bytes.as_ref().is_some_and(|bytes| decode::framed(field, &record.headers, bytes).is_some())
}

fn from_hex(text: &str) -> Option<Bytes> {
    hex::from_hex(&text.replace(char::is_whitespace, "")).map(Bytes::from)
}

#[cfg(test)]
mod tests {
    use ottla_registry::schema::SchemaType;

    use super::*;

    #[test]
    fn json_is_validated_as_by_the_broker() {
        let schema = r#"{"properties":{"code":{"pattern":"^[A-Z]+$"}},"dependencies":{"a":["b"]}}"#;
        let parsed = ParsedSchema::parse(SchemaType::Json, schema, &[], true).unwrap();
        let latest = LatestSchema::new(1, "s".to_owned(), parsed);
        let encoder = Encoder { format: Format::Auto, schema: Some(latest) };
        assert!(encoder.encode(r#"{"code":"DE"}"#).is_ok());
        let error = encoder.encode(r#"{"code":"de"}"#).unwrap_err();
        assert_eq!(error, "does not fit s: expected a match of ^[A-Z]+$ at /code");
        assert!(encoder.encode(r#"{"a":1}"#).is_err());
    }

    #[test]
    fn text_in_the_wrong_format_is_rejected() {
        let encode = |format, text: &str| {
            Encoder::plain(format).encode(text).map(|bytes| bytes.to_vec()).ok()
        };
        assert_eq!(encode(Format::Hex, "00 fF\n41"), Some(vec![0, 255, 65]));
        assert_eq!(
            [encode(Format::Hex, "0"), encode(Format::Hex, "äz"), encode(Format::Json, "{")],
            [None, None, None]
        );
    }
}
