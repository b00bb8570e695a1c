//! Converts change events to records. Performs no I/O.

use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{Properties, Settings};
use ottla_connect_api::data::{Schema, SchemaAndValue, SchemaType, Value};
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::removal::{Removal, Scope};
use ottla_connectors_common::keys::{is_set_to, non_empty_text, tolerates_errors};

use super::keys::FORMATTERS;
use super::schemas;
use super::topics::TopicMapper;
use super::values::{self, Conversion};
use crate::bson::{Bson, Document, Style};
use crate::keys::invalid_value;
use crate::sink::documents::document;

/// The output format of keys or values.
enum Format {
    Json,
    Bson,
    Schema(Arc<Schema>),
    Inferred,
}

/// Builds records from events.
pub struct RecordBuilder {
    topics: TopicMapper,
    key: Format,
    value: Format,
    style: Style,
    has_document_keys: bool,
    has_only_documents: bool,
    has_tombstones: bool,
    /// Whether the records of several collections can reach one topic.
    may_share_topics: bool,
    tolerates_errors: bool,
    dead_letter_topic: Option<String>,
}

impl RecordBuilder {
    /// Reads the settings.
    ///
    /// # Errors
    /// A schema or the topic map is invalid.
    pub fn new(
        properties: &Properties,
        settings: &Settings,
    ) -> Result<RecordBuilder, ConnectError> {
        let worker_topic = properties.get("errors.deadletterqueue.topic.name").map(String::as_str);
        let topic = settings.text("mongo.errors.deadletterqueue.topic.name").or(worker_topic);
        let is_routed = non_empty_text(settings, "topic.namespace.map").is_some()
            || properties.get("transforms").is_some_and(|names| !names.trim().is_empty());
        Ok(RecordBuilder {
            may_share_topics: is_routed && non_empty_text(settings, "collection").is_none(),
            topics: TopicMapper::new(settings)?,
            key: Format::new(settings, "key", schemas::token_schema)?,
            value: match Format::new(settings, "value", schemas::event_schema)? {
                Format::Schema(_) if settings.flag("output.schema.infer.value") => Format::Inferred,
                format => format,
            },
            style: FORMATTERS.selected(settings, "output.json.formatter").unwrap_or(Style::Legacy),
            has_document_keys: settings.flag("change.stream.document.key.as.key"),
            has_only_documents: settings.flag("publish.full.document.only"),
            has_tombstones: settings.flag("publish.full.document.only.tombstone.on.delete"),
            tolerates_errors: match non_empty_text(settings, "mongo.errors.tolerance") {
                Some(_) => is_set_to(settings, "mongo.errors.tolerance", "all"),
                None => tolerates_errors(properties),
            },
            dead_letter_topic: topic.filter(|topic| !topic.is_empty()).map(str::to_owned),
        })
    }

    /// Returns the record or dead-letter record for an event, or `None` if the event is skipped.
    ///
    /// # Errors
    /// Fails if the event does not match the schema and errors are not tolerated.
    pub fn build(&self, event: &Document) -> Result<Option<ConnectRecord>, ConnectError> {
        let name = |path: &str| event.get_path(path).and_then(Bson::as_str);
        let Some(database) = name("ns.db") else {
            if event.text("operationType") != Some("invalidate") {
                ottla_connect_warnings::skipped(
                    "events without ns",
                    "skipped an event because the pipeline has removed ns, which names the topic",
                );
            }
            return Ok(None);
        };
        let topic = self.topics.topic_for(database, name("ns.coll").unwrap_or_default());
        let value = match event.get("fullDocument") {
            _ if !self.has_only_documents => Some(event),
            Some(Bson::Document(document)) => Some(document),
            None if self.has_tombstones => None,
            _ => return Ok(None),
        };
        let token = Document::from_field("_id", event.get("_id").cloned().unwrap_or(Bson::Null));
        let key = match self.key {
            Format::Schema(_) => event,
            _ => event.document("documentKey").filter(|_| self.has_document_keys).unwrap_or(&token),
        };
        let conversion = Conversion { style: self.style, skips_values: false };
        let data = self
            .key
            .data(Some(key), conversion)
            .and_then(|key| Ok((key, self.value_data(&topic, value, conversion)?)));
        match data {
            Ok((key, value)) => Ok(Some(ConnectRecord { key, ..ConnectRecord::new(topic, value) })),
            Err(reason) => self.dead_letter(&topic, key, value, &reason),
        }
    }

    /// Returns the request to delete the documents of the collection with this `ns`, or `None` if
    /// the topic gets no deletes.
    pub fn removal(&self, name: &Document) -> Option<ConnectRecord> {
        let topic = self.topics.topic_for(name.text("db")?, name.text("coll")?);
        if self.has_only_documents && !self.has_tombstones {
            return None;
        }
        if self.has_only_documents && self.may_share_topics {
            return report_missing_deletes(&topic, "its records do not name their collection");
        }
        let key = SchemaAndValue::string(name.to_json(Style::Relaxed));
        let event = ConnectRecord { key, ..ConnectRecord::new(topic, SchemaAndValue::NULL) };
        let removal =
            Removal { scope: Scope::All, event, has_tombstones: false, others: Vec::new() };
        Some(removal.into_record())
    }

