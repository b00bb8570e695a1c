//! Converts records to table rows, adding columns as new schemas appear. No record or schema is
//! rejected: a record that cannot be decoded becomes a row with its raw bytes and the error.

pub mod avro;
mod bounds;
mod conversion;
mod decoder;
mod error;
mod evolve;
mod json_schema;
mod layout;
mod legacy;
mod placement;
mod plan;
mod protobuf;
mod source_table;

use std::collections::HashMap;

use ottla_file_formats::parquet::Value;
pub use ottla_registry::decoding::Budget;
use ottla_registry::framing::{Framed, SchemaId, VALUE_HEADER};
use ottla_registry::schema::ParsedSchema;
use ottla_registry::schema::avro::binary::TopLevelBytes;

use self::decoder::{Change, Decoders};
use self::error::RowError;
pub use self::error::SchemaError;
pub use self::layout::{Columns, ERROR, KAFKA, initial_schema};
use self::layout::{Layout, error_field, value_field};
pub use self::legacy::{LAST_LEGACY_ID, LEGACY_AVRO_BYTES, has_legacy_avro_bytes, last_legacy_id};
pub use self::placement::Placement;
pub use self::source_table::SourceTable;
use crate::record::{Mode, Record, Source, WriteMode};

/// Maximum number of cached schemas. The cache is cleared when it is full.
const SCHEMAS_MAX: usize = 1000;

/// The effect of a record on the table.
#[derive(Debug)]
pub enum RecordEffect {
    /// A row with a value for each current column.
    Row(Vec<Value>),
    /// The row for a record that cannot be decoded, and the error if it is safe to log.
    Bad(Vec<Value>, Option<String>),
    /// Deletes the row with the record's key.
    Deletion,
    /// Deletes all earlier rows.
    Truncation,
}

/// Converts a topic's records to rows.
#[derive(Debug)]
pub struct RowConverter {
    pub columns: Columns,
    pub has_legacy_avro_bytes: bool,
    pub source_table: SourceTable,
    mode: Mode,
    write_mode: WriteMode,
    schemas: HashMap<SchemaId, Result<Decoders, String>>,
    tombstone: Layout,
    raw: Layout,
    bad: Layout,
}

impl RowConverter {
    pub fn new(
        columns: Columns,
        source: &Source,
        has_legacy_avro_bytes: bool,
        source_table: SourceTable,
    ) -> Self {
        Self {
            columns,
            has_legacy_avro_bytes,
            source_table,
            mode: source.mode,
            write_mode: source.write_mode,
            schemas: HashMap::new(),
            tombstone: Layout::built_in(None),
            raw: Layout::built_in(Some(value_field())),
            bad: Layout::built_in(Some(error_field())),
        }
    }

    pub fn missing_schema(&self, record: &Record<'_>) -> Option<SchemaId> {
        let id = framed(record).filter(|_| self.mode == Mode::Schema)?.id;
        (!self.schemas.contains_key(&id)).then_some(id)
    }

    pub fn add_schema(&mut self, id: SchemaId, schema: Result<ParsedSchema, String>) {
        if self.schemas.len() >= SCHEMAS_MAX {
            self.schemas.clear();
        }
        let is_envelope = self.write_mode == WriteMode::Debezium;
        self.schemas.insert(id, schema.map(|schema| Decoders::new(schema, is_envelope)));
    }

    pub fn clear_failed_schemas(&mut self) {
        self.schemas.retain(|_, schema| schema.is_ok());
    }

    pub fn convert(&mut self, record: &Record<'_>) -> RecordEffect {
        let Some(value) = record.value else {
            return match (self.write_mode, record.key) {
                (WriteMode::Upsert | WriteMode::Debezium, Some(_)) => RecordEffect::Deletion,
                _ => {
                    RecordEffect::Row(self.columns.built_in_row(&mut self.tombstone, record, None))
                }
            };
        };
        let bytes = || Value::Bytes(value.to_vec());
        if self.mode == Mode::Raw {
            return RecordEffect::Row(self.columns.built_in_row(
                &mut self.raw,
                record,
                Some(bytes()),
            ));
        }
        self.decode(record).unwrap_or_else(|error| {
            let reason = (!error.may_quote_value()).then(|| error.to_string());
            let error = Value::Struct(vec![Value::String(error.to_string()), bytes()]);
            RecordEffect::Bad(self.columns.built_in_row(&mut self.bad, record, Some(error)), reason)
        })
    }

    fn decode(&mut self, record: &Record<'_>) -> Result<RecordEffect, RowError> {
        let framed = framed(record).ok_or(RowError::NoSchemaId)?;
        let with_schema_id = |error| RowError::InSchema { id: framed.id, source: Box::new(error) };
        let decoders = match self.schemas.get_mut(&framed.id) {
            Some(Ok(decoders)) => decoders,
            Some(Err(reason)) => return Err(with_schema_id(RowError::Lookup(reason.clone()))),
            None => return Err(with_schema_id(RowError::NotLookedUp)),
        };
        let top_level_bytes = TopLevelBytes::from_legacy(self.has_legacy_avro_bytes);
        let decoded =
            decoders.decode(framed, &self.columns, top_level_bytes, &mut self.source_table);
        match decoded.map_err(with_schema_id)? {
            Change::Row((layout, values)) => {
                self.columns.row(layout, record, values).map(RecordEffect::Row)
            }
            Change::Deletion if record.key.is_some() => Ok(RecordEffect::Deletion),
            Change::Deletion => Err(RowError::DeletionWithoutKey),
            Change::Truncation => Ok(RecordEffect::Truncation),
        }
    }
}

fn framed<'a>(record: &Record<'a>) -> Option<Framed<'a>> {
    let header = record.headers.iter().rfind(|(key, _)| *key == VALUE_HEADER.as_bytes());
    Framed::read(header.and_then(|(_, value)| *value), record.value?)
}
