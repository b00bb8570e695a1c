//! A schema in the form that validation needs: the names of its record types, and a validator for
//! their data.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use ottla_registry::json::Json;
use ottla_registry::schema::ParsedSchema;
use ottla_registry::schema::avro::{AvroSchema, Kind};
use ottla_registry::validation::json::JsonValidator;

use crate::content::avro::AvroValidator;
use crate::content::protobuf::ProtobufValidator;
use crate::content::{Checked, Mismatch, Steps};
use crate::source::SchemaText;

/// The estimated memory of a validator per byte of schema text.
const BYTES_PER_TEXT_BYTE: usize = 4;

/// The maximum length of a record name, which becomes part of a URL.
const NAME_BYTES_MAX: usize = 1_000;

/// A schema that is prepared for validation. A schema that cannot be parsed is also represented,
/// so that it is not fetched again for every batch.
pub(crate) struct Schema {
    /// The error continues the phrase "schema ID 7, which".
    format: Result<Format, String>,
    /// True if the data cannot be validated, because a rule has transformed it.
    is_opaque: bool,
    digest: u64,
    estimated_bytes: usize,
}

enum Format {
    Avro {
        name: Option<String>,
        validator: AvroValidator,
    },
    /// The validator's error matters only if content is validated.
    Json {
        title: Option<String>,
        validator: Result<JsonValidator, String>,
    },
    Protobuf(ProtobufValidator),
}

impl Schema {
    pub(crate) fn new(text: &SchemaText) -> Self {
        let parsed = ParsedSchema::parse(text.schema_type, &text.text, &text.dependencies, false);
        let format = parsed.map(|parsed| match parsed {
            ParsedSchema::Avro(schema) => {
                Format::Avro { name: avro_name(&schema), validator: AvroValidator::new(&schema) }
            }
            ParsedSchema::Json(schema) => {
                Format::Json { title: title(&text.text), validator: JsonValidator::new(&schema) }
            }
            ParsedSchema::Protobuf(schema) => Format::Protobuf(ProtobufValidator::new(&schema)),
        });
        let references: usize = text.dependencies.iter().map(|other| other.schema.len()).sum();
        let patterns = match &format {
            Ok(Format::Json { validator: Ok(validator), .. }) => validator.pattern_bytes(),
            _ => 0,
        };
        Self {
            format: format.map_err(|error| format!("cannot be parsed: {error}")),
            is_opaque: text.has_encoding_rules,
            digest: digest(text),
            estimated_bytes: (text.text.len() + references) * BYTES_PER_TEXT_BYTE + patterns,
        }
    }

    /// Returns true if the schema was prepared from this text.
    pub(crate) fn has_text(&self, text: &SchemaText) -> bool {
        self.digest == digest(text)
    }

    pub(crate) fn estimated_bytes(&self) -> usize {
        self.estimated_bytes
    }

    /// Returns the index of a record's type within the schema. For Protobuf, this consumes the
    /// message indexes that follow the schema ID. The other formats have only one type.
    pub(crate) fn record_type(&self, after_id: &mut &[u8]) -> Result<usize, &str> {
        match self.format.as_ref().map_err(String::as_str)? {
            Format::Avro { .. } | Format::Json { .. } => Ok(0),
            Format::Protobuf(validator) => validator
                .select_message(after_id)
                .ok_or("is not followed by the indexes of a message in that Protobuf schema"),
        }
    }

    /// Returns the name from which serializers derive the subject of a record type.
    pub(crate) fn record_name(&self, record_type: usize) -> Result<&str, &str> {
        let name = match self.format.as_ref().map_err(String::as_str)? {
            Format::Avro { name, .. } | Format::Json { title: name, .. } => name.as_deref(),
            Format::Protobuf(validator) => Some(validator.message_name(record_type)),
        };
        name.filter(|name| (1..=NAME_BYTES_MAX).contains(&name.len()))
            .ok_or("has no record name or title for the topic's subject name strategy")
    }

    /// Validates the data of a record type.
    pub(crate) fn validate(&self, record_type: usize, data: &[u8], steps: &mut Steps) -> Checked {
        match &self.format {
            _ if self.is_opaque => Ok(()),
            Ok(Format::Avro { validator, .. }) => validator.validate(data, steps),
            Ok(Format::Json { validator: Ok(validator), .. }) => validator.validate(data, steps),
            Ok(Format::Protobuf(validator)) => validator.validate(record_type, data, steps),
            Ok(Format::Json { validator: Err(reason), .. }) | Err(reason) => {
                Err(Mismatch::new(format_args!("the schema {reason}")))
            }
        }
    }
}

fn avro_name(schema: &AvroSchema) -> Option<String> {
    match schema.kind(schema.root()) {
        Kind::Union(_) => None,
        // Confluent's Python serializer names an unnamed schema after its type.
        kind => {
            Some(kind.named().map_or_else(|| kind.word().to_owned(), |named| named.name.full()))
        }
    }
}

fn title(text: &str) -> Option<String> {
    Some(Json::parse(text).ok()?.as_object()?.get("title")?.as_text()?.to_owned())
}

fn digest(text: &SchemaText) -> u64 {
    let mut hasher = DefaultHasher::new();
    (text.schema_type, &text.text, text.has_encoding_rules).hash(&mut hasher);
    for dependency in &text.dependencies {
        (&dependency.name, &dependency.schema).hash(&mut hasher);
    }
    hasher.finish()
}
