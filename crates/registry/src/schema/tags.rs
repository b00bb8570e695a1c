//! Tags, such as `PII`, on the records and fields of a schema.

use serde::{Deserialize, Serialize};

use super::{InvalidSchema, ParsedSchema};

/// The attribute that lists tags in Avro and JSON Schema.
pub(super) const ATTRIBUTE: &str = "confluent:tags";

/// A record or field in a schema.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Entity {
    /// The dot-separated path: `com.acme.Order.id` in Avro, `object.id` in JSON Schema, or
    /// `Order.id` in Protobuf.
    pub entity_path: String,
    pub entity_type: EntityKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EntityKind {
    #[serde(rename = "sr_record")]
    Record,
    #[serde(rename = "sr_field")]
    Field,
}

/// The tags on a record or field.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EntityTags {
    pub schema_entity: Entity,
    #[serde(default)]
    pub tags: Vec<String>,
}

impl EntityTags {
    pub(super) fn new(kind: EntityKind, path: String, tags: Vec<String>) -> Self {
        Self { schema_entity: Entity { entity_path: path, entity_type: kind }, tags }
    }
}

impl Entity {
    /// Returns the path segments.
    pub(super) fn names(&self) -> Vec<&str> {
        self.entity_path.trim_start_matches('.').split('.').collect()
    }

    pub(super) fn not_found(&self) -> InvalidSchema {
        InvalidSchema::new(format!("No matching path '{}' found in the schema", self.entity_path))
    }
}

/// Tags to add and to remove.
#[derive(Clone, Debug, Default)]
pub struct TagChanges {
    pub added: Vec<EntityTags>,
    pub removed: Vec<EntityTags>,
}

impl TagChanges {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.added.is_empty() && self.removed.is_empty()
    }

    /// Returns the distinct entities to change.
    pub(super) fn entities(&self) -> Vec<&Entity> {
        let mut entities: Vec<&Entity> = Vec::new();
        for change in self.added.iter().chain(&self.removed) {
            if !entities.contains(&&change.schema_entity) {
                entities.push(&change.schema_entity);
            }
        }
        entities
    }

    /// Applies the changes for `entity` to its current `tags`.
    pub(super) fn apply(&self, entity: &Entity, mut tags: Vec<String>) -> Vec<String> {
        let entity_tags = |changes: &[EntityTags]| -> Vec<String> {
            let own = changes.iter().filter(|change| change.schema_entity == *entity);
            own.flat_map(|change| change.tags.iter().cloned()).collect()
        };
        for tag in entity_tags(&self.added) {
            if !tags.contains(&tag) {
                tags.push(tag);
            }
        }
        let removed = entity_tags(&self.removed);
        tags.retain(|tag| !removed.contains(tag));
        tags
    }
}

impl ParsedSchema {
    /// Returns the records and fields that have tags.
    #[must_use]
    pub fn tags(&self) -> Vec<EntityTags> {
        match self {
            Self::Avro(schema) => schema.tags(),
            Self::Json(schema) => schema.tags(),
            Self::Protobuf(schema) => schema.tags(),
        }
    }

    /// Returns the canonical text with the tag changes applied.
    ///
    /// # Errors
    /// Fails if a change names a record or field that does not exist.
    pub fn retagged_text(&self, changes: &TagChanges) -> Result<String, InvalidSchema> {
        match self {
            Self::Avro(schema) => schema.retagged_text(changes),
            Self::Json(schema) => schema.retagged_text(changes),
            Self::Protobuf(schema) => schema.retagged_text(changes),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::SchemaType;

    const AVRO: &str = r#"{"type":"record","name":"Order","namespace":"com.acme","fields":[{"name":"id","type":"long","confluent:tags":["OLD"]},{"name":"lines","type":{"type":"array","items":{"type":"record","name":"Line","fields":[{"name":"text","type":"string"}]}}}]}"#;
    const JSON: &str = r#"{"type":"object","properties":{"id":{"type":"integer","confluent:tags":["OLD"]},"lines":{"type":"array","items":{"type":"object","properties":{"text":{"type":"string"}}}}}}"#;
    const PROTOBUF: &str = r#"syntax = "proto3"; package com.acme; import "confluent/meta.proto";
        message Order { int64 id = 1 [(confluent.field_meta) = { doc: "x", tags: ["OLD"] }];
          repeated Line lines = 2; message Line { string text = 1; } }"#;

    fn changes(path: &str, kind: EntityKind, added: &str, removed: &str) -> TagChanges {
        let list = |tag: &str| match tag {
            "" => Vec::new(),
            tag => vec![EntityTags::new(kind, path.to_owned(), vec![tag.to_owned()])],
        };
        TagChanges { added: list(added), removed: list(removed) }
    }

    fn shown(schema: &ParsedSchema) -> Vec<String> {
        let tags = schema.tags().into_iter();
        tags.map(|found| format!("{}={}", found.schema_entity.entity_path, found.tags.join("+")))
            .collect()
    }

    #[test]
    fn tags_are_found_added_and_removed_in_all_formats() {
        for (schema_type, text, id, nested, record) in [
            (SchemaType::Avro, AVRO, "com.acme.Order.id", "com.acme.Line.text", "com.acme.Order"),
            (SchemaType::Json, JSON, "object.id", "object.lines.array.object.text", "object"),
            (SchemaType::Protobuf, PROTOBUF, "Order.id", "Order.Line.text", "Order"),
        ] {
            let parse = |text: &str| ParsedSchema::parse(schema_type, text, &[], true).unwrap();
            let schema = parse(text);
            assert_eq!(shown(&schema), [format!("{id}=OLD")], "{schema_type}");
            let retagged = |schema: &ParsedSchema, changes: &TagChanges| {
                parse(&schema.retagged_text(changes).unwrap())
            };
            let schema = retagged(&schema, &changes(id, EntityKind::Field, "PII", "OLD"));
            assert_eq!(shown(&schema), [format!("{id}=PII")], "{schema_type}");
            let schema = retagged(&schema, &changes(nested, EntityKind::Field, "X", ""));
            let schema = retagged(&schema, &changes(record, EntityKind::Record, "R", ""));
            let mut found = shown(&schema);
            found.sort();
            let mut expected = [format!("{id}=PII"), format!("{nested}=X"), format!("{record}=R")];
            expected.sort();
            assert_eq!(found, expected, "{schema_type}");
            let schema = retagged(&schema, &changes(record, EntityKind::Record, "", "R"));
            assert_eq!(shown(&schema).len(), 2, "{schema_type}");
            let missing = changes("No.such", EntityKind::Field, "X", "");
            assert!(schema.retagged_text(&missing).is_err(), "{schema_type}");
        }
    }
}
