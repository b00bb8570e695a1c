//! Reads and updates the tags of Protobuf messages and fields, which are stored in the options
//! defined by `confluent/meta.proto`.

use super::ProtobufSchema;
use super::source::{Message, Setting, Source, Value, normal, write};
use crate::schema::InvalidSchema;
use crate::schema::tags::{Entity, EntityKind, EntityTags, TagChanges};

const META_FILE: &str = "confluent/meta.proto";
const MESSAGE_META: &str = "confluent.message_meta";
const FIELD_META: &str = "confluent.field_meta";
const TAGS: &str = "tags";
const PARAMS: &str = "params";

/// Collects the members of the option `name` from all of its assignments.
fn meta(options: &[Setting], name: &str) -> Vec<(String, Value)> {
    let own = options.iter().filter(|option| is_meta(option, name));
    let members = own.filter_map(|option| match normal::whole(&option.value) {
        Value::Map(members) => Some(members),
        _ => None,
    });
    members.flatten().collect()
}

fn is_meta(option: &Setting, name: &str) -> bool {
    option.is_custom && option.name.trim_start_matches('.') == name
}

fn tags_of(meta: &[(String, Value)]) -> Vec<String> {
    let tags = meta.iter().filter(|(name, _)| name == TAGS);
    let texts = tags
        .flat_map(|(_, value)| match value {
            Value::List(items) => items.iter().collect(),
            one => vec![one],
        })
        .filter_map(|value| match value {
            Value::Text(text) => Some(text.clone()),
            _ => None,
        });
    texts.collect()
}

impl ProtobufSchema {
    /// Returns the `confluent.field_meta` parameters of a field, whether or not the schema imports
    /// `confluent/meta.proto`. `message` is the full name of a message in this schema. Referenced
    /// schemas are not searched.
    #[must_use]
    pub fn field_params(&self, message: &str, field: &str) -> Vec<(String, String)> {
        let source = self.source();
        let package = source.package.as_deref().map(|package| format!("{package}."));
        let path = match &package {
            Some(package) => message.strip_prefix(package.as_str()),
            None => Some(message),
        };
        let mut parts = path.into_iter().flat_map(|path| path.split('.'));
        let first = parts.next().unwrap_or_default();
        let mut found = source.messages().find(|message| message.name == first);
        for part in parts {
            found = found.and_then(|found| found.messages().find(|inner| inner.name == part));
        }
        let Some(found) = found else { return Vec::new() };
        let inside = found.oneofs.iter().flat_map(|oneof| &oneof.fields);
        let Some(field) = found.fields.iter().chain(inside).find(|known| known.name == field)
        else {
            return Vec::new();
        };
        let params =
            meta(&field.options, FIELD_META).into_iter().filter(|(name, _)| name == PARAMS);
        let entries = params.flat_map(|(_, value)| match value {
            Value::List(items) => items,
            one => vec![one],
        });
        let pair = |entry: Value| {
            let Value::Map(members) = entry else { return None };
            let text = |expected: &str| {
                members.iter().find_map(|(name, value)| match value {
                    Value::Text(text) if name == expected => Some(text.clone()),
                    _ => None,
                })
            };
            Some((text("key")?, text("value")?))
        };
        entries.filter_map(pair).collect()
    }

    pub(in crate::schema) fn tags(&self) -> Vec<EntityTags> {
        let mut found = Vec::new();
        let mut next: Vec<(String, &Message)> =
            self.source().messages().map(|message| (String::new(), message)).collect();
        next.reverse();
        while let Some((scope, message)) = next.pop() {
            let path = format!("{scope}{}", message.name);
            let tags = tags_of(&meta(&message.options, MESSAGE_META));
            found.push(EntityTags::new(EntityKind::Record, path.clone(), tags));
            let inside = message.oneofs.iter().flat_map(|oneof| &oneof.fields);
            for field in message.fields.iter().chain(inside) {
                let tags = tags_of(&meta(&field.options, FIELD_META));
                let path = format!("{path}.{}", field.name);
                found.push(EntityTags::new(EntityKind::Field, path, tags));
            }
            next.extend(message.messages().map(|inner| (format!("{path}."), inner)));
        }
        found.retain(|entity| !entity.tags.is_empty());
        found
    }

    pub(in crate::schema) fn retagged_text(
        &self,
        changes: &TagChanges,
    ) -> Result<String, InvalidSchema> {
        let mut source = self.source().clone();
        for entity in changes.entities() {
            let (options, name) =
                options_of(&mut source, entity).ok_or_else(|| entity.not_found())?;
            let mut meta = meta(options, name);
            let tags = changes.apply(entity, tags_of(&meta));
            meta.retain(|(name, _)| name != TAGS);
            if !tags.is_empty() {
                let tags = tags.into_iter().map(Value::Text).collect();
                meta.push((TAGS.to_owned(), Value::List(tags)));
            }
            options.retain(|option| !is_meta(option, name));
            if !meta.is_empty() {
                let name = name.to_owned();
                let value = Value::Map(meta);
                options.push(Setting { name, is_custom: true, value });
            }
        }
        let imports = source.imports.iter().chain(&source.public_imports);
        if !imports.into_iter().any(|file| file == META_FILE) {
            source.imports.push(META_FILE.to_owned());
        }
        Ok(write::text(&source))
    }
}

/// Returns the options of an entity, and the name of the option that holds its tags.
fn options_of<'s>(
    source: &'s mut Source,
    entity: &Entity,
) -> Option<(&'s mut Vec<Setting>, &'static str)> {
    let mut path = entity.names();
    let field = match entity.entity_type {
        EntityKind::Record => None,
        EntityKind::Field => Some(path.pop()?),
    };
    let (first, inner) = path.split_first()?;
    let mut message = source.message_mut(first)?;
    for name in inner {
        message = message.message_mut(name)?;
    }
    let Some(field) = field else { return Some((&mut message.options, MESSAGE_META)) };
    let inside = message.oneofs.iter_mut().flat_map(|oneof| &mut oneof.fields);
    let mut fields = message.fields.iter_mut().chain(inside);
    let field = fields.find(|known| known.name == field)?;
    Some((&mut field.options, FIELD_META))
}
