//! The `PROTOBUF` and `PROTOBUF_NOSR` formats. Generated messages match those of Kafka Connect.

mod client_schema;
mod describe;
mod evolution;
mod oneof;
mod values;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use ottla_registry::decoding::{Budget, decode_message};
use ottla_registry::framing::{Framed, SchemaId, write_indexes};
use ottla_registry::model::Model;
use ottla_registry::schema::protobuf::ProtobufSchema;
use protox::prost_reflect::MessageDescriptor;
use protox::prost_reflect::prost::Message as _;

use super::codec::{Codec, Layout, add_framing, parse_framing};
use super::infer::root_type;
use super::reader_schema::EarlierVersions;
use super::registered::{datum_to_row, row_to_datum, writer_schema};
use super::text_encoding::TextEncoding;
use super::{FULL_SCHEMA_NAME, Format, FormatKind};
use crate::datum::{Datum, Row};
use crate::error::{Error, Result, refuse};
use crate::schemas::{self, NO_SCHEMA, RegisteredSchema, Schemas};
use crate::types::Columns;
use crate::types::SqlType;
use crate::version::PlanVersion;
pub use client_schema::client_schema;
pub use describe::generate_schema;
use evolution::ReaderFields;
use oneof::StructNames;
use values::{ReaderView, decode, encode};

type CodecResult<T> = std::result::Result<T, String>;

const UNKNOWN_INDEX: &str = "the message has an unknown index";
/// Name prefix for the messages that wrap a list or map nested in another list or map.
pub(super) const COLLECTION: &str = "Collection";
/// The well-known message that wraps a list of JSON values.
pub(super) const LIST_VALUE: &str = "google.protobuf.ListValue";

/// Returns the message with this name, or the first message if no name is given.
fn find_message(schema: &ProtobufSchema, name: Option<&str>) -> CodecResult<MessageDescriptor> {
    let mut messages = schema.file().messages();
    let found = match name {
        Some(name) => {
            messages.find(|message| message.full_name() == name || message.name() == name)
        }
        None => messages.next(),
    };
    found.ok_or_else(|| format!("the schema has no message {}", name.unwrap_or_default()))
}

pub(super) fn parse(schema: &RegisteredSchema) -> CodecResult<ProtobufSchema> {
    ProtobufSchema::parse(&schema.text, &schema.dependencies).map_err(|error| error.to_string())
}

/// Returns the columns of the message with this name, or of the first message.
pub fn infer(
    schema: &RegisteredSchema,
    name: Option<&str>,
    version: PlanVersion,
) -> Result<Columns> {
    let parsed = parse(schema).map_err(Error::new)?;
    let message = find_message(&parsed, name).map_err(Error::new)?;
    match root_type(&Model::from_protobuf(&message, Some(&parsed)), version)? {
        Some(SqlType::Struct(fields)) if !fields.is_empty() || message.fields().len() == 0 => {
            Ok(fields)
        }
        Some(SqlType::Struct(_)) | None => {
            refuse!("The message {} contains only recursive fields", message.full_name())
        }
        Some(wrapped) => Ok(vec![("value".to_owned(), wrapped)]),
    }
}

/// Codec for the `PROTOBUF` and `PROTOBUF_NOSR` formats.
pub struct ProtobufCodec {
    columns: Vec<(String, SqlType)>,
    view: ReaderView,
    name: Option<String>,
    encoding: TextEncoding,
    writer: Option<(Option<u32>, MessageDescriptor)>,
    /// The message that `PROTOBUF_NOSR` records are read with.
    reader: Option<MessageDescriptor>,
    /// Why the writer schema cannot be used for writing, if applicable.
    write_error: Option<String>,
    schemas: Arc<dyn Schemas>,
    readers: Mutex<HashMap<SchemaId, Arc<ProtobufSchema>>>,
}

