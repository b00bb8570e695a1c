//! Checks a new schema for compatibility with earlier versions of its subject.

pub mod avro;
pub mod change;
pub mod json;
pub mod protobuf;
pub mod reserved;

use std::fmt;

use serde::{Deserialize, Serialize};

pub use change::Policy;

use crate::schema::ParsedSchema;

/// A compatibility level.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Level {
    None,
    /// The new schema can read data written with the latest registered schema.
    #[default]
    Backward,
    BackwardTransitive,
    /// The latest registered schema can read data written with the new schema.
    Forward,
    ForwardTransitive,
    Full,
    FullTransitive,
}

impl Level {
    const ALL: [Self; 7] = [
        Self::None,
        Self::Backward,
        Self::BackwardTransitive,
        Self::Forward,
        Self::ForwardTransitive,
        Self::Full,
        Self::FullTransitive,
    ];

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "NONE",
            Self::Backward => "BACKWARD",
            Self::BackwardTransitive => "BACKWARD_TRANSITIVE",
            Self::Forward => "FORWARD",
            Self::ForwardTransitive => "FORWARD_TRANSITIVE",
            Self::Full => "FULL",
            Self::FullTransitive => "FULL_TRANSITIVE",
        }
    }

    /// Parses a level name, ignoring case.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|level| level.name().eq_ignore_ascii_case(name))
    }

    /// Returns true if the level checks all earlier versions, not only the latest.
    #[must_use]
    pub fn is_transitive(self) -> bool {
        matches!(self, Self::BackwardTransitive | Self::ForwardTransitive | Self::FullTransitive)
    }

    fn is_backward(self) -> bool {
        matches!(
            self,
            Self::Backward | Self::BackwardTransitive | Self::Full | Self::FullTransitive
        )
    }

    fn is_forward(self) -> bool {
        matches!(self, Self::Forward | Self::ForwardTransitive | Self::Full | Self::FullTransitive)
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Returns the client-facing messages that explain why `update` is incompatible with `previous` at
/// `level`. The result is empty if the schemas are compatible.
///
/// For a transitive level, call this once for each earlier version, newest first.
#[must_use]
pub fn check(
    level: Level,
    policy: Policy,
    update: &ParsedSchema,
    previous: &ParsedSchema,
) -> Vec<String> {
    if level == Level::None {
        return Vec::new();
    }
    if update.schema_type() != previous.schema_type() {
        return vec!["Incompatible because of different schema type".to_owned()];
    }
    let mut messages = Vec::new();
    if level.is_backward() {
        messages.extend(incompatibility_messages(update, "new", previous, "old", policy));
    }
    if level.is_forward() {
        messages.extend(incompatibility_messages(previous, "old", update, "new", policy));
    }
    messages
}

/// Returns the reasons why `reader` cannot read data written with `writer`.
fn incompatibility_messages(
    reader: &ParsedSchema,
    reader_name: &str,
    writer: &ParsedSchema,
    writer_name: &str,
    policy: Policy,
) -> Vec<String> {
    let differences = match (writer, reader) {
        (ParsedSchema::Avro(writer), ParsedSchema::Avro(reader)) => {
            let found = avro::incompatibilities(reader, writer);
            return found.iter().map(|found| found.describe(reader_name, writer_name)).collect();
        }
        (ParsedSchema::Json(writer), ParsedSchema::Json(reader)) => {
            json::differences(writer, reader, policy)
        }
        (ParsedSchema::Protobuf(writer), ParsedSchema::Protobuf(reader)) => {
            protobuf::differences(writer, reader)
        }
        _ => return Vec::new(),
    };
    let breaking = differences.iter().filter(|difference| !difference.change.is_compatible(policy));
    breaking.map(|difference| difference.message(reader_name, writer_name)).collect()
}

#[cfg(test)]
mod tests {
    use super::{Level, Policy, check};
    use crate::schema::{ParsedSchema, SchemaType};

    const SMALL: &str = r#"{"type":"record","name":"R","fields":[{"name":"a","type":"int"}]}"#;
    const LARGE: &str = r#"{"type":"record","name":"R","fields":[{"name":"a","type":"int"},{"name":"b","type":"int"}]}"#;

    fn avro(text: &str) -> ParsedSchema {
        ParsedSchema::parse(SchemaType::Avro, text, &[], true).unwrap()
    }

    #[test]
    fn level_decides_which_schema_has_to_read_the_other() {
        // The field has no default, so a schema without it can read data that has it, but not the
        // reverse.
        for (level, added, removed) in [
            (Level::None, 0, 0),
            (Level::Backward, 1, 0),
            (Level::BackwardTransitive, 1, 0),
            (Level::Forward, 0, 1),
            (Level::ForwardTransitive, 0, 1),
            (Level::Full, 1, 1),
            (Level::FullTransitive, 1, 1),
        ] {
            assert_eq!(
                check(level, Policy::Strict, &avro(LARGE), &avro(SMALL)).len(),
                added,
                "{level}"
            );
            assert_eq!(
                check(level, Policy::Strict, &avro(SMALL), &avro(LARGE)).len(),
                removed,
                "{level}"
            );
        }
    }

    #[test]
    fn message_names_the_field_and_the_schema_that_lacks_it() {
        assert_eq!(
            check(Level::Backward, Policy::Strict, &avro(LARGE), &avro(SMALL)),
            [
                "{errorType:'READER_FIELD_MISSING_DEFAULT_VALUE', description:'/fields/1: field b of the new schema needs a default value, because the old schema has no such field', additionalInfo:'b'}"
            ]
        );
        let json = |text| ParsedSchema::parse(SchemaType::Json, text, &[], true).unwrap();
        let messages = check(
            Level::Forward,
            Policy::Strict,
            &json(r#"{"properties":{"a":{"type":"string"}}}"#),
            &json(r#"{"properties":{"a":{"type":"number"}}}"#),
        );
        assert_eq!(
            messages,
            [
                "{errorType:\"TYPE_CHANGED\", description:\"The type at path '#/properties/a' in the old schema is different from the new schema\"}"
            ]
        );
    }

    #[test]
    fn another_format_is_incompatible_unless_nothing_is_checked() {
        let json = ParsedSchema::parse(SchemaType::Json, "{}", &[], true).unwrap();
        assert_eq!(check(Level::Backward, Policy::Strict, &json, &avro(SMALL)).len(), 1);
        assert!(check(Level::None, Policy::Strict, &json, &avro(SMALL)).is_empty());
    }
}
