//! The properties of a `WITH` clause.

use std::collections::BTreeMap;

use ottla_java::similar::nearest;

use crate::catalog::{KeyWindow, TimestampColumn};
use crate::datum::Datum;
use crate::error::{Result, refuse};
use crate::expression::cast::parse_boolean;
use crate::formats::{
    DELIMITER, FULL_SCHEMA_NAME, Format, FormatKind, LEGACY_BYTES, NULLABLE, SCHEMA_ID,
};
use crate::parser::property;
use crate::parser::query::parse_duration;
use crate::parser::syntax::Properties;

const COMMON_PROPERTIES: [&str; 21] = [
    "KAFKA_TOPIC",
    "FORMAT",
    "KEY_FORMAT",
    "VALUE_FORMAT",
    "PARTITIONS",
    "REPLICAS",
    "RETENTION_MS",
    "TIMESTAMP",
    "TIMESTAMP_FORMAT",
    "WRAP_SINGLE_VALUE",
    "KEY_DELIMITER",
    "VALUE_DELIMITER",
    "KEY_SCHEMA_ID",
    "VALUE_SCHEMA_ID",
    "KEY_SCHEMA_FULL_NAME",
    "VALUE_SCHEMA_FULL_NAME",
    "VALUE_AVRO_SCHEMA_FULL_NAME",
    "KEY_PROTOBUF_NULLABLE_REPRESENTATION",
    "VALUE_PROTOBUF_NULLABLE_REPRESENTATION",
    "SOURCED_BY_CONNECTOR",
    "CLEANUP_POLICY",
];
const SOURCE_PROPERTIES: [&str; 2] = ["WINDOW_TYPE", "WINDOW_SIZE"];

/// Returns the names of all `WITH` clause properties.
pub fn property_names() -> impl Iterator<Item = &'static str> {
    COMMON_PROPERTIES.into_iter().chain(SOURCE_PROPERTIES)
}

/// The validated properties of a statement.
pub(super) struct WithClause<'p>(&'p Properties);

impl<'p> WithClause<'p> {
    /// Rejects unknown and conflicting properties.
    pub fn new(properties: &'p Properties, is_source: bool) -> Result<Self> {
        let known =
            COMMON_PROPERTIES.iter().chain(if is_source { &SOURCE_PROPERTIES[..] } else { &[] });
        for (name, _) in properties {
            if name == "CLEANUP_POLICY" {
                refuse!(
                    "Invalid config variable in the WITH clause: CLEANUP_POLICY.\nThe CLEANUP_POLICY config is automatically inferred based on the type of source (STREAM or TABLE).\nUsers can't set the CLEANUP_POLICY config manually."
                );
            }
            if !known.clone().any(|known| known == name) {
                let hint = nearest(name, known.clone().copied())
                    .map(|suggestion| format!("\nDid you mean {suggestion}?"));
                refuse!(
                    "Invalid config variable(s) in the WITH clause: {name}{}",
                    hint.unwrap_or_default()
                );
            }
        }
        let formats = ["KEY_FORMAT", "VALUE_FORMAT"];
        for name in formats.iter().filter(|name| property(properties, name).is_some()) {
            if property(properties, "FORMAT").is_some() {
                refuse!(
                    "Cannot supply both '{name}' and 'FORMAT' properties, as 'FORMAT' sets both key and value formats. \
                     Either use just 'FORMAT', or use 'KEY_FORMAT' and 'VALUE_FORMAT'."
                );
            }
        }
        Ok(Self(properties))
    }

    /// Returns a property as a string.
    pub fn string(&self, name: &str) -> Option<String> {
        property(self.0, name).map(Datum::to_string)
    }

    /// Returns a property as an integer.
    pub fn integer(&self, name: &str) -> Result<Option<i64>> {
        let Some(text) = self.string(name) else { return Ok(None) };
        match text.parse() {
            Ok(number) => Ok(Some(number)),
            Err(_) => refuse!("Invalid value {text} for property {name}: not a number"),
        }
    }

    /// Returns a property as a boolean.
    pub fn boolean(&self, name: &str) -> Result<Option<bool>> {
        let Some(text) = self.string(name) else { return Ok(None) };
        match parse_boolean(&text) {
            Some(value) => Ok(Some(value)),
            None => refuse!("Invalid value {text} for property {name}: expected true or false"),
        }
    }

    /// Returns the key or value format, or `None` if it is not specified.
    pub fn format(&self, part: &str) -> Result<Option<FormatKind>> {
        let name = self.string(&format!("{part}_FORMAT")).or_else(|| self.string("FORMAT"));
        name.map(|name| FormatKind::from_name(&name)).transpose()
    }

    /// Returns a format with the properties that the clause sets for it.
    pub fn with_properties(
        &self,
        part: &str,
        kind: FormatKind,
        inherited: Option<&Format>,
    ) -> Result<Format> {
        let mut properties: BTreeMap<String, String> = match inherited {
            Some(format) if format.kind == kind => format.properties.clone(),
            _ => BTreeMap::new(),
        };
        properties.remove(SCHEMA_ID);
        properties.remove(LEGACY_BYTES);
        let mut add = |property: &str, name: &str| {
            if let Some(text) = self.string(&format!("{part}_{name}")) {
                properties.insert(
                    property.to_owned(),
                    if property == DELIMITER { text } else { text.trim().to_owned() },
                );
            }
        };
        add(DELIMITER, "DELIMITER");
        add(SCHEMA_ID, "SCHEMA_ID");
        add(FULL_SCHEMA_NAME, "AVRO_SCHEMA_FULL_NAME");
        add(FULL_SCHEMA_NAME, "SCHEMA_FULL_NAME");
        add(NULLABLE, "PROTOBUF_NULLABLE_REPRESENTATION");
        if properties.contains_key(SCHEMA_ID) && !kind.uses_registry() {
            refuse!(
                "{part}_FORMAT should support schema inference when {part}_SCHEMA_ID is provided. Current format is {kind}."
            );
        }
        let format = Format { kind, properties };
        format.check()?;
        Ok(format)
    }

    /// Returns the window type of the keys, if specified.
    pub fn window(&self) -> Result<Option<KeyWindow>> {
        let Some(kind) = self.string("WINDOW_TYPE") else { return Ok(None) };
        let size = self.string("WINDOW_SIZE").map(|size| parse_duration(&size)).transpose()?;
        match (&kind.to_uppercase()[..], size) {
            ("SESSION", None) => Ok(Some(KeyWindow::Session)),
            ("SESSION", Some(_)) => refuse!("WINDOW_SIZE should not be set for SESSION windows."),
            ("HOPPING", Some(size)) => Ok(Some(KeyWindow::Hopping(size))),
            ("TUMBLING", Some(size)) => Ok(Some(KeyWindow::Tumbling(size))),
            (kind @ ("HOPPING" | "TUMBLING"), None) => {
                refuse!(
                    "{kind} windows require WINDOW_SIZE to be provided in the WITH clause. For example: 'WINDOW_SIZE'='10 SECONDS'"
                )
            }
            _ => refuse!("Unknown window type '{kind}'. Expected SESSION, HOPPING or TUMBLING."),
        }
    }

    /// Returns the timestamp column, if specified.
    pub fn timestamp(&self) -> Option<TimestampColumn> {
        let name = self.string("TIMESTAMP")?;
        let name = match name.strip_prefix('`').and_then(|name| name.strip_suffix('`')) {
            Some(exact) => exact.to_owned(),
            None => name.to_uppercase(),
        };
        Some(TimestampColumn { name, format: self.string("TIMESTAMP_FORMAT") })
    }
}
