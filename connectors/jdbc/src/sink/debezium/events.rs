//! Extracts rows, deletes and truncates from change events. Other records are rows as they are.

use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::{Field, Schema, SchemaAndValue, Struct, Value};
use ottla_connect_api::record::{ConnectRecord, Header};
use ottla_connect_api::removal::FORMER_KEY_HEADER;

use crate::sink::changed_keys::is_old_key;
use crate::sink::changes::Operation;
use crate::sink::config::{KeyMode, SinkConfig};

/// Start of a placeholder for a field of the event's source.
pub const SOURCE_PLACEHOLDER: &str = "${source.";

/// The handling of deletes or truncates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Handling {
    Apply,
    Ignore,
    /// They are ignored by default, which the user may not expect.
    Warn,
}

impl Handling {
    fn applies(self, kind: &str) -> bool {
        if self == Handling::Warn {
            ottla_connect_warnings::warn(
                kind,
                format_args!(
                    "{kind} events are ignored, so tables keep rows that the source has removed; \
                     hint: set {kind}.enabled to true, or to false if this is intended"
                ),
            );
        }
        self == Handling::Apply
    }
}

/// The settings that determine how events are read.
#[derive(Clone, Copy, Debug)]
pub struct EventReader {
    pub deletes: Handling,
    pub truncates: Handling,
    /// `primary.key.mode=record_header`
    pub key_from_headers: bool,
}

impl EventReader {
    /// Returns a record's operation and a record whose value is the row, or `None` if there is
    /// nothing to write. `follows_delete` tells whether the previous record is a delete event, if
    /// that is known.
    ///
    /// # Errors
    /// The record lacks its row, its key or its table.
    pub fn read(
        self,
        config: &SinkConfig,
        record: &ConnectRecord,
        follows_delete: impl FnOnce() -> Option<bool>,
    ) -> Result<Option<(Operation, ConnectRecord)>, ConnectError> {
        let schema_name = record.value.schema.as_ref().and_then(|schema| schema.name.as_deref());
        if schema_name.is_some_and(|name| name.contains("SchemaChangeValue")) {
            return Ok(None);
        }
        let key_from_value = config.key_mode == KeyMode::RecordValue;
        let (operation, value) = match envelope(record) {
            Some(event) => match event.get("op").and_then(Value::as_str) {
                Some("t") if !self.truncates.applies("truncate") => return Ok(None),
                Some("t") => (Operation::Truncate, SchemaAndValue::NULL),
                Some("d") if !self.deletes.applies("delete") => return Ok(None),
                Some("d") if key_from_value => (Operation::Delete, row(event, "before")?),
                Some("d") => (Operation::Delete, SchemaAndValue::NULL),
                _ => (Operation::Write, row(event, "after")?),
            },
            None if record.value.value.is_null() => {
                if !self.deletes.applies("delete")
                    || !self.applies_tombstone(config, record, follows_delete)?
                {
                    return Ok(None);
                }
                (Operation::Delete, SchemaAndValue::NULL)
            }
            None => (Operation::Write, record.value.clone()),
        };
        let key = if self.key_from_headers && operation != Operation::Truncate {
            header_key(record)?
        } else {
            record.key.clone()
        };
        let topic = record.topic.clone();
        let is_needed = |header: &&Header| is_old_key(header) || header.key == FORMER_KEY_HEADER;
        let headers = record.headers.iter().filter(is_needed).cloned().collect();
        Ok(Some((operation, ConnectRecord { topic, key, value, headers, ..*record })))
    }

    /// Returns true if a tombstone identifies its row, and false if its delete event does.
    fn applies_tombstone(
        self,
        config: &SinkConfig,
        record: &ConnectRecord,
        follows_delete: impl FnOnce() -> Option<bool>,
    ) -> Result<bool, ConnectError> {
        let has_field = |name: &String| {
            if self.key_from_headers {
                record.headers.iter().any(|header| header.key == *name)
            } else {
                structure(&record.key.value).is_some_and(|key| key.get(name).is_some())
            }
        };
        let has_key = (config.key_mode == KeyMode::RecordKey && !self.key_from_headers)
            || (!config.key_fields.is_empty() && config.key_fields.iter().all(has_field));
        let (missing, hint) = if config.names_tables_by_source() {
            ("table", "use ${topic} instead of ${source.FIELD} in collection.name.format")
        } else if has_key {
            return Ok(true);
        } else {
            ("row", "use primary.key.mode=record_key, or primary.key.fields that tombstones have")
        };
        let message = || format!("a tombstone in {} does not identify its {missing}", record.topic);
        match follows_delete() {
            Some(true) => {}
            Some(false) => {
                return Err(ConnectError::data(format!(
                    "{}, and follows no delete event; hint: {hint}",
                    message()
                )));
            }
            None => ottla_connect_warnings::skipped(
                &format!("tombstones in {}", record.topic),
                format_args!(
                    "{}, and was skipped because its delete event may precede the task's first record; hint: {hint}",
                    message()
                ),
            ),
        }
        Ok(false)
    }
}

/// Returns true if a record is a change event for a deleted row.
pub fn is_delete_event(record: &ConnectRecord) -> bool {
    envelope(record).and_then(|event| event.get("op")?.as_str()) == Some("d")
}

/// Replaces each `${source.FIELD}` in a table name.
///
/// # Errors
/// The record is not a change event, or its source lacks a field.
pub fn fill_in_source(name: &str, record: &ConnectRecord) -> Result<String, ConnectError> {
    let mut parts = name.split(SOURCE_PLACEHOLDER);
    let mut filled = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (field, rest) = part.split_once('}').unwrap_or((part, ""));
        let source = envelope(record).and_then(|event| structure(event.get("source")?));
        let value = source.and_then(|source| source.get(field)?.as_str()).ok_or_else(|| {
            ConnectError::data(format!(
                "collection.name.format requires change events with source.{field}"
            ))
        })?;
        filled.extend([value, rest]);
    }
    Ok(filled)
}

fn structure(value: &Value) -> Option<&Struct> {
    if let Value::Struct(fields) = value { Some(fields) } else { None }
}

fn envelope(record: &ConnectRecord) -> Option<&Struct> {
    let value = structure(&record.value.value)?;
    let is_envelope = match &value.schema.name {
        Some(name) if name != "Envelope" => name.ends_with(".Envelope"),
        // The Protobuf converter omits the package from the name by default.
        _ => value.get("op").is_some() && value.get("after").is_some(),
    };
    is_envelope.then_some(value)
}

fn row(event: &Struct, field: &str) -> Result<SchemaAndValue, ConnectError> {
    let missing =
        || ConnectError::data(format!("the change event has no row in its field {field}"));
    let row = event.get(field).and_then(structure).ok_or_else(missing)?;
    Ok(SchemaAndValue::new(Arc::clone(&row.schema), Value::Struct(row.clone())))
}

fn header_key(record: &ConnectRecord) -> Result<SchemaAndValue, ConnectError> {
    let missing =
        || ConnectError::data("primary.key.mode=record_header requires headers with schemas");
    if record.headers.is_empty() {
        return Err(missing());
    }
    let mut fields = Vec::new();
    let mut values = Vec::new();
    for header in &record.headers {
        fields.push(Field::new(&header.key, header.value.schema.clone().ok_or_else(missing)?));
        values.push(header.value.value.clone());
    }
    let schema = Arc::new(Schema::structure(fields));
    Ok(SchemaAndValue::new(Arc::clone(&schema), Value::Struct(Struct { schema, values })))
}
