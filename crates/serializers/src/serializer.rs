//! Serializes record keys and values.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use ottla_registry::json::Json;
use ottla_registry::schema::ParsedSchema;
use ottla_registry_client::{RegistryClient, Schema};
use ottla_wire::records::RecordHeader;
use parking_lot::Mutex;
use serde::Serialize;

use crate::avro::{self, Form, TopLevelBytes};
use crate::config::SerializerConfig;
use crate::error::Error;
use crate::framing::set_header;
use crate::protobuf;
use crate::schema::WriterSchema;
use crate::settings::WriterSettings;

/// Serializes values with a single schema.
#[derive(Debug)]
pub struct Serializer {
    registry: Arc<RegistryClient>,
    schema: Schema,
    settings: WriterSettings,
    /// Name of the Protobuf message to write.
    message: Option<String>,
    /// The resolved schema for each topic, and when it was looked up.
    ready: Mutex<HashMap<String, (Instant, Arc<PreparedSchema>)>>,
}

#[derive(Debug)]
struct PreparedSchema {
    schema: WriterSchema,
    /// Protobuf message indexes.
    indexes: Vec<usize>,
    top_level_bytes: TopLevelBytes,
}

impl Serializer {
    /// Creates a serializer for `schema`. The registry is not contacted until the first value is
    /// serialized.
    #[must_use]
    pub fn new(registry: Arc<RegistryClient>, schema: Schema, config: SerializerConfig) -> Self {
        Self::with_settings(registry, schema, config.into())
    }

    /// Creates a serializer from the full set of Confluent-compatible settings.
    #[must_use]
    pub fn with_settings(
        registry: Arc<RegistryClient>,
        schema: Schema,
        settings: WriterSettings,
    ) -> Self {
        Self { registry, schema, settings, message: None, ready: Mutex::default() }
    }

    /// Selects the Protobuf message to write. The default is the first message in the schema.
    #[must_use]
    pub fn with_message(self, name: impl Into<String>) -> Self {
        Self { message: Some(name.into()), ..self }
    }

    /// Serializes a value for a topic.
    pub async fn serialize<T: Serialize + ?Sized>(
        &self,
        topic: &str,
        value: &T,
    ) -> Result<Bytes, Error> {
        self.ready(topic).await?.framed(&self.settings, None, |ready, out| ready.value(value, out))
    }

    /// Serializes a value and updates the record's `headers`. If the settings put the schema ID in
    /// a header, that header is set. Otherwise, any ID header left over from another record is
    /// removed.
    pub async fn serialize_with_headers<T: Serialize + ?Sized>(
        &self,
        topic: &str,
        headers: &mut Vec<RecordHeader>,
        value: &T,
    ) -> Result<Bytes, Error> {
        let ready = self.ready(topic).await?;
        ready.framed(&self.settings, Some(headers), |ready, out| ready.value(value, out))
    }

    /// Serializes a JSON string for a topic. Avro data must use Avro's JSON encoding.
    pub async fn serialize_json(&self, topic: &str, text: &str) -> Result<Bytes, Error> {
        self.ready(topic).await?.framed(&self.settings, None, |ready, out| ready.json(text, out))
    }

    /// Serializes a JSON string, updating `headers` as
    /// [`serialize_with_headers`](Self::serialize_with_headers) does.
    pub async fn serialize_json_with_headers(
        &self,
        topic: &str,
        headers: &mut Vec<RecordHeader>,
        text: &str,
    ) -> Result<Bytes, Error> {
        let ready = self.ready(topic).await?;
        ready.framed(&self.settings, Some(headers), |ready, out| ready.json(text, out))
    }

    /// Prepends the schema ID to a pre-encoded Protobuf message, such as one from `prost`.
    pub async fn frame_message(&self, topic: &str, encoded: &[u8]) -> Result<Bytes, Error> {
        self.ready(topic).await?.framed(&self.settings, None, |_, out| append(encoded, out))
    }

    /// Frames an encoded Protobuf message, updating `headers` as
    /// [`serialize_with_headers`](Self::serialize_with_headers) does.
    pub async fn frame_message_with_headers(
        &self,
        topic: &str,
        headers: &mut Vec<RecordHeader>,
        encoded: &[u8],
    ) -> Result<Bytes, Error> {
        let ready = self.ready(topic).await?;
        ready.framed(&self.settings, Some(headers), |_, out| append(encoded, out))
    }

