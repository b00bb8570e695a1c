//! Avro unions whose columns are structs with a field for each branch, named after the branch's type.
//!
//! A column can also have the type of the branches themselves, such as `STRING`. The column's type decides which form is read.

use std::collections::HashSet;
use std::sync::Arc;

use ottla_registry::schema::avro::{AvroSchema, Kind, Primitive, TypeId};

use crate::datum::Datum;
use crate::types::SqlType;

/// The unions of a schema that are read as structs.
pub type StructUnions = HashSet<TypeId>;

/// Adds the unions within a type that its column wants as structs.
pub fn find(schema: &AvroSchema, id: TypeId, column: &SqlType, found: &mut StructUnions) {
    match (schema.kind(id), column) {
        (Kind::Union(branches), SqlType::Struct(fields))
            if has_branches(schema, branches, fields) =>
        {
            found.insert(id);
            for branch in branches {
                if let Some(field) = field(fields, schema.kind(*branch).simple_name()) {
                    find(schema, *branch, field, found);
                }
            }
        }
        (Kind::Union(branches), _) => {
            branches.iter().for_each(|branch| find(schema, *branch, column, found));
        }
        (Kind::Record(_, record), SqlType::Struct(fields)) => {
            for declared in &record.fields {
                if let Some(field) = field(fields, &declared.name) {
                    find(schema, declared.schema, field, found);
                }
            }
        }
        (Kind::Array(entry), SqlType::Map(_, value)) => {
            let entry_type = SqlType::Struct(vec![("value".to_owned(), (**value).clone())]);
            find(schema, *entry, &entry_type, found);
        }
        (Kind::Array(item), SqlType::Array(element))
        | (Kind::Map(item), SqlType::Map(_, element)) => {
            find(schema, *item, element, found);
        }
        _ => {}
    }
}

/// Returns true if the fields of a struct are named after branches, and not after the fields of a record among them.
fn has_branches(schema: &AvroSchema, branches: &[TypeId], fields: &[(String, SqlType)]) -> bool {
    let kinds = || branches.iter().map(|branch| schema.kind(*branch)).filter(|kind| !is_null(kind));
    let by_branch = kinds().filter(|kind| field(fields, kind.simple_name()).is_some()).count();
    let by_record = kinds().map(|kind| match kind {
        Kind::Record(_, record) => {
            record.fields.iter().filter(|declared| field(fields, &declared.name).is_some()).count()
        }
        _ => 0,
    });
    // A nullable record stays a record, even if the struct has none of its fields.
    let is_nullable_record =
        kinds().count() == 1 && kinds().all(|kind| matches!(kind, Kind::Record(..)));
    !is_nullable_record && by_branch > by_record.max().unwrap_or(0)
}

/// Returns the index of the branch and the value, if a value is a struct of the branches of a union with several types.
pub fn selected<'a>(
    schema: &AvroSchema,
    branches: &[TypeId],
    value: &'a Datum,
) -> Option<(usize, &'a Datum)> {
    let Datum::Struct(fields) = value else { return None };
    let index_of = |name: &Arc<str>| {
        let is_named = |id: &TypeId| schema.kind(*id).simple_name().eq_ignore_ascii_case(name);
        branches.iter().position(is_named)
    };
    let types = branches.iter().filter(|branch| !is_null(schema.kind(**branch))).count();
    if types < 2 || fields.len() < 2 || !fields.iter().all(|(name, _)| index_of(name).is_some()) {
        return None;
    }
    match fields.iter().find(|(_, value)| !value.is_null()) {
        Some((name, value)) => Some((index_of(name)?, value)),
        None => Some((branches.iter().position(|id| is_null(schema.kind(*id)))?, &fields[0].1)),
    }
}

fn is_null(kind: &Kind) -> bool {
    matches!(kind, Kind::Primitive(Primitive::Null))
}

fn field<'a>(fields: &'a [(String, SqlType)], name: &str) -> Option<&'a SqlType> {
    fields.iter().find(|(field, _)| field.eq_ignore_ascii_case(name)).map(|(_, kind)| kind)
}
