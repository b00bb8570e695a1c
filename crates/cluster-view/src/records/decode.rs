//! Decodes record keys and values for display.

use bytes::Bytes;
use ottla_client::RecordHeader;
use ottla_java::json::{Json, count_values};
use ottla_registry::framing::{Framed, SchemaId};
use ottla_registry::schema::ParsedSchema;
use ottla_serializers::avro::TopLevelBytes;
use ottla_serializers::{Field, framing, protobuf};

use super::avro;
use super::record::{Content, Payload};
use super::schemas::SchemaCache;

/// A parsed JSON value takes tens of bytes, so a document with more values is shown as text.
const JSON_VALUES_MAX: usize = 250_000;

/// The format used to decode bytes to text, or to encode text as bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// Uses the schema if there is one, and otherwise tries JSON, text and raw bytes.
    #[default]
    Auto,
    Text,
    Json,
    Hex,
}

impl Format {
    /// Parses a format name. An empty name selects the default.
    ///
    /// # Errors
    /// Fails if the name is unknown.
    pub fn parse(name: &str) -> Result<Self, String> {
        match name {
            "" | "auto" => Ok(Self::Auto),
            "text" => Ok(Self::Text),
            "json" => Ok(Self::Json),
            "hex" => Ok(Self::Hex),
            _ => Err(format!("{name} is not a valid format: expected auto, text, json or hex")),
        }
    }
}

/// Decodes a key or value. If decoding fails, returns the raw content along with the error.
pub(super) async fn decode(
    bytes: Option<&Bytes>,
    headers: &[RecordHeader],
    format: Format,
    schemas: &mut SchemaCache,
) -> Payload {
    let Some(bytes) = bytes else { return part(Content::Null, &[]) };
    let decoded = match format {
        Format::Auto => match framed(schemas.field(), headers, bytes) {
            Some(framed) => decode_with_schema(framed, bytes, schemas).await,
            None => Ok(detect(bytes)),
        },
        Format::Text => std::str::from_utf8(bytes)
            .map(|text| part(Content::Text(text.to_owned()), bytes))
            .map_err(|error| format!("not text: {error}")),
        Format::Json => json(bytes).map(|json| part(Content::Json(json), bytes)),
        Format::Hex => Ok(part(Content::Bytes(bytes.clone()), bytes)),
    };
    decoded.unwrap_or_else(|problem| Payload {
        error: Some(problem),
        ..part(Content::text_or_bytes(bytes), bytes)
    })
}

/// Splits the schema ID from the payload, if there is a plausible ID.
pub(super) fn framed<'a>(
    field: Field,
    headers: &'a [RecordHeader],
    bytes: &'a [u8],
) -> Option<Framed<'a>> {
    let header = headers.iter().rfind(|header| *header.key == *field.id_header().as_bytes());
    let framed = Framed::read(header.and_then(|header| header.value.as_deref()), bytes)?;
    (!matches!(framed.id, SchemaId::Id(..=0))).then_some(framed)
}

/// Decodes bytes without a schema: as a JSON object or array, as text, or as raw bytes.
pub(super) fn detect(bytes: &Bytes) -> Payload {
    let content = nested_json(bytes).map_or_else(|| Content::text_or_bytes(bytes), Content::Json);
    part(content, bytes)
}

/// Returns whether the bytes are a JSON object or array that parsing alters, because it has
/// duplicate names or unpaired surrogates.
#[must_use]
pub fn is_ambiguous_json(bytes: &[u8]) -> bool {
    let Some(json) = nested_json(bytes) else { return false };
    count_values(format!("{json:#}").as_bytes()) != count_values(bytes)
        || char::decode_utf16(escaped_code_units(bytes)).any(|character| character.is_err())
}

/// Returns the code unit of each `\u` escape in valid JSON, and zero for every other character.
fn escaped_code_units(mut json: &[u8]) -> impl Iterator<Item = u16> {
    std::iter::from_fn(move || {
        let length = match json {
            [b'\\', b'u', ..] => 6,
            [b'\\', ..] => 2,
            _ => 1,
        };
        let token = json.split_off(..length)?;
        let digits = std::str::from_utf8(token.get(2..).unwrap_or_default()).unwrap_or_default();
        Some(u16::from_str_radix(digits, 16).unwrap_or(0))
    })
}

async fn decode_with_schema(
    framed: Framed<'_>,
    bytes: &[u8],
    schemas: &mut SchemaCache,
) -> Result<Payload, String> {
    let schema = match schemas.find(framed.id).await {
        Ok(schema) => schema,
        // JSON Schema data is readable without its schema.
        Err(problem) => {
            return Ok(part(Content::Json(nested_json(framed.data()).ok_or(problem)?), bytes));
        }
    };
    let value = read(&schema.parsed, framed, schemas.top_level_bytes)
        .map_err(|problem| format!("does not fit the schema {}: {problem}", framed.id))?;
    let schema = schema.id.map(|id| (schema.parsed.schema_type(), id));
    Ok(Payload { schema, ..part(Content::Json(value), bytes) })
}

fn read(
    schema: &ParsedSchema,
    framed: Framed<'_>,
    top_level_bytes: TopLevelBytes,
) -> Result<Json, String> {
    match schema {
        ParsedSchema::Avro(schema) => avro::read(schema, framed.data(), top_level_bytes),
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

fn part(content: Content, bytes: &[u8]) -> Payload {
    Payload { content, size: bytes.len(), schema: None, error: None }
}
