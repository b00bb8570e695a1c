//! Deserializes record keys and values.

use std::collections::HashMap;
use std::sync::Arc;

use ottla_registry::framing::{Framed, SchemaId};
use ottla_registry::rules::FAILED_RULE_HEADER;
use ottla_registry::schema::ParsedSchema;
use ottla_registry_client::RegistryClient;
use ottla_wire::records::RecordHeader;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;

use crate::avro::{self, Form};
use crate::config::Field;
use crate::error::Error;
use crate::schema::ReaderSchema;
use crate::settings::ReaderSettings;
use crate::{framing, protobuf};

/// Deserializes Avro, JSON Schema and Protobuf data, using the schema that each value was written
/// with.
#[derive(Debug)]
pub struct Deserializer {
    registry: Arc<RegistryClient>,
    settings: ReaderSettings,
    /// Cached per topic, because a topic's subject may be in a context with its own schema IDs.
    schemas: Mutex<HashMap<String, HashMap<SchemaId, Arc<ReaderSchema>>>>,
}

impl Deserializer {
    /// Creates a deserializer for keys or values, with the default settings.
    #[must_use]
    pub fn new(registry: Arc<RegistryClient>, field: Field) -> Self {
        Self::with_settings(registry, ReaderSettings::new(field))
    }

    /// Creates a deserializer from the full set of Confluent-compatible settings.
    #[must_use]
    pub fn with_settings(registry: Arc<RegistryClient>, settings: ReaderSettings) -> Self {
        Self { registry, settings, schemas: Mutex::default() }
    }

    /// Deserializes a value prefixed with its schema ID. Fields are matched by name, so a type with
    /// `#[serde(default)]` can also read older and newer schemas.
    pub async fn deserialize<T: DeserializeOwned>(
        &self,
        topic: &str,
        bytes: &[u8],
    ) -> Result<T, Error> {
        self.deserialize_with_headers(topic, &[], bytes).await
    }

    /// Deserializes a value whose schema ID may be in the record's `headers`.
    pub async fn deserialize_with_headers<T: DeserializeOwned>(
        &self,
        topic: &str,
        headers: &[RecordHeader],
        bytes: &[u8],
    ) -> Result<T, Error> {
        Ok(serde_json::from_str(&self.json(topic, headers, bytes, Form::Plain).await?)?)
    }

    /// Deserializes a value to a JSON string. Avro data uses Avro's JSON encoding.
    pub async fn deserialize_json(&self, topic: &str, bytes: &[u8]) -> Result<String, Error> {
        self.deserialize_json_with_headers(topic, &[], bytes).await
    }

    /// Deserializes a value to a JSON string, using `headers` as
    /// [`deserialize_with_headers`](Self::deserialize_with_headers) does.
    pub async fn deserialize_json_with_headers(
        &self,
        topic: &str,
        headers: &[RecordHeader],
        bytes: &[u8],
    ) -> Result<String, Error> {
        self.json(topic, headers, bytes, Form::Tagged).await
    }

    /// Returns the ID of the schema that a value was written with.
    ///
    /// # Errors
    /// Fails if the record has no schema ID.
    pub fn schema_id(&self, headers: &[RecordHeader], bytes: &[u8]) -> Result<SchemaId, Error> {
        self.split(headers, bytes).map(|framed| framed.id)
    }

    fn split<'a>(
        &'a self,
        headers: &'a [RecordHeader],
        bytes: &'a [u8],
    ) -> Result<Framed<'a>, Error> {
        let header = framing::header(headers, self.settings.field().id_header());
        self.settings.split(header, bytes)
    }

    async fn json(
        &self,
        topic: &str,
        headers: &[RecordHeader],
        bytes: &[u8],
        form: Form,
    ) -> Result<String, Error> {
        let framed = self.split(headers, bytes)?;
        let schema = self.load(topic, framed.id).await?;
        schema.check(framing::header(headers, FAILED_RULE_HEADER))?;
        match schema.parsed() {
            ParsedSchema::Avro(schema) => {
                let top_level_bytes = self.settings.top_level_bytes;
                Ok(avro::decode_payload(schema, framed.data(), form, top_level_bytes)?.to_string())
            }
            ParsedSchema::Json(_) => {
                let text = std::str::from_utf8(framed.data());
                text.map(str::to_owned).map_err(|error| Error::data(error.to_string()))
            }
            ParsedSchema::Protobuf(schema) => {
                let (indexes, data) = framing::message(framed)?;
                protobuf::decode(protobuf::message_at(schema, &indexes)?, data)
            }
        }
    }

    async fn load(&self, topic: &str, id: SchemaId) -> Result<Arc<ReaderSchema>, Error> {
        let known = self.schemas.lock().get(topic).and_then(|known| known.get(&id)).cloned();
        if let Some(schema) = known {
            return Ok(schema);
        }
        let schema = Arc::new(self.settings.find(&self.registry, topic, id).await?);
        self.schemas.lock().entry(topic.to_owned()).or_default().insert(id, Arc::clone(&schema));
        Ok(schema)
    }
}