impl ProtobufCodec {
    /// Creates a codec for the given columns.
    pub fn new(layout: &Layout<'_>, format: &Format, schemas: &Arc<dyn Schemas>) -> Result<Self> {
        let name = format.property(FULL_SCHEMA_NAME);
        let mut write_error = None;
        let generate_message = |layout: &Layout<'_>| {
            let schema = ProtobufSchema::parse(&generate_schema(layout, format), &[])
                .map_err(|error| Error::new(error.to_string()))?;
            find_message(&schema, name).map_err(Error::new)
        };
        let mut reader = None;
        let mut readers = HashMap::new();
        let mut earlier = EarlierVersions::default();
        let writer = match format.kind {
            FormatKind::ProtobufNosr => {
                let columns = &widen_columns(layout.columns);
                reader = Some(generate_message(&Layout { columns, ..*layout })?);
                Some((None, generate_message(layout)?))
            }
            _ => match writer_schema(format, layout.subject, &**schemas)? {
                Some(schema) => {
                    write_error.clone_from(&schema.restrictions.writes);
                    earlier = EarlierVersions::find(format, layout, &schema, &**schemas)?;
                    let parsed = parse(&schema).map_err(Error::new)?;
                    let message = find_message(&parsed, name).map_err(Error::new)?;
                    if schema.restrictions.reads.is_none() {
                        // Records with this schema then have the same descriptors, and lack nothing.
                        readers.insert(SchemaId::Id(schema.id.cast_signed()), Arc::new(parsed));
                    }
                    Some((Some(schema.id), message))
                }
                None => None,
            },
        };
        let message_of = |schema| find_message(&parse(schema).ok()?, name).ok();
        let latest = writer.as_ref().map(|(_, message)| message.clone());
        let widest = earlier.widest.as_ref().and_then(message_of);
        let structs = StructNames::new(layout.columns, widest.as_ref().or(latest.as_ref()));
        let versions = latest.filter(|_| reader.is_none()).into_iter();
        let versions = versions.chain(earlier.all.iter().filter_map(message_of));
        let view = ReaderView { structs, fields: ReaderFields::new(layout.columns, versions) };
        Ok(Self {
            columns: layout.columns.to_vec(),
            view,
            name: name.map(str::to_owned),
            encoding: TextEncoding::for_format(format),
            writer,
            reader,
            write_error,
            schemas: schemas.clone(),
            readers: Mutex::new(readers),
        })
    }

    fn reader(&self, id: SchemaId) -> CodecResult<Arc<ProtobufSchema>> {
        let mut readers = self.readers.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(reader) = readers.get(&id) {
            return Ok(reader.clone());
        }
        let schema = schemas::find(&*self.schemas, id)?;
        let reader = Arc::new(parse(&schema)?);
        readers.insert(id, reader.clone());
        Ok(reader)
    }
}

/// Replaces `INTEGER` with `BIGINT`. Both have the same encoding, and an `int32` field would drop
/// the high bits of a value whose writer has widened the field.
fn widen_columns(columns: &[(String, SqlType)]) -> Columns {
    columns.iter().map(|(name, kind)| (name.clone(), widen(kind))).collect()
}

fn widen(kind: &SqlType) -> SqlType {
    match kind {
        SqlType::Integer => SqlType::Bigint,
        SqlType::Array(element) => SqlType::array(widen(element)),
        SqlType::Map(key, value) => SqlType::map((**key).clone(), widen(value)),
        SqlType::Struct(fields) => SqlType::Struct(widen_columns(fields)),
        other => other.clone(),
    }
}

impl Codec for ProtobufCodec {
    fn has_field(&self, column: &str) -> bool {
        // Without a schema ID, the message was generated from the columns.
        let Some((Some(_), message)) = &self.writer else { return true };
        values::has_field(message, column)
    }

    fn write(&self, row: &[Datum]) -> CodecResult<Bytes> {
        let (id, message) = self.writer.as_ref().ok_or(NO_SCHEMA)?;
        self.write_error.clone().map_or(Ok(()), Err)?;
        let body = encode(message, &row_to_datum(row, &self.columns, false), self.encoding)?
            .encode_to_vec();
        Ok(match id {
            Some(id) => add_framing(*id, &[&encode_message_index(message)[..], &body].concat()),
            None => body.into(),
        })
    }

