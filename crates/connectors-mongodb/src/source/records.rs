//! Pure. Converts change events to records.

use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{Properties, Settings};
use ottla_connect_api::data::{Schema, SchemaAndValue, SchemaType, Value};
use ottla_connect_api::record::ConnectRecord;
use ottla_connectors_common::keys::{given, is, tolerates_errors};

use super::keys::FORMATTERS;
use super::topics::Topics;
use super::{schemas, values};
use crate::bson::{Bson, Document, Style};
use crate::keys::wrong;

/// The output format of keys or values.
enum Format {
    Json,
    Bson,
    Schema(Arc<Schema>),
    Inferred,
}

/// Builds records from events.
pub struct Records {
    topics: Topics,
    key: Format,
    value: Format,
    style: Style,
    has_document_keys: bool,
    has_only_documents: bool,
    has_tombstones: bool,
    tolerates_errors: bool,
    dead_letter_topic: Option<String>,
}

impl Records {
    /// Reads the settings.
    ///
    /// # Errors
    /// A schema or the map of topics is invalid.
    pub fn new(properties: &Properties, settings: &Settings) -> Result<Records, ConnectError> {
        let of_worker = properties.get("errors.deadletterqueue.topic.name").map(String::as_str);
        let topic = settings.text("mongo.errors.deadletterqueue.topic.name").or(of_worker);
        Ok(Records {
            topics: Topics::new(settings)?,
            key: Format::new(settings, "key", schemas::of_token)?,
            value: match Format::new(settings, "value", schemas::of_event)? {
                Format::Schema(_) if settings.flag("output.schema.infer.value") => Format::Inferred,
                format => format,
            },
            style: FORMATTERS.chosen(settings, "output.json.formatter").unwrap_or(Style::Legacy),
            has_document_keys: settings.flag("change.stream.document.key.as.key"),
            has_only_documents: settings.flag("publish.full.document.only"),
            has_tombstones: settings.flag("publish.full.document.only.tombstone.on.delete"),
            tolerates_errors: match given(settings, "mongo.errors.tolerance") {
                Some(_) => is(settings, "mongo.errors.tolerance", "all"),
                None => tolerates_errors(properties),
            },
            dead_letter_topic: topic.filter(|topic| !topic.is_empty()).map(str::to_owned),
        })
    }

    /// Returns the record or dead-letter record for an event, or `None` if the event is skipped.
    ///
    /// # Errors
    /// Fails if the event does not match the schema and errors are not tolerated.
    pub fn of(&self, event: &Document) -> Result<Option<ConnectRecord>, ConnectError> {
        let name = |path: &str| event.at(path).and_then(Bson::as_str);
        let Some(database) = name("ns.db") else {
            if event.text("operationType") != Some("invalidate") {
                tracing::warn!(
                    "MongoDB event skipped: the pipeline has removed ns, which determines the \
                     topic"
                );
            }
            return Ok(None);
        };
        let topic = self.topics.of(database, name("ns.coll").unwrap_or_default());
        let value = match event.get("fullDocument") {
            _ if !self.has_only_documents => Some(event),
            Some(Bson::Document(document)) => Some(document),
            None if self.has_tombstones => None,
            _ => return Ok(None),
        };
        let token = Document::of("_id", event.get("_id").cloned().unwrap_or(Bson::Null));
        let key = match self.key {
            Format::Schema(_) => event,
            _ => event.document("documentKey").filter(|_| self.has_document_keys).unwrap_or(&token),
        };
        match (self.key.data(Some(key), self.style), self.value.data(value, self.style)) {
            (Ok(key), Ok(value)) => {
                Ok(Some(ConnectRecord { key, ..ConnectRecord::new(topic, value) }))
            }
            (Err(reason), _) | (_, Err(reason)) => self.dead_letter(&topic, key, value, &reason),
        }
    }

    fn dead_letter(
        &self,
        topic: &str,
        key: &Document,
        value: Option<&Document>,
        reason: &str,
    ) -> Result<Option<ConnectRecord>, ConnectError> {
        let message = format!("an event for {topic} does not fit the schema: {reason}");
        if !self.tolerates_errors {
            return Err(ConnectError::data(message));
        }
        tracing::warn!("{message}");
        let text = |document: &Document| SchemaAndValue::string(document.to_json(Style::Relaxed));
        let value = value.map_or(SchemaAndValue::NULL, text);
        let letter =
            |topic: &String| ConnectRecord { key: text(key), ..ConnectRecord::new(topic, value) };
        Ok(self.dead_letter_topic.as_ref().map(letter))
    }
}

impl Format {
    fn new(settings: &Settings, side: &str, usual: fn() -> Schema) -> Result<Format, ConnectError> {
        let format = format!("output.format.{side}");
        let key = format!("output.schema.{side}");
        if !is(settings, &format, "schema") {
            return Ok(if is(settings, &format, "bson") { Format::Bson } else { Format::Json });
        }
        let schema = given(settings, &key).map_or_else(|| Ok(usual()), schemas::of_avro);
        Ok(Format::Schema(schema.map_err(|reason| wrong(settings, &key, &reason))?.into()))
    }

    fn data(&self, document: Option<&Document>, style: Style) -> Result<SchemaAndValue, String> {
        let Some(document) = document else { return Ok(SchemaAndValue::NULL) };
        let schema = match self {
            Format::Json => return Ok(SchemaAndValue::string(document.to_json(style))),
            Format::Bson => {
                let bytes = Value::Bytes(document.encode().ok_or("a name has a zero byte")?.into());
                return Ok(SchemaAndValue::new(Schema::new(SchemaType::Bytes), bytes));
            }
            Format::Schema(schema) => Arc::clone(schema),
            Format::Inferred => schemas::inferred(document).into(),
        };
        let value = values::record(&schema, document, style)?;
        Ok(SchemaAndValue::new(schema, value))
    }
}