    async fn ready(&self, topic: &str) -> Result<Arc<PreparedSchema>, Error> {
        let known = self.ready.lock().get(topic).cloned();
        let interval = self.settings.refresh_interval(&self.registry);
        if let Some((found, ready)) = &known
            && interval.is_none_or(|interval| found.elapsed() < interval)
        {
            return Ok(Arc::clone(ready));
        }
        let ready = match (self.prepare(topic).await, known) {
            (Err(error), Some((_, known))) if error.is_outage() => {
                tracing::warn!(%error, topic, "cannot refresh the schema; using the cached schema");
                known
            }
            (prepared, _) => Arc::new(prepared?),
        };
        self.ready.lock().insert(topic.to_owned(), (Instant::now(), Arc::clone(&ready)));
        Ok(ready)
    }

    async fn prepare(&self, topic: &str) -> Result<PreparedSchema, Error> {
        let schema = self.settings.find(&self.registry, topic, &self.schema).await?;
        let indexes = match (schema.parsed(), &self.message) {
            (ParsedSchema::Protobuf(schema), Some(name)) => protobuf::indexes_of(schema, name)?,
            _ => vec![0],
        };
        Ok(PreparedSchema { schema, indexes, top_level_bytes: self.settings.top_level_bytes })
    }
}

impl PreparedSchema {
    /// Adds the schema ID framing to the data that `write` appends.
    fn framed(
        &self,
        settings: &WriterSettings,
        headers: Option<&mut Vec<RecordHeader>>,
        write: impl FnOnce(&Self, &mut Vec<u8>) -> Result<(), Error>,
    ) -> Result<Bytes, Error> {
        let mut out = Vec::with_capacity(64);
        let is_message = matches!(self.schema.parsed(), ParsedSchema::Protobuf(_));
        let message = is_message.then_some(&*self.indexes);
        let id = settings.frame(&self.schema, message, &mut out)?;
        write(self, &mut out)?;
        match (headers, id) {
            (Some(headers), id) => set_header(headers, settings.config.field.id_header(), id),
            (None, None) => {}
            (None, Some(_)) => {
                let message = "the schema ID is configured to be sent in a header: serialize with the \
                     record's headers";
                return Err(Error::data(message));
            }
        }
        Ok(out.into())
    }

    fn value<T: Serialize + ?Sized>(&self, value: &T, out: &mut Vec<u8>) -> Result<(), Error> {
        match self.schema.parsed() {
            ParsedSchema::Avro(schema) => {
                // The registry crate's `Json` type preserves numbers and strings unchanged.
                let value = Json::parse(&serde_json::to_string(value)?)?;
                avro::encode_payload(schema, &value, Form::Plain, self.top_level_bytes, out)
            }
            ParsedSchema::Json(_) => Ok(serde_json::to_writer(out, value)?),
            ParsedSchema::Protobuf(schema) => {
                let message = protobuf::message_at(schema, &self.indexes)?;
                protobuf::encode(message, serde_json::to_value(value)?, out)
            }
        }
    }

    fn json(&self, text: &str, out: &mut Vec<u8>) -> Result<(), Error> {
        match self.schema.parsed() {
            ParsedSchema::Avro(schema) => avro::encode_payload(
                schema,
                &Json::parse(text)?,
                Form::Tagged,
                self.top_level_bytes,
                out,
            ),
            ParsedSchema::Json(_) => {
                out.extend_from_slice(Json::parse(text)?.to_string().as_bytes());
                Ok(())
            }
            ParsedSchema::Protobuf(schema) => {
                let message = protobuf::message_at(schema, &self.indexes)?;
                let mut source = serde_json::Deserializer::from_str(text);
                protobuf::encode(message, &mut source, out)?;
                Ok(source.end()?)
            }
        }
    }
}

fn append(encoded: &[u8], out: &mut Vec<u8>) -> Result<(), Error> {
    out.extend_from_slice(encoded);
    Ok(())
}
