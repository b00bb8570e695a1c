//! Supplies the fields that a writer's record lacks, from aliases and defaults.
//!
//! The reader's schema is chosen when the query is planned. As in Avro's schema resolution, its
//! aliases find renamed fields, and its defaults replace missing fields. A writer can also be newer
//! than the columns, so the writer's aliases apply too.

use std::collections::HashMap;

use bytes::Bytes;
use ottla_registry::decoding::Budget;
use ottla_registry::json::Json;
use ottla_registry::schema::avro::{AvroSchema, Field, Kind, Primitive, Record, TypeId};

use super::super::registered::adapt;
use super::super::text_encoding::TextEncoding;
use super::decode::{bytes_datum, int_datum, long_datum, map_entry};
use super::unions::{branch_field, field};
use crate::datum::Datum;
use crate::types::SqlType;

/// Where a column gets its value if the writer's record has no field with its name.
pub(super) enum Substitute {
    /// The writer's field with this index.
    Field(usize),
    Default(Datum),
}

/// The reader's record for each of a writer's records.
pub(super) struct Evolution<'a> {
    writer: &'a AvroSchema,
    reader: &'a AvroSchema,
    records: HashMap<TypeId, &'a Record>,
}

impl<'a> Evolution<'a> {
    pub fn new(writer: &'a AvroSchema, reader: &'a AvroSchema) -> Self {
        let mut records = HashMap::new();
        let mut pending = vec![(writer.root(), reader.root())];
        while let Some((written, read)) = pending.pop() {
            match (writer.kind(written), reader.kind(read)) {
                (Kind::Union(branches), _) => {
                    pending.extend(branches.iter().map(|branch| (*branch, read)));
                }
                (kind, Kind::Union(branches)) => {
                    pending.extend(matching_branch(kind, reader, branches).map(|id| (written, id)));
                }
                (Kind::Array(old), Kind::Array(new)) | (Kind::Map(old), Kind::Map(new)) => {
                    pending.push((*old, *new));
                }
                (Kind::Record(_, old), Kind::Record(_, new)) if !records.contains_key(&written) => {
                    records.insert(written, new);
                    pending.extend(new.fields.iter().filter_map(|declared| {
                        Some((old.fields[written_index(old, declared)?].schema, declared.schema))
                    }));
                }
                _ => {}
            }
        }
        Self { writer, reader, records }
    }

    /// Returns the substitute for a column that the writer's record `id` has no field for.
    pub fn substitute(&self, id: TypeId, name: &str, column: &SqlType) -> Option<Substitute> {
        let Kind::Record(_, written) = self.writer.kind(id) else { return None };
        let is_named = |other: &String| other.eq_ignore_ascii_case(name);
        if written.fields.iter().any(|declared| is_named(&declared.name)) {
            return None;
        }
        let fields = self.records.get(&id).map_or(&[][..], |record| &record.fields);
        let declared = fields.iter().find(|declared| is_named(&declared.name));
        let renamed = || written.fields.iter().position(|one| one.aliases.iter().any(is_named));
        if let Some(index) = declared.and_then(|one| written_index(written, one)).or_else(renamed) {
            return Some(Substitute::Field(index));
        }
        let declared = declared?;
        let value = self.default(declared.schema, declared.default.as_ref()?, Some(column))?;
        // A default that does not fit its column must not make the record unreadable.
        let mut budget = Budget::for_input(0);
        let fits = adapt(value.clone(), column, TextEncoding::Utf8, &mut budget).is_ok();
        (fits && !value.is_null()).then_some(Substitute::Default(value))
    }

