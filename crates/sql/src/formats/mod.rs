//! Formats: columns of a key or a value as bytes.
//!
//! # Layout
//! - [`codec`]: what a format does with a row; `json_text`, `delimited`, `plain`: formats without schemas
//! - [`registered`]: formats with a schema registry: `avro`, `protobuf`, `json_schema`; `infer`: the columns of their schemas
//! - [`support`]: which columns a format takes

pub mod avro;
pub mod codec;
pub mod delimited;
mod infer;
pub mod json_schema;
pub mod json_text;
mod plain;
pub mod protobuf;
pub mod registered;
pub mod support;

use std::collections::BTreeMap;
use std::fmt;

use crate::error::{Result, refuse};

pub use codec::{Codec, codec};

/// Name of a format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FormatKind {
    /// No columns, no bytes.
    None,
    /// One bare value, as Kafka's own serdes write it.
    Kafka,
    /// Values between commas.
    Delimited,
    /// JSON.
    Json,
    /// JSON with a schema in the registry.
    JsonSr,
    /// Avro with a schema in the registry.
    Avro,
    /// Protobuf with a schema in the registry.
    Protobuf,
    /// Protobuf with a schema made of the columns.
    ProtobufNosr,
}

const FORMATS: [(&str, FormatKind); 8] = [
    ("NONE", FormatKind::None),
    ("KAFKA", FormatKind::Kafka),
    ("DELIMITED", FormatKind::Delimited),
    ("JSON", FormatKind::Json),
    ("JSON_SR", FormatKind::JsonSr),
    ("AVRO", FormatKind::Avro),
    ("PROTOBUF", FormatKind::Protobuf),
    ("PROTOBUF_NOSR", FormatKind::ProtobufNosr),
];

impl FormatKind {
    /// All formats.
    pub fn all() -> impl Iterator<Item = Self> {
        FORMATS.into_iter().map(|(_, format)| format)
    }

    /// Format of that name.
    pub fn named(name: &str) -> Result<Self> {
        let wanted = name.to_uppercase();
        match FORMATS.iter().find(|(format, _)| *format == wanted) {
            Some((_, format)) => Ok(*format),
            None => refuse!("Unknown format: {wanted}"),
        }
    }

    /// Name in upper case.
    pub fn name(self) -> &'static str {
        FORMATS.iter().find(|(_, format)| *format == self).map_or("NONE", |(name, _)| name)
    }

    /// True if the format's schemas are in a schema registry.
    pub fn has_registry(self) -> bool {
        matches!(self, Self::JsonSr | Self::Avro | Self::Protobuf)
    }

    /// True if one column may be written without an object around it.
    pub fn can_unwrap(self) -> bool {
        matches!(self, Self::Json | Self::JsonSr | Self::Avro)
    }

    /// True if one column is always written without anything around it.
    pub fn is_always_bare(self) -> bool {
        matches!(self, Self::Kafka | Self::Delimited | Self::None)
    }
}

impl fmt::Display for FormatKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Properties of a format, such as its delimiter.
pub const FULL_SCHEMA_NAME: &str = "fullSchemaName";
/// Character between values of DELIMITED.
pub const DELIMITER: &str = "delimiter";
/// Schema in the registry that records are written with.
pub const SCHEMA_ID: &str = "schemaId";
/// How Protobuf writes nulls: `OPTIONAL` or `WRAPPER`.
pub const NULLABLE: &str = "nullableRepresentation";

/// A format with its properties.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Format {
    /// Name.
    pub kind: FormatKind,
    /// Properties.
    pub properties: BTreeMap<String, String>,
}

impl From<FormatKind> for Format {
    fn from(kind: FormatKind) -> Self {
        Self { kind, properties: BTreeMap::new() }
    }
}

impl Format {
    /// Value of a property.
    pub fn property(&self, name: &str) -> Option<&str> {
        self.properties.get(name).map(String::as_str)
    }

    /// Refuses properties that the format does not have, or whose values it does not take.
    pub fn check(&self) -> Result<()> {
        let allowed: &[&str] = match self.kind {
            FormatKind::Delimited => &[DELIMITER],
            FormatKind::JsonSr | FormatKind::Avro => &[FULL_SCHEMA_NAME, SCHEMA_ID],
            FormatKind::Protobuf => &[FULL_SCHEMA_NAME, SCHEMA_ID, NULLABLE],
            FormatKind::ProtobufNosr => &[NULLABLE],
            _ => &[],
        };
        let unknown: Vec<_> = self
            .properties
            .keys()
            .map(String::as_str)
            .filter(|name| !allowed.contains(name))
            .collect();
        if !unknown.is_empty() {
            refuse!(
                "{} does not support the following configs: [{}]",
                self.kind,
                unknown.join(", ")
            );
        }
        if self.property(FULL_SCHEMA_NAME).is_some_and(|name| name.trim().is_empty()) {
            let shown: Vec<_> =
                self.properties.iter().map(|(name, value)| format!("{name}={value}")).collect();
            refuse!(
                "fullSchemaName cannot be empty. Format configuration: {{{}}}",
                shown.join(", ")
            );
        }
        delimited::delimiter(self).map(|_| ())
    }
}
