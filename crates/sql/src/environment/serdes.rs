//! Adapts the formats' codecs to Kafka Streams serdes.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ottla_registry::framing::{KEY_HEADER, VALUE_HEADER};
use ottla_streams_core::error::{Error, ErrorKind, Result};
use ottla_streams_core::functions::Nullable;
use ottla_streams_core::record::Header;
use ottla_streams_core::serde::{Serde, SerdeRef, SessionWindowedSerde, TimeWindowedSerde};
use ottla_streams_core::value::Value;
use ottla_streams_core::windows::{Window, WindowedKey};

use super::QueryEnvironment;
use crate::catalog::KeyWindow;
use crate::datum::{Datum, Row};
use crate::formats::codec::CodecRef;
use crate::row::RowValue;
use crate::schemas::{NO_SCHEMA, OUTAGE};
use crate::stored::RowSerde;

/// A serde that wraps a codec.
pub(crate) struct CodecSerde {
    codec: CodecRef,
    /// Name of the record header that may carry the schema ID.
    id_header: &'static str,
    /// Whether each column is used, or `None` if all columns are needed.
    used: Option<Vec<bool>>,
    /// The columns to read from a record that has an invalid value, unless it must be skipped.
    required: Option<Vec<bool>>,
    /// An empty row that all records share.
    empty: Value,
}

impl CodecSerde {
    pub fn for_keys(codec: CodecRef) -> SerdeRef {
        Arc::new(Self {
            codec,
            id_header: KEY_HEADER,
            used: None,
            required: None,
            empty: Value::new(RowValue::from(Row::new())),
        })
    }

    pub fn for_values(codec: CodecRef) -> SerdeRef {
        Arc::new(Self {
            codec,
            id_header: VALUE_HEADER,
            used: None,
            required: None,
            empty: Value::new(RowValue::from(Row::new())),
        })
    }

    /// Creates a value serde that populates only the used columns. `required` names those of them
    /// that must be valid, if not all must.
    pub fn for_used_columns(
        codec: CodecRef,
        used: Vec<bool>,
        required: Option<Vec<bool>>,
        environment: &QueryEnvironment,
    ) -> SerdeRef {
        let required =
            environment.skips_unused_columns.then(|| required.unwrap_or_else(|| used.clone()));
        let used = Some(used);
        let empty = Value::new(RowValue::from(Row::new()));
        Arc::new(Self { codec, id_header: VALUE_HEADER, used, required, empty })
    }
}

impl Serde for CodecSerde {
    fn serialize(&self, topic: &str, value: &Value) -> Result<Bytes> {
        self.codec
            .write(value.cast::<RowValue>()?)
            .map_err(|error| serialization_error(topic, &error))
    }

    fn serialize_into(&self, topic: &str, value: &Value, out: &mut BytesMut) -> Result<bool> {
        let written = self.codec.write_into(value.cast::<RowValue>()?, out);
        written.map_err(|error| serialization_error(topic, &error))
    }

    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<Value> {
        self.deserialize_with_headers(topic, &[], bytes)
    }

    fn deserialize_with_headers(
        &self,
        topic: &str,
        headers: &[Header],
        bytes: &Bytes,
    ) -> Result<Value> {
        let id = headers.iter().rev().find(|(name, _)| name == self.id_header);
        let id = id.and_then(|(_, id)| id.as_deref());
        let only = match self.used.as_deref() {
            None | Some([true]) => self.codec.read_single_column(bytes),
            Some(_) => None,
        };
        let row = match (only, &self.used) {
            (Some(column), _) => column.map(RowValue::single),
            (None, None) => self.codec.read_with_id(id, bytes).map(RowValue::from),
            (None, Some(used)) => {
                let row = self.codec.read_used(id, bytes, used).or_else(|error| {
                    let required = self.required.as_ref();
                    required
                        .and_then(|required| self.codec.recover_used(id, bytes, required))
                        .ok_or(error)
                });
                row.map(RowValue::from)
            }
        };
        let value =
            |row: RowValue| if row.is_empty() { self.empty.clone() } else { Value::new(row) };
        row.map(value).map_err(|error| {
            let part = if self.id_header == KEY_HEADER { "key" } else { "value" };
            let message = format!("Failed to deserialize {part} from topic: {topic}. {error}");
            let kind = if error.starts_with(OUTAGE) {
                ErrorKind::Timeout
            } else {
                ErrorKind::Serialization
            };
            Error::new(kind, message)
        })
    }
}

/// Converts the message of a codec that cannot write a row.
pub(crate) fn serialization_error(topic: &str, error: &str) -> Error {
    let message = format!("Error serializing message to topic: {topic}. {error}");
    let kind = match error {
        NO_SCHEMA => ErrorKind::IllegalState,
        _ => ErrorKind::Serialization,
    };
    Error::new(kind, message)
}

/// Serde for keys that use the internal format but are partitioned as if they had a source's key
/// format.
pub(crate) struct PartitionedKeySerde {
    source_keys: SerdeRef,
}

impl PartitionedKeySerde {
    pub fn shared(source_keys: SerdeRef) -> SerdeRef {
        Arc::new(Self { source_keys })
    }
}

impl Serde for PartitionedKeySerde {
    fn serialize(&self, topic: &str, value: &Value) -> Result<Bytes> {
        RowSerde.serialize(topic, value)
    }

    fn serialize_into(&self, topic: &str, value: &Value, out: &mut BytesMut) -> Result<bool> {
        RowSerde.serialize_into(topic, value, out)
    }

    fn partition_bytes(&self, bytes: &Bytes) -> Option<Bytes> {
        // The source has no row for a key that its format cannot hold, so any partition will do for such a key.
        let key = RowSerde.deserialize("", bytes).ok()?;
        self.source_keys.serialize("", &key).ok()
    }

    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<Value> {
        RowSerde.deserialize(topic, bytes)
    }
}

/// Wraps a key serde in a windowed serde if the keys are windowed.
pub(crate) fn windowed(key: SerdeRef, window: Option<KeyWindow>) -> SerdeRef {
    match window {
        None => key,
        Some(KeyWindow::Session) => SessionWindowedSerde::of(key),
        Some(KeyWindow::Hopping(size) | KeyWindow::Tumbling(size)) => {
            TimeWindowedSerde::of(key, size)
        }
    }
}

/// Returns a key's columns and window.
pub(crate) fn split_key(key: Nullable<'_>) -> (&[Datum], Option<Window>) {
    if let Some(columns) = RowValue::columns(key) {
        return (columns, None);
    }
    match key.and_then(Value::get::<WindowedKey>) {
        Some(windowed) => {
            (RowValue::columns(Some(&windowed.key)).unwrap_or_default(), Some(windowed.window))
        }
        None => (&[], None),
    }
}
