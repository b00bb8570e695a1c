//! The codec interface, which serializes and deserializes rows.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ottla_registry::framing::Framed;

use super::{
    Format, FormatKind, avro, delimited, json_schema, json_text, plain, protobuf, schema_changes,
};
use crate::batch::ValueRef;
use crate::datum::{Datum, Row};
use crate::error::Result;
use crate::schemas::Schemas;
use crate::types::SqlType;

/// Number of columns that a source may append to a deserialized row. Reserving the capacity avoids
/// reallocating each row.
pub(super) const ADDED_COLUMNS: usize = 6;

/// Writes and reads key or value columns.
pub trait Codec: Send + Sync {
    /// Serializes a row.
    fn write(&self, row: &[Datum]) -> std::result::Result<Bytes, String>;

    /// Appends a serialized row to a buffer, which saves an allocation. Returns false if the caller
    /// must use [`write`](Self::write) instead.
    fn write_into(&self, _row: &[Datum], _out: &mut BytesMut) -> std::result::Result<bool, String> {
        Ok(false)
    }

    /// Appends a single-column row to a buffer. Returns false if the caller must use
    /// [`write`](Self::write) instead.
    fn write_single_column(&self, _value: ValueRef<'_>, _out: &mut BytesMut) -> bool {
        false
    }

    /// Returns false if the writer schema has no field for this column, so that
    /// [`write`](Self::write) fails unless the column is null.
    fn has_field(&self, _column: &str) -> bool {
        true
    }

    /// Checks a serialized row against the constraints of the writer schema that
    /// [`write`](Self::write) does not enforce, as a broker that validates content does.
    fn validate(&self, _written: &[u8]) -> std::result::Result<(), String> {
        Ok(())
    }

    /// Returns the codec if it is the plain `JSON` codec, which also reads and writes vectors.
    fn as_json(&self) -> Option<&json_text::JsonCodec> {
        None
    }

    /// Borrows the value of a single-column row, which is never null. Returns `None` if the caller
    /// must use [`read`](Self::read) instead, which also reports any error.
    fn borrow_single_column<'a>(&self, _bytes: &'a [u8]) -> Option<ValueRef<'a>> {
        None
    }

    /// Deserializes the value of a single-column row. Returns `None` if the caller must use
    /// [`read`](Self::read) instead.
    fn read_single_column(&self, _bytes: &Bytes) -> Option<std::result::Result<Datum, String>> {
        None
    }

    /// Deserializes a row.
    fn read(&self, bytes: &Bytes) -> std::result::Result<Row, String>;

    /// Deserializes a row. `_id` is the value of the record's schema ID header, if present.
    fn read_with_id(&self, _id: Option<&[u8]>, bytes: &Bytes) -> std::result::Result<Row, String> {
        self.read(bytes)
    }

    /// Deserializes a row and sets its unused columns to null. Unused columns are still validated,
    /// unless the format has schemas that can evolve.
    fn read_columns(
        &self,
        id: Option<&[u8]>,
        bytes: &Bytes,
        is_used: &dyn Fn(usize) -> bool,
    ) -> std::result::Result<Row, String> {
        let mut row = self.read_with_id(id, bytes)?;
        let unused = row.iter_mut().enumerate().filter(|(index, _)| !is_used(*index));
        unused.for_each(|(_, value)| *value = Datum::Null);
        Ok(row)
    }

    /// Like [`read_columns`](Self::read_columns), but the row is empty if no column is used.
    fn read_used(
        &self,
        id: Option<&[u8]>,
        bytes: &Bytes,
        used: &[bool],
    ) -> std::result::Result<Row, String> {
        let row = self.read_columns(id, bytes, &|index| used.get(index) != Some(&false))?;
        Ok(if used.contains(&true) { row } else { Row::new() })
    }

    /// Reads a record that [`read_used`](Self::read_used) has rejected. Returns `None` unless all of
    /// its faults are in the unused columns.
    fn recover_used(&self, _id: Option<&[u8]>, _bytes: &Bytes, _used: &[bool]) -> Option<Row> {
        None
    }
}

/// Reads a row from text, unless the row depends on the bytes that are not valid UTF-8.
pub(super) fn read_despite_encoding(
    bytes: &[u8],
    read: impl Fn(&str) -> Option<Row>,
) -> Option<Row> {
    if let Ok(text) = str::from_utf8(bytes) {
        return read(text);
    }
    // A row that is the same under two different repairs contains no repaired character. With
    // Latin-1 as one of them, this also catches a damaged name of a used column.
    let mut latin1 = String::new();
    for chunk in bytes.utf8_chunks() {
        latin1.push_str(chunk.valid());
        latin1.extend(chunk.invalid().iter().copied().map(char::from));
    }
    let row = read(&latin1)?;
    (read(&String::from_utf8_lossy(bytes))? == row).then_some(row)
}

/// A shared codec.
pub type CodecRef = Arc<dyn Codec>;

/// The columns that a codec serializes.
pub struct Layout<'a> {
    /// Names and types in order.
    pub columns: &'a [(String, SqlType)],
    /// Whether a single column is serialized unwrapped.
    pub is_unwrapped: bool,
    /// The schema's subject in the registry.
    pub subject: &'a str,
}

/// Creates the codec for key or value columns.
pub fn codec(format: &Format, layout: &Layout<'_>, schemas: &Arc<dyn Schemas>) -> Result<CodecRef> {
    let columns = layout.columns.to_vec();
    let is_unwrapped = layout.is_unwrapped;
    let codec: CodecRef = match format.kind {
        FormatKind::None => Arc::new(plain::NoneCodec),
        FormatKind::Kafka => Arc::new(plain::KafkaCodec::new(columns)),
        FormatKind::Delimited => Arc::new(delimited::DelimitedCodec::new(columns, format)?),
        FormatKind::Json => Arc::new(json_text::JsonCodec::new(columns, is_unwrapped)),
        FormatKind::JsonSr => Arc::new(json_schema::JsonSchemaCodec::new(layout, format, schemas)?),
        FormatKind::Avro => Arc::new(avro::AvroCodec::new(layout, format, schemas)?),
        FormatKind::Protobuf | FormatKind::ProtobufNosr => {
            Arc::new(protobuf::ProtobufCodec::new(layout, format, schemas)?)
        }
    };
    Ok(schema_changes::guard(codec, format, layout, schemas))
}

/// Adds Confluent's framing, which prefixes the body with a zero byte and the schema ID.
pub fn add_framing(id: u32, body: &[u8]) -> Bytes {
    [&[0][..], &id.to_be_bytes(), body].concat().into()
}

/// Extracts the body and its schema ID. The ID is either in a record header or in a prefix of the
/// body.
pub fn parse_framing<'a>(
    header: Option<&'a [u8]>,
    bytes: &'a [u8],
) -> std::result::Result<Framed<'a>, String> {
    Framed::read(header, bytes).ok_or_else(|| "Unknown magic byte!".to_owned())
}
