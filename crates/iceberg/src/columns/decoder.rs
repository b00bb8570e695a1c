//! Decodes a writer schema's values into row fields.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use ottla_file_formats::parquet::Value;
use ottla_registry::framing::Framed;
use ottla_registry::schema::ParsedSchema;
use ottla_registry::schema::avro::binary::{self, Reader, TopLevelBytes};
use prost_reflect::MessageDescriptor;

use super::error::{RowError, SchemaError};
use super::layout::{Columns, Layout, VALUE};
use super::legacy::LegacyColumns;
use super::source_table::SourceTable;
use super::{avro, json_schema, protobuf};
use crate::metadata::{Field, Type};

/// A schema, with a decoder for each Protobuf message seen so far. Other formats have a single
/// decoder.
#[derive(Debug)]
pub struct Decoders {
    schema: ParsedSchema,
    is_envelope: bool,
    by_message: HashMap<Vec<usize>, Decoder>,
}

#[derive(Debug)]
struct Decoder {
    format: Format,
    envelope: Option<Envelope>,
    layout: Layout,
}

#[derive(Debug)]
enum Format {
    Avro(binary::Layout, avro::DecodeStep),
    Json(json_schema::DecodeStep),
    Protobuf(MessageDescriptor, Type),
}

/// The field indexes in a Debezium envelope.
#[derive(Debug)]
struct Envelope {
    operation: usize,
    after: usize,
    /// The index of `source`, and the indexes in it of the parts of the table's name.
    source: Option<(usize, Vec<usize>)>,
}

/// The change that a value describes.
pub enum Change<Row> {
    Row(Row),
    Deletion,
    Truncation,
}

impl Decoders {
    pub fn new(schema: ParsedSchema, is_envelope: bool) -> Self {
        Self { schema, is_envelope, by_message: HashMap::new() }
    }

    /// Decodes a value. A row consists of its layout and its values in layout order.
    pub fn decode(
        &mut self,
        framed: Framed<'_>,
        columns: &Columns,
        top_level_bytes: TopLevelBytes,
        source_table: &mut SourceTable,
    ) -> Result<Change<(&mut Layout, Vec<Value>)>, RowError> {
        let (message, bytes) = match self.schema {
            ParsedSchema::Protobuf(_) => framed.message().ok_or(RowError::NoMessageIndexes)?,
            _ => (Vec::new(), framed.data()),
        };
        let decoder = match self.by_message.entry(message) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(vacant) => {
                let decoder = Decoder::new(&self.schema, vacant.key(), self.is_envelope, columns)?;
                vacant.insert(decoder)
            }
        };
        let value = decoder.format.read(bytes, top_level_bytes)?;
        let change = match &decoder.envelope {
            Some(envelope) => envelope.unwrap_row(value, source_table)?,
            None => Change::Row(value),
        };
        Ok(match change {
            Change::Row(Value::Struct(values)) => Change::Row((&mut decoder.layout, values)),
            Change::Row(other) => Change::Row((&mut decoder.layout, vec![other])),
            Change::Deletion => Change::Deletion,
            Change::Truncation => Change::Truncation,
        })
    }
}

impl Decoder {
    fn new(
        schema: &ParsedSchema,
        message: &[usize],
        is_envelope: bool,
        columns: &Columns,
    ) -> Result<Self, SchemaError> {
        let (kind, format) = match schema {
            ParsedSchema::Avro(schema) => avro::plan(schema)
                .map(|(kind, step)| (kind, Format::Avro(schema.layout().clone(), step)))?,
            ParsedSchema::Json(schema) => {
                let legacy = LegacyColumns::new(columns, is_envelope);
                json_schema::plan(schema, legacy).map(|(kind, step)| (kind, Format::Json(step)))?
            }
            ParsedSchema::Protobuf(schema) => {
                let missing = || SchemaError::NoSuchMessage { indexes: message.to_vec() };
                let message = schema.message_at(message).ok_or_else(missing)?;
                let kind = protobuf::plan(schema, &message)?;
                (kind.clone(), Format::Protobuf(message, kind))
            }
        };
        let mut fields = into_fields(Field::optional(VALUE, kind));
        let envelope = is_envelope.then(|| Envelope::find(&fields)).transpose()?;
        if let Some(envelope) = &envelope {
            fields = into_fields(fields.swap_remove(envelope.after));
        }
        Ok(Self { format, envelope, layout: Layout::for_writer_schema(fields) })
    }
}

/// Returns a struct's fields. Any other value becomes a single field and keeps its conversion.
fn into_fields(field: Field) -> Vec<Field> {
    match field.kind {
        Type::Struct { fields } => fields,
        kind => vec![Field { other: field.other, ..Field::optional(VALUE, kind) }],
    }
}

impl Format {
    fn read(&self, bytes: &[u8], top_level_bytes: TopLevelBytes) -> Result<Value, RowError> {
        match self {
            Self::Avro(layout, step) => {
                let mut reader = Reader::new(layout, bytes, top_level_bytes);
                reader.read_all(|node| avro::value(step, node)).map_err(RowError::InvalidAvro)
            }
            Self::Json(step) => json_schema::read(step, bytes),
            Self::Protobuf(message, kind) => protobuf::read(message, kind, bytes),
        }
    }
}

impl Envelope {
    fn find(fields: &[Field]) -> Result<Self, SchemaError> {
        let vacant = |name: &'static str| {
            fields
                .iter()
                .position(|field| field.name == name)
                .ok_or(SchemaError::NotAnEnvelope { name })
        };
        let source = vacant("source").ok().and_then(|index| {
            let Type::Struct { fields } = &fields[index].kind else { return None };
            let part = |name| fields.iter().position(|field| field.name == name);
            Some((index, ["db", "schema", "table"].into_iter().filter_map(part).collect()))
        });
        Ok(Self { operation: vacant("op")?, after: vacant("after")?, source })
    }

    /// Returns an event's change, and notes its table.
    fn unwrap_row(
        &self,
        envelope: Value,
        source_table: &mut SourceTable,
    ) -> Result<Change<Value>, RowError> {
        let Value::Struct(mut values) = envelope else {
            return Err(RowError::NullEnvelope);
        };
        if let Some((index, parts)) = &self.source
            && let Value::Struct(source) = &values[*index]
        {
            let parts = parts.iter().filter_map(|part| match &source[*part] {
                Value::String(part) => Some(part.as_str()),
                _ => None,
            });
            source_table.observe(Vec::from_iter(parts).join("."));
        }
        let after = std::mem::replace(&mut values[self.after], Value::Null);
        match (&values[self.operation], after) {
            (Value::String(operation), _) if operation == "d" => Ok(Change::Deletion),
            (Value::String(operation), _) if operation == "t" => Ok(Change::Truncation),
            (Value::String(operation), Value::Null) => {
                Err(RowError::OperationWithoutRow { operation: operation.clone() })
            }
            (_, Value::Null) => Err(RowError::EmptyEnvelope),
            (_, after) => Ok(Change::Row(after)),
        }
    }
}
