//! Finds the narrowest SQL types that hold a set of JSON objects.
//!
//! Values that have no common type are `JSONB`, which accepts any JSON. Fields are ordered by
//! their first position in the topic, so the order in which partitions are read has no effect.

use std::collections::{BTreeMap, BTreeSet};

use super::names::{is_taken, is_usable, preferred_name};
use crate::datetime::has_offset;
use crate::json::Json;
use crate::rules::Language;
use crate::types::{Columns, SqlType};

/// Maximum number of fields at all levels. A query reports any further field when it reads it.
const FIELDS_MAX: usize = 10_000;
/// Maximum number of columns.
const COLUMNS_MAX: usize = 1000;
/// A nested object with more distinct fields is probably a map, and becomes `JSONB`.
const STRUCT_FIELDS_MAX: usize = 200;
/// Arrays and objects below this level become `JSONB`.
const DEPTH_MAX: usize = 16;
const NAME_BYTES_MAX: usize = 1024;

/// The fields of the objects that have been added.
#[derive(Default)]
pub(super) struct ObjectShapes {
    root: Object,
    field_count: usize,
}

#[derive(Default)]
enum Shape {
    /// Only nulls, so far.
    #[default]
    Unknown,
    Boolean,
    Integer,
    /// Numbers of which at least one is no `BIGINT`.
    Number,
    Array(Box<Shape>),
    Object(Object),
    /// Strings that are all times with an offset.
    Instant,
    Text,
    Mixed,
}

#[derive(Default)]
struct Object {
    /// The fields by their exact names.
    fields: BTreeMap<String, Field>,
    /// The uppercase names for which a single object had several spellings.
    ambiguous: BTreeSet<String>,
}

struct Field {
    first_seen: Position,
    shape: Shape,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    partition: i32,
    offset: i64,
    /// Number of fields that precede this one in the record.
    index: usize,
}

/// Adds the values of one record.
struct Observer<'a> {
    position: Position,
    field_count: &'a mut usize,
}

impl ObjectShapes {
    pub fn add(&mut self, members: &[(String, Json)], partition: i32, offset: i64) {
        let position = Position { partition, offset, index: 0 };
        let mut observer = Observer { position, field_count: &mut self.field_count };
        observer.add_members(&mut self.root, members, 0);
    }

    pub fn into_columns(self, language: Language) -> Columns {
        let mut columns = self.root.into_fields(is_taken, language);
        columns.truncate(COLUMNS_MAX);
        columns
    }
}

impl Observer<'_> {
    fn add_members(&mut self, object: &mut Object, members: &[(String, Json)], depth: usize) {
        let mut names = BTreeSet::new();
        for (name, value) in members {
            self.position.index += 1;
            let has_room = *self.field_count < FIELDS_MAX && name.len() <= NAME_BYTES_MAX;
            if has_room && is_usable(name) && !object.fields.contains_key(name) {
                let field = Field { first_seen: self.position, shape: Shape::Unknown };
                object.fields.insert(name.clone(), field);
                *self.field_count += 1;
            }
            let Some(field) = object.fields.get_mut(name) else { continue };
            object.ambiguous.extend(names.replace(name.to_uppercase()));
            field.first_seen = field.first_seen.min(self.position);
            self.add_value(&mut field.shape, value, depth + 1);
        }
    }

    fn add_value(&mut self, shape: &mut Shape, value: &Json, depth: usize) {
        shape.merge(match value {
            Json::Null => Shape::Unknown,
            Json::Boolean(_) => Shape::Boolean,
            Json::Number(digits) if digits.parse::<i64>().is_ok() => Shape::Integer,
            Json::Number(_) => Shape::Number,
            Json::String(text) if has_offset(text) => Shape::Instant,
            Json::String(_) => Shape::Text,
            Json::Array(_) if depth <= DEPTH_MAX => Shape::Array(Box::default()),
            Json::Object(_) if depth <= DEPTH_MAX => Shape::Object(Object::default()),
            _ => Shape::Mixed,
        });
        match shape {
            Shape::Array(element_shape) => {
                for element in value.elements() {
                    self.add_value(element_shape, element, depth + 1);
                }
            }
            Shape::Object(object) => {
                self.add_members(object, value.members(), depth);
                if object.fields.len() > STRUCT_FIELDS_MAX {
                    *shape = Shape::Mixed;
                }
            }
            _ => {}
        }
    }
}

impl Shape {
    /// Widens the shape so that it also holds the values of `other`.
    fn merge(&mut self, other: Self) {
        match (&mut *self, other) {
            (_, Self::Unknown)
            | (Self::Boolean, Self::Boolean)
            | (Self::Text | Self::Instant, Self::Instant)
            | (Self::Integer | Self::Number, Self::Integer) => {}
            (Self::Unknown, other) | (Self::Text | Self::Instant, other @ Self::Text) => {
                *self = other
            }
            (Self::Integer | Self::Number, Self::Number) => *self = Self::Number,
            (Self::Array(element), Self::Array(other)) => element.merge(*other),
            (Self::Object(object), Self::Object(other)) => {
                object.ambiguous.extend(other.ambiguous);
                for (name, field) in other.fields {
                    merge_field(&mut object.fields, name, field);
                }
            }
            _ => *self = Self::Mixed,
        }
    }

    fn into_type(self, language: Language) -> SqlType {
        match self {
            Self::Unknown | Self::Mixed => SqlType::Jsonb,
            Self::Instant if language == Language::Postgresql => SqlType::Timestamptz,
            Self::Text | Self::Instant => SqlType::String,
            Self::Boolean => SqlType::Boolean,
            Self::Integer => SqlType::Bigint,
            Self::Number => SqlType::Numeric,
            Self::Array(element) => SqlType::array(element.into_type(language)),
            Self::Object(object) if object.fields.is_empty() => SqlType::Jsonb,
            Self::Object(object) => SqlType::Struct(object.into_fields(|_| false, language)),
        }
    }
}

impl Object {
    /// Names the fields. Spellings that differ only in case share a name, unless one object had
    /// several of them.
    fn into_fields(self, is_taken: fn(&str) -> bool, language: Language) -> Columns {
        let mut spellings = BTreeMap::new();
        let mut fields = Vec::from_iter(self.fields);
        fields.sort_by_key(|(_, field)| field.first_seen);
        let mut named = BTreeMap::new();
        for (spelling, field) in fields {
            let uppercase = spelling.to_uppercase();
            let keeps_spelling = self.ambiguous.contains(&uppercase) || is_taken(&uppercase);
            let name = match language {
                _ if keeps_spelling => spelling,
                Language::Ksqldb => preferred_name(&spelling),
                Language::Postgresql => spellings.entry(uppercase).or_insert(spelling).clone(),
            };
            if !is_taken(&name) {
                merge_field(&mut named, name, field);
            }
        }
        let mut fields: Vec<_> = named.into_iter().collect();
        fields.sort_by_key(|(_, field)| field.first_seen);
        fields.into_iter().map(|(name, field)| (name, field.shape.into_type(language))).collect()
    }
}

fn merge_field(fields: &mut BTreeMap<String, Field>, name: String, field: Field) {
    let Field { first_seen, shape } = field;
    let known = fields.entry(name).or_insert(Field { first_seen, shape: Shape::Unknown });
    known.first_seen = known.first_seen.min(first_seen);
    known.shape.merge(shape);
}