    /// Converts a default as if it had been decoded. Returns `None` if it does not have the type.
    fn default(&self, id: TypeId, json: &Json, column: Option<&SqlType>) -> Option<Datum> {
        let schema = self.reader;
        let element = match column {
            Some(SqlType::Array(element) | SqlType::Map(_, element)) => Some(&**element),
            _ => None,
        };
        let fields = match column {
            Some(SqlType::Struct(fields)) => &fields[..],
            _ => &[],
        };
        Some(match (schema.kind(id), json) {
            (Kind::Union(branches), _) => {
                let has_several =
                    branches.iter().filter(|branch| !schema.kind(**branch).is_null()).count() > 1;
                return branches.iter().find_map(|branch| {
                    match branch_field(schema, *branch, fields).filter(|_| has_several) {
                        Some((name, column)) => {
                            let value = self.default(*branch, json, Some(column))?;
                            Some(Datum::Struct([(name[..].into(), value)].into()))
                        }
                        None => self.default(*branch, json, column),
                    }
                });
            }
            (Kind::Primitive(Primitive::Null), Json::Null) => Datum::Null,
            (Kind::Primitive(Primitive::Boolean), Json::Bool(flag)) => Datum::Boolean(*flag),
            (Kind::Primitive(Primitive::Int), Json::Number(number)) => {
                int_datum(schema, id, number.to_string().parse().ok()?)
            }
            (Kind::Primitive(Primitive::Long), Json::Number(number)) => {
                long_datum(schema, id, number.to_string().parse().ok()?, column)
            }
            (Kind::Primitive(Primitive::Float), Json::Number(number)) => {
                Datum::Double(number.to_string().parse::<f32>().ok()?.into())
            }
            (Kind::Primitive(Primitive::Double), Json::Number(number)) => {
                Datum::Double(number.to_string().parse().ok()?)
            }
            (Kind::Primitive(Primitive::String) | Kind::Enum(..), Json::Text(text)) => {
                Datum::string(text)
            }
            (Kind::Primitive(Primitive::Bytes) | Kind::Fixed(..), Json::Text(text)) => {
                let bytes: Result<Bytes, _> = text.chars().map(u8::try_from).collect();
                bytes_datum(schema, id, &bytes.ok()?)
            }
            (Kind::Array(item), Json::Array(items)) if schema.is_map_entry(*item) => {
                let entries =
                    items.iter().map(|entry| map_entry(&self.default(*item, entry, None)?));
                Datum::map(entries.collect::<Option<Vec<_>>>()?)
            }
            (Kind::Array(item), Json::Array(items)) => {
                let items = items.iter().map(|json| self.default(*item, json, element));
                Datum::array(items.collect::<Option<Vec<_>>>()?)
            }
            (Kind::Map(value), Json::Object(members)) => {
                let entries = members.iter().map(|(key, json)| {
                    Some((Datum::string(key), self.default(*value, json, element)?))
                });
                Datum::map(entries.collect::<Option<Vec<_>>>()?)
            }
            (Kind::Record(_, record), Json::Object(members)) => {
                let mut values = Vec::new();
                for declared in &record.fields {
                    let column = field(fields, &declared.name).map(|(_, column)| column);
                    let member = members.iter().find(|(name, _)| **name == declared.name);
                    // Following only the columns ends the defaults of a recursive record.
                    let nested = || declared.default.as_ref().filter(|_| column.is_some());
                    if let Some(json) = member.map(|(_, json)| json).or_else(nested) {
                        let value = self.default(declared.schema, json, column)?;
                        values.push((declared.name[..].into(), value));
                    }
                }
                Datum::Struct(values.into())
            }
            _ => return None,
        })
    }
}

/// Finds the writer's field for a reader's field, by name or else by the reader's aliases.
fn written_index(written: &Record, declared: &Field) -> Option<usize> {
    let mut names = std::iter::once(&declared.name).chain(&declared.aliases);
    names.find_map(|name| written.fields.iter().position(|field| field.name == *name))
}

/// Finds the branch of a reader's union with the name of a writer's type, or with that alias.
fn matching_branch(written: &Kind, reader: &AvroSchema, branches: &[TypeId]) -> Option<TypeId> {
    let name = written.simple_name();
    branches.iter().copied().find(|branch| {
        let kind = reader.kind(*branch);
        let mut aliases = kind.named().into_iter().flat_map(|named| &named.aliases);
        kind.simple_name() == name || aliases.any(|alias| alias.simple == name)
    })
}
