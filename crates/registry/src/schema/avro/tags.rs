//! Reads and updates the tags of Avro records and fields.

use std::collections::BTreeSet;

use super::{AvroSchema, Kind, TypeId, print};
use crate::json::{Json, Members};
use crate::schema::InvalidSchema;
use crate::schema::tags::{ATTRIBUTE, Entity, EntityKind, EntityTags, TagChanges};

fn tags_of(attributes: &Members) -> Vec<String> {
    let list = attributes.get(ATTRIBUTE).and_then(Json::as_array).unwrap_or_default();
    list.iter().filter_map(|tag| tag.as_text().map(str::to_owned)).collect()
}

fn set_tags(attributes: &mut Members, tags: Vec<String>) {
    if tags.is_empty() {
        attributes.shift_remove(ATTRIBUTE);
    } else {
        let tags = tags.into_iter().map(Json::Text).collect();
        attributes.insert(ATTRIBUTE.to_owned(), Json::Array(tags));
    }
}

impl AvroSchema {
    pub(in crate::schema) fn tags(&self) -> Vec<EntityTags> {
        let mut found = Vec::new();
        let mut seen = BTreeSet::new();
        let mut next = vec![self.root];
        while let Some(id) = next.pop() {
            if !seen.insert(id) {
                continue;
            }
            match self.kind(id) {
                Kind::Array(inner) | Kind::Map(inner) => next.push(*inner),
                Kind::Union(branches) => next.extend(branches.iter().rev()),
                Kind::Record(named, record) => {
                    let name = named.name.full();
                    let tags = tags_of(self.attributes(id));
                    found.push(EntityTags::new(EntityKind::Record, name.clone(), tags));
                    for field in &record.fields {
                        let path = format!("{name}.{}", field.name);
                        let tags = tags_of(&field.attributes);
                        found.push(EntityTags::new(EntityKind::Field, path, tags));
                    }
                    next.extend(record.fields.iter().rev().map(|field| field.schema));
                }
                Kind::Primitive(_) | Kind::Fixed(..) | Kind::Enum(..) => {}
            }
        }
        found.retain(|entity| !entity.tags.is_empty());
        found
    }

    pub(in crate::schema) fn retagged_text(
        &self,
        changes: &TagChanges,
    ) -> Result<String, InvalidSchema> {
        let mut schema = self.clone();
        for entity in changes.entities() {
            let attributes = schema.attributes_of(entity).ok_or_else(|| entity.not_found())?;
            let tags = changes.apply(entity, tags_of(attributes));
            set_tags(attributes, tags);
        }
        Ok(print::text(&schema, false))
    }

    /// Returns the attributes of an entity declared in this schema. Referenced schemas are not
    /// searched.
    fn attributes_of(&mut self, entity: &Entity) -> Option<&mut Members> {
        let mut path = entity.names();
        let field = match entity.entity_type {
            EntityKind::Record => None,
            EntityKind::Field => Some(path.pop()?.to_owned()),
        };
        let name = path.join(".");
        let mut own = (self.referenced..self.types.len()).map(TypeId);
        let record = own.find(|id| match self.kind(*id) {
            // An unqualified name also matches.
            Kind::Record(named, _) => named.name.full() == name || named.name.simple == name,
            _ => false,
        })?;
        let record = &mut self.types[record.0];
        let Some(field) = field else { return Some(&mut record.attributes) };
        let Kind::Record(_, record) = &mut record.kind else { return None };
        let field = record.fields.iter_mut().find(|known| known.name == field)?;
        Some(&mut field.attributes)
    }
}
