//! Serialization formats for key and value columns.

pub mod avro;
pub mod codec;
pub mod delimited;
mod exact;
mod infer;
pub mod json_schema;
pub mod json_text;
mod plain;
pub mod protobuf;
mod reader_schema;
pub mod registered;
mod schema_changes;
pub mod support;
mod text_encoding;

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::error::{Result, refuse};

pub use codec::{Codec, codec};

/// A serialization format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum FormatKind {
    /// No columns and no data.
    None,
    /// A single unwrapped value, in the format of Kafka's built-in serdes.
    Kafka,
    /// Delimiter-separated values.
    Delimited,
    /// JSON.
    Json,
    /// JSON with a schema in the registry.
    JsonSr,
    /// Avro with a schema in the registry.
    Avro,
    /// Protobuf with a schema in the registry.
    Protobuf,
    /// Protobuf with a schema derived from the columns.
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
    /// Returns all formats.
    pub fn all() -> impl Iterator<Item = Self> {
        FORMATS.into_iter().map(|(_, format)| format)
    }

    /// Looks up a format by name, ignoring case.
    pub fn from_name(name: &str) -> Result<Self> {
        let uppercase = name.to_uppercase();
        match FORMATS.iter().find(|(format, _)| *format == uppercase) {
            Some((_, format)) => Ok(*format),
            None if uppercase == "CSV" => refuse!("Unknown format: CSV. Use DELIMITED instead."),
            None => refuse!("Unknown format: {uppercase}"),
        }
    }

    /// Returns the format's name in uppercase.
    pub fn name(self) -> &'static str {
        FORMATS.iter().find(|(_, format)| *format == self).map_or("NONE", |(name, _)| name)
    }

    /// Returns true if the format uses a schema registry.
    pub fn uses_registry(self) -> bool {
        matches!(self, Self::JsonSr | Self::Avro | Self::Protobuf)
    }

    /// Returns true if a single column can optionally be serialized unwrapped.
    pub fn can_unwrap(self) -> bool {
        matches!(self, Self::Json | Self::JsonSr | Self::Avro)
    }

    /// Returns true if a single column is always serialized unwrapped.
    pub fn is_always_unwrapped(self) -> bool {
        matches!(self, Self::Kafka | Self::Delimited | Self::None)
    }
}

impl fmt::Display for FormatKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Format property: the fully qualified name of the record or message.
pub const FULL_SCHEMA_NAME: &str = "fullSchemaName";
/// Format property: the delimiter for the `DELIMITED` format.
pub const DELIMITER: &str = "delimiter";
/// Format property: the ID of the writer schema.
pub const SCHEMA_ID: &str = "schemaId";
/// Format property: how Protobuf represents nulls, `OPTIONAL`, `WRAPPER` or [`EXACT_NULLS`].
pub const NULLABLE: &str = "nullableRepresentation";
/// The value of [`NULLABLE`] that also keeps NULL arrays, maps and elements, and whose field options
/// describe the columns' types.
pub(crate) const EXACT_NULLS: &str = "EXACT";
/// Format property: `bytes` are encoded as in releases before 0.3.0.
pub(crate) const LEGACY_BYTES: &str = "legacyBytes";
/// Format property: the `JSON` columns were inferred from a sample, so other data is reported.
pub(crate) const INFERRED: &str = "inferred";
/// The value of [`INFERRED`] if a value must fit its column. Release 0.4.0 stored `true`.
pub(crate) const INFERRED_EXACTLY: &str = "exact";
/// Format property: the IDs of the schemas from which an undeclared topic's columns were inferred,
/// separated by commas. A record with a later schema must still have the fields that are used.
pub(crate) const INFERRED_SCHEMA_ID: &str = "inferredSchemaId";
/// Format property: the paths by which a view reads an undeclared topic's nested fields, as a JSON
/// array of arrays of names. A column without a path is read as a whole.
pub(crate) const USED_FIELDS: &str = "usedFields";
/// The setting that gives new streams and tables the [`Format::has_legacy_bytes`] encoding.
pub const AVRO_LEGACY_BYTES: &str = "ksql.avro.legacy.bytes";

/// A format with its properties.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Format {
    /// The serialization format.
    #[serde(rename = "format")]
    pub kind: FormatKind,
    /// Format properties by name.
    #[serde(default)]
    pub properties: BTreeMap<String, String>,
}

impl From<FormatKind> for Format {
    fn from(kind: FormatKind) -> Self {
        Self { kind, properties: BTreeMap::new() }
    }
}

impl Format {
    /// Returns the value of a property.
    pub fn property(&self, name: &str) -> Option<&str> {
        self.properties.get(name).map(String::as_str)
    }

    /// Returns true if generated Protobuf schemas have the representation [`EXACT_NULLS`].
    pub(crate) fn has_exact_nulls(&self) -> bool {
        self.property(NULLABLE).is_some_and(|name| name.eq_ignore_ascii_case(EXACT_NULLS))
    }

    /// Returns true if top-level Avro `bytes` have a length prefix, unlike in Confluent's format,
    /// and Avro and Protobuf convert between strings and bytes with Base64.
    pub fn has_legacy_bytes(&self) -> bool {
        self.properties.contains_key(LEGACY_BYTES)
    }

    /// Selects the legacy encoding of Avro and Protobuf `bytes`. Other formats are unaffected.
    pub fn use_legacy_bytes(&mut self) {
        if matches!(self.kind, FormatKind::Avro | FormatKind::Protobuf) {
            self.properties.insert(LEGACY_BYTES.to_owned(), "true".to_owned());
        }
    }

    /// Rejects unsupported properties and invalid property values.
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
