//! Reads and updates the tags of JSON Schema objects and properties, addressed by paths such as
//! `object.lines.array.object.text`.

use super::JsonSchema;
use crate::json::{Json, Members};
use crate::schema::InvalidSchema;
use crate::schema::tags::{ATTRIBUTE, Entity, EntityKind, EntityTags, TagChanges};

/// Keywords that hold a list of subschemas, and their path segments.
const COMBINED: [(&str, &str); 3] = [("allOf", "allof"), ("anyOf", "anyof"), ("oneOf", "oneof")];
/// Keywords that hold a single subschema, and their path segments.
const INNER: [(&str, &str); 5] = [
    ("items", "array"),
    ("not", "not"),
    ("if", "conditional.if"),
    ("then", "conditional.then"),
    ("else", "conditional.else"),
];
/// Keywords that hold named subschemas, and their path prefixes. `properties` has no prefix.
const NAMED: [(&str, &str); 3] =
    [("properties", ""), ("definitions", "definitions."), ("$defs", "$defs.")];

/// Maximum depth to which subschemas are searched.
const DEPTH_MAX: usize = 100;

fn tags_of(schema: &Json) -> Vec<String> {
    let list = schema
        .as_object()
        .and_then(|members| members.get(ATTRIBUTE))
        .and_then(Json::as_array)
        .unwrap_or_default();
    list.iter().filter_map(|tag| tag.as_text().map(str::to_owned)).collect()
}

fn members_of(schema: &mut Json) -> Option<&mut Members> {
    match schema {
        Json::Object(members) => Some(members),
        _ => None,
    }
}

impl JsonSchema {
    pub(in crate::schema) fn tags(&self) -> Vec<EntityTags> {
        let mut found = Vec::new();
        collect(&self.text, "", false, DEPTH_MAX, &mut found);
        found.retain(|entity: &EntityTags| !entity.tags.is_empty());
        found
    }

    pub(in crate::schema) fn retagged_text(
        &self,
        changes: &TagChanges,
    ) -> Result<String, InvalidSchema> {
        let mut text = self.text.clone();
        for entity in changes.entities() {
            let schema = find(&mut text, entity).ok_or_else(|| entity.not_found())?;
            let tags = changes.apply(entity, tags_of(schema));
            let members = members_of(schema).ok_or_else(|| entity.not_found())?;
            if tags.is_empty() {
                members.shift_remove(ATTRIBUTE);
            } else {
                let tags = tags.into_iter().map(Json::Text).collect();
                members.insert(ATTRIBUTE.to_owned(), Json::Array(tags));
            }
        }
        Ok(text.to_string())
    }
}

/// Collects the tags of the objects and properties under `schema`, whose path is `scope`. Tags on a
/// property's object schema belong to the property.
fn collect(
    schema: &Json,
    scope: &str,
    is_property: bool,
    depth: usize,
    found: &mut Vec<EntityTags>,
) {
    let Some(members) = schema.as_object().filter(|_| depth > 0) else { return };
    for (keyword, word) in COMBINED {
        let choices = members.get(keyword).and_then(Json::as_array).unwrap_or_default();
        for (index, choice) in choices.iter().enumerate() {
            collect(choice, &format!("{scope}{word}.{index}."), false, depth - 1, found);
        }
    }
    for (keyword, word) in INNER {
        if let Some(inner) = members.get(keyword) {
            collect(inner, &format!("{scope}{word}."), false, depth - 1, found);
        }
    }
    let is_object = members.get("type").and_then(Json::as_text) == Some("object")
        || members.contains_key("properties");
    if !is_object {
        return;
    }
    if !is_property {
        found.push(EntityTags::new(EntityKind::Record, format!("{scope}object"), tags_of(schema)));
    }
    for (keyword, word) in NAMED {
        for (name, inner) in members.get(keyword).and_then(Json::as_object).into_iter().flatten() {
            let path = format!("{scope}object.{word}{name}");
            let is_property = word.is_empty();
            if is_property {
                found.push(EntityTags::new(EntityKind::Field, path.clone(), tags_of(inner)));
            }
            collect(inner, &format!("{path}."), is_property, depth - 1, found);
        }
    }
}

fn find<'a>(schema: &'a mut Json, entity: &Entity) -> Option<&'a mut Json> {
    let names = entity.names();
    let mut path = &names[..];
    let mut schema = schema;
    while let [word, rest @ ..] = path {
        if *word == "object" {
            if rest.is_empty() {
                return Some(schema);
            }
            let named =
                NAMED.iter().find(|(keyword, _)| *keyword == rest[0] && *keyword != "properties");
            let (keyword, rest) =
                named.map_or(("properties", rest), |(word, _)| (*word, &rest[1..]));
            let inner = members_of(schema)?.get_mut(keyword).and_then(members_of)?;
            // Property names may contain dots.
            let length =
                (1..=rest.len()).find(|end| inner.contains_key(&rest[..*end].join(".")))?;
            schema = inner.get_mut(&rest[..length].join("."))?;
            path = &rest[length..];
            continue;
        }
        let members = members_of(schema)?;
        if let Some((keyword, _)) = COMBINED.iter().find(|(_, known)| known == word) {
            let Json::Array(choices) = members.get_mut(*keyword)? else { return None };
            schema = choices.get_mut(rest.first()?.parse::<usize>().ok()?)?;
            path = &rest[1..];
        } else if *word == "conditional" {
            schema = members.get_mut(*rest.first()?)?;
            path = &rest[1..];
        } else {
            let (keyword, _) = INNER.iter().find(|(_, known)| known == word)?;
            schema = members.get_mut(*keyword)?;
            path = rest;
        }
    }
    Some(schema)
}