    fn read(&self, bytes: &Bytes) -> CodecResult<Row> {
        self.read_with_id(None, bytes)
    }

    fn read_with_id(&self, id: Option<&[u8]>, bytes: &Bytes) -> CodecResult<Row> {
        self.read_columns(id, bytes, &|_| true)
    }

    fn read_columns(
        &self,
        id: Option<&[u8]>,
        bytes: &Bytes,
        is_used: &dyn Fn(usize) -> bool,
    ) -> CodecResult<Row> {
        let (message, body) = match &self.reader {
            Some(message) => (message.clone(), &bytes[..]),
            None => {
                let framed = parse_framing(id, bytes)?;
                let schema = self.reader(framed.id)?;
                let (indexes, body) = framed.message().ok_or(UNKNOWN_INDEX)?;
                let message = match &self.name {
                    Some(name) => find_message(&schema, Some(name))?,
                    None => schema.message_at(&indexes).ok_or("an unknown message")?,
                };
                (message, body)
            }
        };
        let value = decode(&decode_message(message, body)?, &self.view);
        let mut budget = Budget::for_input(bytes.len());
        datum_to_row(value, &self.columns, is_used, false, self.encoding, &mut budget)
    }
}

/// Serializes a value with a registered schema: the message index, followed by the message.
/// As in JSON, a string for a `bytes` field is in Base64.
pub fn encode_with(
    schema: &RegisteredSchema,
    name: Option<&str>,
    value: &Datum,
) -> CodecResult<Vec<u8>> {
    let parsed = parse(schema)?;
    let message = find_message(&parsed, name)?;
    Ok([
        encode_message_index(&message),
        encode(&message, value, TextEncoding::Base64)?.encode_to_vec(),
    ]
    .concat())
}

/// Deserializes a record's data, keeping the types and names of its writer schema.
pub fn decode_with(schemas: &dyn Schemas, framed: Framed<'_>) -> CodecResult<Datum> {
    let schema = schemas::find(schemas, framed.id)?;
    let (indexes, body) = framed.message().ok_or(UNKNOWN_INDEX)?;
    let message = parse(&schema)?.message_at(&indexes).ok_or("an unknown message")?;
    Ok(decode(&decode_message(message, body)?, &ReaderView::default()))
}

/// Encodes a message's index in its file: 0 for the first message, and otherwise the index count
/// followed by the index.
fn encode_message_index(message: &MessageDescriptor) -> Vec<u8> {
    let index = message.parent_file().messages().position(|other| other == *message).unwrap_or(0);
    let mut path = Vec::new();
    write_indexes(&[index], &mut path);
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_and_timestamps_are_converted_to_the_unit_of_their_field() {
        let text = r#"syntax = "proto3"; import "google/protobuf/timestamp.proto";
            import "google/type/date.proto";
            message T { google.protobuf.Timestamp v = 1; } message D { google.type.Date v = 1; }"#;
        let schema = ProtobufSchema::parse(text, &[]).expect("valid");
        let write = |name, value| {
            let message = find_message(&schema, Some(name)).expect("the message exists");
            encode(&message, &value, TextEncoding::Utf8).map(|message| message.encode_to_vec())
        };
        for name in ["T", "D"] {
            assert_eq!(write(name, Datum::Date(1)), write(name, Datum::Timestamp(86_400_000)));
        }
        assert!(write("D", Datum::Timestamp(1)).is_err());
    }

    #[test]
    fn index_of_a_late_message_takes_two_bytes() {
        let text: String = (0..71).map(|number| format!("message M{number} {{}} ")).collect();
        let schema = ProtobufSchema::parse(&text, &[]).expect("valid");
        let message = find_message(&schema, Some("M70")).expect("the message exists");
        assert_eq!(encode_message_index(&message), [2, 0x8c, 1]);
    }
}