    /// Returns the delete for a record of the topic, if it is about a document that a
    /// [removal](Self::removal) covers.
    pub fn delete(&self, request: &ConnectRecord, stored: &ConnectRecord) -> Option<ConnectRecord> {
        if self.has_only_documents {
            return Some(ConnectRecord { key: stored.key.clone(), ..request.clone() });
        }
        let name = Document::parse(request.key.value.as_str()?).ok()?;
        let event = document(&stored.value, false).ok().flatten().unwrap_or_default();
        if !matches!(event.text("operationType"), None | Some("insert" | "update" | "replace")) {
            return None;
        }
        // The default value schema has the key as JSON.
        let key = event.document("documentKey").cloned();
        let key = key.or_else(|| Document::parse(event.text("documentKey")?).ok());
        let (Some(key), Some(owner)) = (key, event.document("ns")) else {
            return report_missing_deletes(&request.topic, "its records lack ns or documentKey");
        };
        if ["db", "coll"].iter().any(|field| owner.text(field) != name.text(field)) {
            return None;
        }
        let delete = Document::from_field("_id", key.clone().with("removingData", true))
            .with("operationType", "delete")
            .with("ns", name)
            .with("documentKey", key);
        let record = self.build(&delete).ok().flatten();
        record.filter(|record| record.topic == request.topic).or_else(|| {
            report_missing_deletes(&request.topic, "a delete event does not fit the schema")
        })
    }

    /// Converts a value. If errors are tolerated and no dead-letter topic would keep the event, the
    /// optional fields that do not fit are left out.
    fn value_data(
        &self,
        topic: &str,
        value: Option<&Document>,
        conversion: Conversion,
    ) -> Result<SchemaAndValue, String> {
        let data = match self.value.data(value, conversion) {
            Err(reason) if self.tolerates_errors && self.dead_letter_topic.is_none() => {
                let data =
                    self.value.data(value, Conversion { skips_values: true, ..conversion })?;
                ottla_connect_warnings::skipped(
                    &format!("values for {topic}"),
                    format_args!("skipped a value for {topic}: {reason}"),
                );
                data
            }
            data => data?,
        };
        let mut fields = value.into_iter().flat_map(|value| &value.0);
        if matches!(self.value, Format::Json) && fields.any(|field| field.1.resembles_wrapper()) {
            ottla_connect_warnings::warn(
                &format!("names in {topic}"),
                format_args!(
                    "a document for {topic} has a field named like $oid or $date, which readers of \
                     Extended JSON take for a type; hint: set output.format.value=bson"
                ),
            );
        }
        Ok(data)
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
            return Err(ConnectError::data(format!(
                "{message}; hint: change the schema, or set mongo.errors.tolerance=all"
            )));
        }
        ottla_connect_warnings::skipped(&format!("events for {topic}"), message);
        let text = |document: &Document| SchemaAndValue::string(document.to_json(Style::Relaxed));
        let value = value.map_or(SchemaAndValue::NULL, text);
        let dead_letter =
            |topic: &String| ConnectRecord { key: text(key), ..ConnectRecord::new(topic, value) };
        Ok(self.dead_letter_topic.as_ref().map(dead_letter))
    }
}

fn report_missing_deletes(topic: &str, reason: &str) -> Option<ConnectRecord> {
    ottla_connect_warnings::skipped(
        &format!("deletes for {topic}"),
        format_args!("documents of a dropped or renamed collection remain in {topic}: {reason}"),
    );
    None
}

impl Format {
    fn new(
        settings: &Settings,
        side: &str,
        default: fn() -> Schema,
    ) -> Result<Format, ConnectError> {
        let format = format!("output.format.{side}");
        let key = format!("output.schema.{side}");
        if !is_set_to(settings, &format, "schema") {
            return Ok(if is_set_to(settings, &format, "bson") {
                Format::Bson
            } else {
                Format::Json
            });
        }
        let schema =
            non_empty_text(settings, &key).map_or_else(|| Ok(default()), schemas::from_avro);
        Ok(Format::Schema(schema.map_err(|reason| invalid_value(settings, &key, &reason))?.into()))
    }

    fn data(
        &self,
        document: Option<&Document>,
        conversion: Conversion,
    ) -> Result<SchemaAndValue, String> {
        let Some(document) = document else { return Ok(SchemaAndValue::NULL) };
        let schema = match self {
            Format::Json => return Ok(SchemaAndValue::string(document.to_json(conversion.style))),
            Format::Bson => {
                let bytes = Value::Bytes(document.encode().ok_or("a name has a zero byte")?.into());
                return Ok(SchemaAndValue::new(Schema::new(SchemaType::Bytes), bytes));
            }
            Format::Schema(schema) => Arc::clone(schema),
            Format::Inferred => schemas::infer(document).into(),
        };
        let value = values::record(&schema, document, conversion)?;
        Ok(SchemaAndValue::new(schema, value))
    }
}
