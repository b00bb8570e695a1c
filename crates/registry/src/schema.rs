//! Parsing, canonical form and normalization of the three schema formats.
//!
//! Two schemas are identical if their canonical text and references are equal. Normalization first
//! removes insignificant differences, such as the order of members.

pub mod avro;
pub mod json_schema;
pub mod protobuf;
pub mod tags;

use std::fmt;

use serde::{Deserialize, Serialize};

/// A schema format, serialized with the name that clients use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum SchemaType {
    #[default]
    Avro,
    Json,
    Protobuf,
}

impl SchemaType {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Avro => "AVRO",
            Self::Json => "JSON",
            Self::Protobuf => "PROTOBUF",
        }
    }

    /// Parses a format name. Returns `None` if it is unknown.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        [Self::Avro, Self::Json, Self::Protobuf].into_iter().find(|format| format.name() == name)
    }
}

impl fmt::Display for SchemaType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A referenced schema and its text.
///
/// A list of dependencies contains all transitively referenced schemas, each after its own
/// dependencies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dependency {
    /// The reference name: a file name for Protobuf, a URI for JSON Schema, or a full name for
    /// Avro.
    pub name: String,
    pub schema: String,
}

/// The reason a schema is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidSchema(pub String);

impl InvalidSchema {
    pub(crate) fn new(reason: impl Into<String>) -> Self {
        Self(reason.into())
    }
}

/// A successfully parsed schema.
#[derive(Clone, Debug)]
pub enum ParsedSchema {
    Avro(avro::AvroSchema),
    Json(json_schema::JsonSchema),
    Protobuf(protobuf::ProtobufSchema),
}

impl ParsedSchema {
    /// Parses `text`, resolving its references against `dependencies`.
    ///
    /// Set `new` for a schema that is about to be registered. This enables checks on names,
    /// defaults and types that existing schemas might fail.
    ///
    /// # Errors
    /// Fails if the text is not a valid schema of this format, or a reference cannot be resolved.
    pub fn parse(
        schema_type: SchemaType,
        text: &str,
        dependencies: &[Dependency],
        new: bool,
    ) -> Result<Self, InvalidSchema> {
        Ok(match schema_type {
            SchemaType::Avro => Self::Avro(avro::AvroSchema::parse(text, dependencies, new)?),
            SchemaType::Json => {
                let schema = json_schema::JsonSchema::parse(text, dependencies)?;
                if new {
                    schema.check_patterns()?;
                }
                Self::Json(schema)
            }
            SchemaType::Protobuf => {
                Self::Protobuf(protobuf::ProtobufSchema::parse_as(text, dependencies, new)?)
            }
        })
    }

    #[must_use]
    pub fn schema_type(&self) -> SchemaType {
        match self {
            Self::Avro(_) => SchemaType::Avro,
            Self::Json(_) => SchemaType::Json,
            Self::Protobuf(_) => SchemaType::Protobuf,
        }
    }

    /// Returns the text that the registry stores and serves. It drops anything that the format does
    /// not preserve, such as whitespace.
    #[must_use]
    pub fn canonical_text(&self) -> String {
        match self {
            Self::Avro(schema) => schema.canonical_text(),
            Self::Json(schema) => schema.canonical_text(),
            Self::Protobuf(schema) => schema.canonical_text(),
        }
    }

    /// Returns the normalized text, which is the same for all equivalent schemas.
    #[must_use]
    pub fn normalized_text(&self) -> String {
        match self {
            Self::Avro(schema) => schema.normalized_text(),
            Self::Json(schema) => schema.normalized_text(),
            Self::Protobuf(schema) => schema.normalized_text(),
        }
    }

    /// Returns the text that Ottla 0.1.0 stored for this schema, for formats whose canonical text
    /// has changed since.
    #[must_use]
    pub fn earlier_text(&self, is_normalized: bool) -> Option<String> {
        match self {
            Self::Protobuf(schema) => schema.earlier_text(is_normalized),
            Self::Avro(_) | Self::Json(_) => None,
        }
    }

    /// Returns true if the schema has a top-level field named `name`.
    #[must_use]
    pub fn has_top_level_field(&self, name: &str) -> bool {
        match self {
            Self::Avro(schema) => schema.has_top_level_field(name),
            Self::Json(schema) => schema.has_top_level_field(name),
            Self::Protobuf(schema) => schema.has_top_level_field(name),
        }
    }
}
