//! Detects the values that a sink's format reads back differently.
//!
//! `DELIMITED` reads an empty string as NULL. Protobuf and Avro replace NULL with a default if their
//! schema cannot hold it. Only rows that have such a value are deserialized and compared.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use crate::catalog::Source;
use crate::datum::{Datum, Row};
use crate::environment::QueryEnvironment;
use crate::formats::FormatKind;
use crate::formats::codec::{Codec, CodecRef};
use crate::parser::syntax::SourceKind;
use crate::types::{Column, ColumnRole};

/// Wraps the codec for a sink's key or value, so that it reports each row that the format changes.
pub(super) fn checked(
    codec: CodecRef,
    sink: &Source,
    role: &ColumnRole,
    environment: &QueryEnvironment,
) -> CodecRef {
    let is_key = *role == ColumnRole::Key;
    let format = if is_key { sink.format.key.kind } else { sink.format.value.kind };
    let is_at_risk = match format {
        FormatKind::Delimited => is_empty,
        FormatKind::Protobuf | FormatKind::ProtobufNosr | FormatKind::Avro => contains_null,
        _ => return codec,
    };
    let columns: Vec<_> =
        sink.columns.iter().filter(|column| column.role == *role).cloned().collect();
    Arc::new(CheckedCodec {
        codec,
        format,
        is_at_risk,
        columns,
        is_table_key: is_key && sink.kind == SourceKind::Table,
        topic: sink.format.topic.clone(),
        environment: environment.clone(),
    })
}

struct CheckedCodec {
    codec: CodecRef,
    format: FormatKind,
    is_at_risk: fn(&Datum) -> bool,
    columns: Vec<Column>,
    /// A table's changed key is not written, because it would overwrite or delete another key's row.
    is_table_key: bool,
    topic: String,
    environment: QueryEnvironment,
}

impl CheckedCodec {
    fn changed_column(&self, row: &[Datum], written: &Bytes) -> Option<&Column> {
        let first = row.iter().position(self.is_at_risk)?;
        // Whoever reads an unreadable record reports it.
        let read = self.codec.read(written).ok()?;
        let is_changed =
            |index: &usize| (self.is_at_risk)(&row[*index]) && read.get(*index) != row.get(*index);
        self.columns.get((first..row.len()).find(is_changed)?)
    }
}

impl Codec for CheckedCodec {
    fn write(&self, row: &[Datum]) -> Result<Bytes, String> {
        let written = self.codec.write(row)?;
        let Some(Column { name, .. }) = self.changed_column(row, &written) else {
            return Ok(written);
        };
        let Self { format, topic, .. } = self;
        let change = if *format == FormatKind::Delimited {
            "an empty value as NULL"
        } else {
            "NULL as a default value"
        };
        let message = format!(
            "In column `{name}` of {topic}, the {format} format reads {change}. Replace that value in \
             the query, or use another format, such as JSON."
        );
        if self.is_table_key {
            return Err(message);
        }
        self.environment.report(message, None);
        Ok(written)
    }

    fn write_into(&self, row: &[Datum], out: &mut BytesMut) -> Result<bool, String> {
        if row.iter().any(self.is_at_risk) { Ok(false) } else { self.codec.write_into(row, out) }
    }

    fn read(&self, bytes: &Bytes) -> Result<Row, String> {
        self.codec.read(bytes)
    }
}

fn is_empty(value: &Datum) -> bool {
    match value {
        Datum::String(text) => text.is_empty(),
        Datum::Bytes(bytes) => bytes.is_empty(),
        _ => false,
    }
}

fn contains_null(value: &Datum) -> bool {
    match value {
        Datum::Array(elements) => elements.iter().any(contains_null),
        Datum::Map(entries) => entries.keys().chain(entries.values()).any(contains_null),
        Datum::Struct(fields) => fields.iter().any(|(_, value)| contains_null(value)),
        other => other.is_null(),
    }
}
