//! Keys and values into text.

use bytes::Bytes;
use ottla_client::RecordHeader;
use ottla_java::json::{Json, count_values};
use ottla_registry::framing::{Framed, SchemaId};
use ottla_registry::schema::ParsedSchema;
use ottla_serializers::{Field, framing, protobuf};

use super::avro;
use super::record::{Content, Part};
use super::schemas::Schemas;

/// A parsed JSON value takes tens of bytes, so a document with more values is shown as text.
const JSON_VALUES_MAX: usize = 250_000;

/// The way in which bytes are read as text, or text is written as bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// By a schema if there is one, else as JSON, text or bytes.
    #[default]
    Auto,
    Text,
    Json,
    Hex,
}

impl Format {
    /// The format of this name; the default for the empty one.
    ///
    /// # Errors
    /// There is none.
    pub fn parse(name: &str) -> Result<Self, String> {
        match name {
            "" | "auto" => Ok(Self::Auto),
            "text" => Ok(Self::Text),
            "json" => Ok(Self::Json),
            "hex" => Ok(Self::Hex),
            _ => Err(format!("{name} is no format: there are auto, text, json and hex")),
        }
    }
}

/// Decodes a key or a value. One that does not fit its format stays, with the reason.
pub(super) async fn decode(
    bytes: Option<&Bytes>,
    headers: &[RecordHeader],
    format: Format,
    schemas: &mut Schemas,
) -> Part {
    let Some(bytes) = bytes else { return part(Content::Null, &[]) };
    let decoded = match format {
        Format::Auto => match framed(schemas.field(), headers, bytes) {
            Some(framed) => by_schema(framed, bytes, schemas).await,
            None => Ok(guess(bytes)),
        },
        Format::Text => std::str::from_utf8(bytes)
            .map(|text| part(Content::Text(text.to_owned()), bytes))
            .map_err(|error| format!("not text: {error}")),
        Format::Json => json(bytes).map(|json| part(Content::Json(json), bytes)),
        Format::Hex => Ok(part(Content::Bytes(bytes.clone()), bytes)),
    };
    decoded.unwrap_or_else(|problem| Part {
        problem: Some(problem),
        ..part(Content::text_or_bytes(bytes), bytes)
    })
}

/// Splits the id of a schema off the data, if there is one that a registry could have given.
pub(super) fn framed<'a>(
    field: Field,
    headers: &'a [RecordHeader],
    bytes: &'a [u8],
) -> Option<Framed<'a>> {
    let header = headers.iter().rfind(|header| *header.key == *field.id_header().as_bytes());
    let framed = Framed::read(header.and_then(|header| header.value.as_deref()), bytes)?;
    (!matches!(framed.id, SchemaId::Id(..=0))).then_some(framed)
}

/// Reads bytes without a schema: as an object or an array of JSON, as text, or as they are.
pub(super) fn guess(bytes: &Bytes) -> Part {
    let content = nested_json(bytes).map_or_else(|| Content::text_or_bytes(bytes), Content::Json);
    part(content, bytes)
}

async fn by_schema(
    framed: Framed<'_>,
    bytes: &[u8],
    schemas: &mut Schemas,
) -> Result<Part, String> {
    let schema = match schemas.find(framed.id).await {
        Ok(schema) => schema,
        // Data of a JSON Schema can be read without it.
        Err(problem) => {
            return Ok(part(Content::Json(nested_json(framed.data()).ok_or(problem)?), bytes));
        }
    };
    let value = read(&schema.parsed, framed);
    let value =
        value.map_err(|problem| format!("does not fit the schema {}: {problem}", framed.id))?;
    let schema = schema.id.map(|id| (schema.parsed.schema_type(), id));
    Ok(Part { schema, ..part(Content::Json(value), bytes) })
}

fn read(schema: &ParsedSchema, framed: Framed<'_>) -> Result<Json, String> {
    match schema {
        ParsedSchema::Avro(schema) => avro::read(schema, framed.data()),
        ParsedSchema::Json(_) => json(framed.data()),
        ParsedSchema::Protobuf(schema) => {
            let text = framing::message(framed).and_then(|(indexes, data)| {
                protobuf::decode_as_declared(protobuf::message_at(schema, &indexes)?, data)
            });
            json(text.map_err(|error| error.to_string())?.as_bytes())
        }
    }
}

fn nested_json(bytes: &[u8]) -> Option<Json> {
    let is_nested = matches!(bytes.trim_ascii_start().first(), Some(b'{' | b'['));
    is_nested.then(|| json(bytes).ok()).flatten()
}

pub(super) fn json(bytes: &[u8]) -> Result<Json, String> {
    if count_values(bytes) > JSON_VALUES_MAX {
        return Err(format!("the JSON has more than {JSON_VALUES_MAX} values"));
    }
    Json::parse_exact(bytes).map_err(|problem| format!("not JSON: {problem}"))
}

fn part(content: Content, bytes: &[u8]) -> Part {
    Part { content, size: bytes.len(), schema: None, problem: None }
}
