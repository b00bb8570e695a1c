//! Avro unions whose columns are structs with a field for each branch, named after the branch's type.
//!
//! A column can also have the same type as the branches themselves, such as `STRING`, or be a
//! struct with the fields of the record branches. The column's type determines which form is read.
//!
//! The writer schema can be older than the columns, so a non-union type is treated as a
//! single-branch union. As in Avro's schema resolution, a branch maps to the field with the same
//! name, or else to the first field that it can be promoted to.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use ottla_registry::schema::avro::{AvroSchema, Kind, Primitive, Record, TypeId};

use super::evolution::{Evolution, Substitute};
use crate::datum::Datum;
use crate::types::SqlType;

type Field = (String, SqlType);

/// How a type's values are read into a column. A type has no resolution unless it involves a branch
/// struct (a struct with a field per branch), a `long` in a date or time column, or a substitute.
#[derive(Default)]
pub struct Resolution {
    /// The field that holds the value, if the column is a branch struct.
    pub field: Option<String>,
    /// The type to decode instead of the writer's, for a promotion between `string` and `bytes`.
    pub decode_as: Option<Primitive>,
    /// The column's type if it is a date or time. Other columns read microseconds as a plain number.
    pub time_column: Option<SqlType>,
    /// The values for the struct's fields that a record lacks.
    pub(super) substitutes: Vec<(Arc<str>, Substitute)>,
    /// The resolutions for a record's fields, a union's branches, or the items in an array or map.
    parts: Vec<Option<Arc<Resolution>>>,
}

impl Resolution {
    /// Returns the resolution for the field or branch at this index. Array and map items use index 0.
    pub fn part(&self, index: usize) -> Option<&Self> {
        self.parts.get(index)?.as_deref()
    }

    fn from_parts(parts: Vec<Option<Arc<Self>>>) -> Option<Arc<Self>> {
        parts.iter().any(Option::is_some).then(|| Arc::new(Self { parts, ..Self::default() }))
    }
}

/// Resolves a writer schema against the key or value columns and the reader's schema.
pub fn resolve(
    schema: &AvroSchema,
    reader: &AvroSchema,
    columns: &[Field],
    is_unwrapped: bool,
) -> Option<Arc<Resolution>> {
    let evolution = Evolution::new(schema, reader);
    let mut resolver =
        Resolver { schema, evolution, resolved: HashMap::new(), fitting: HashMap::new() };
    match columns {
        [(_, column)] if is_unwrapped => resolver.resolve(schema.root(), column),
        // A single column accepts any non-record value, regardless of the column's name.
        _ => resolver.resolve_struct(schema.root(), columns, columns.len() > 1),
    }
}

/// Caches results by type and column address, because nested unions reach the same pair along many
/// paths.
struct Resolver<'a> {
    schema: &'a AvroSchema,
    evolution: Evolution<'a>,
    resolved: HashMap<(TypeId, *const SqlType), Option<Arc<Resolution>>>,
    fitting: HashMap<(TypeId, *const SqlType), bool>,
}

impl Resolver<'_> {
    fn resolve(&mut self, id: TypeId, column: &SqlType) -> Option<Arc<Resolution>> {
        let key = (id, std::ptr::from_ref(column));
        if let Some(resolution) = self.resolved.get(&key) {
            return resolution.clone();
        }
        let resolution = match column {
            SqlType::Struct(fields) => self.resolve_struct(id, fields, true),
            _ if column.is_temporal()
                && matches!(self.schema.kind(id), Kind::Primitive(Primitive::Long)) =>
            {
                Some(Arc::new(Resolution {
                    time_column: Some(column.clone()),
                    ..Resolution::default()
                }))
            }
            _ => Resolution::from_parts(self.parts(id, column)),
        };
        self.resolved.insert(key, resolution.clone());
        resolution
    }

    /// Resolves a type against a struct. Unless `wraps_any_type` is set, only records are read as branches.
    fn resolve_struct(
        &mut self,
        id: TypeId,
        fields: &[Field],
        wraps_any_type: bool,
    ) -> Option<Arc<Resolution>> {
        let schema = self.schema;
        let branches = match schema.kind(id) {
            Kind::Union(branches) => branches.as_slice(),
            _ => std::slice::from_ref(&id),
        };
        let wraps_records = !self.has_record_fields(branches, fields);
        let targets: Vec<_> = branches
            .iter()
            .map(|branch| {
                let is_record = matches!(schema.kind(*branch), Kind::Record(..));
                let is_wrapped = if is_record { wraps_records } else { wraps_any_type };
                branch_field(schema, *branch, fields).filter(|_| is_wrapped)
            })
            .collect();
        let has_branches = wraps_any_type && targets.iter().any(Option::is_some);

        let mut parts = Vec::with_capacity(branches.len());
        for (branch, target) in branches.iter().zip(targets) {
            let kind = schema.kind(*branch);
            parts.push(match (target, kind) {
                (Some((name, SqlType::Struct(fields))), Kind::Record(_, record)) => {
                    let resolution = self.resolve_record(*branch, record, fields);
                    Some(Arc::new(Resolution { field: Some(name.clone()), ..resolution }))
                }
                (Some((name, column)), _) => Some(Arc::new(Resolution {
                    field: Some(name.clone()),
                    decode_as: text_promotion(kind, name),
                    time_column: column.is_temporal().then(|| column.clone()),
                    substitutes: Vec::new(),
                    parts: self.parts(*branch, column),
                })),
                (None, Kind::Record(_, record)) => {
                    let resolution = self.resolve_record(*branch, record, fields);
                    let is_needed = !resolution.substitutes.is_empty()
                        || resolution.parts.iter().any(Option::is_some);
                    is_needed.then(|| Arc::new(resolution))
                }
                // If the struct has no field for this branch, all of its fields stay null.
                (None, _) if has_branches => {
                    let field = Some(kind.simple_name().to_owned());
                    Some(Arc::new(Resolution { field, ..Resolution::default() }))
                }
                (None, _) => None,
            });
        }
        match schema.kind(id) {
            Kind::Union(_) => Resolution::from_parts(parts),
            _ => parts.pop().flatten(),
        }
    }

    /// Resolves the immediate child types of a type that is itself read into the column.
    fn parts(&mut self, id: TypeId, column: &SqlType) -> Vec<Option<Arc<Resolution>>> {
        let schema = self.schema;
        match (schema.kind(id), column) {
            (Kind::Union(branches), _) => {
                branches.iter().map(|branch| self.resolve(*branch, column)).collect()
            }
            (Kind::Record(_, record), SqlType::Map(_, value)) => {
                record.fields.iter().map(|declared| self.resolve(declared.schema, value)).collect()
            }
            (Kind::Array(entry), SqlType::Map(key, value)) => {
                let Kind::Record(_, entry) = schema.kind(*entry) else { return Vec::new() };
                let parts = entry.fields.iter().map(|declared| {
                    let column =
                        if declared.name.eq_ignore_ascii_case("key") { key } else { value };
                    self.resolve(declared.schema, column)
                });
                vec![Resolution::from_parts(parts.collect())]
            }
            (Kind::Array(item), SqlType::Array(element))
            | (Kind::Map(item), SqlType::Map(_, element)) => vec![self.resolve(*item, element)],
            _ => Vec::new(),
        }
    }

    fn resolve_record(&mut self, id: TypeId, record: &Record, fields: &[Field]) -> Resolution {
        let mut columns: Vec<_> =
            record.fields.iter().map(|declared| field(fields, &declared.name)).collect();
        let mut substitutes = Vec::new();
        for target @ (name, column) in fields {
            let Some(substitute) = self.evolution.substitute(id, name, column) else { continue };
            if let Substitute::Field(index) = substitute {
                columns[index].get_or_insert(target);
            }
            substitutes.push((Arc::from(&name[..]), substitute));
        }
        let parts = record.fields.iter().zip(columns).map(|(declared, target)| {
            let (_, column) = target?;
            self.resolve(declared.schema, column)
        });
        Resolution { parts: parts.collect(), substitutes, ..Resolution::default() }
    }

    /// Returns true if a struct holds the fields of the union's record branches.
    ///
    /// A name can refer to both a record field and a branch. In that case, the struct counts as a
    /// branch struct only if the branches fill every field that the records' own fields would fill,
    /// and at least one more.
    fn has_record_fields(&mut self, branches: &[TypeId], fields: &[Field]) -> bool {
        let schema = self.schema;
        let mut by_record = HashSet::new();
        let mut by_branch = HashSet::new();
        for branch in branches {
            if let Some((name, column)) = branch_field(schema, *branch, fields)
                && self.fits(*branch, column)
            {
                by_branch.insert(name);
            }
            let Kind::Record(_, record) = schema.kind(*branch) else { continue };
            for declared in &record.fields {
                if let Some((name, column)) = field(fields, &declared.name)
                    && self.fits(declared.schema, column)
                {
                    by_record.insert(name);
                }
            }
        }
        let branches_fill_more =
            by_branch.len() > by_record.len() && by_branch.is_superset(&by_record);
        !(by_record.is_empty() || branches_fill_more)
    }

    /// Returns true if a column can at least partially hold a type's values.
    fn fits(&mut self, id: TypeId, column: &SqlType) -> bool {
        let key = (id, std::ptr::from_ref(column));
        if let Some(fits) = self.fitting.get(&key) {
            return *fits;
        }
        let schema = self.schema;
        let fits = match (schema.kind(id), column) {
            (Kind::Union(branches), SqlType::Struct(fields))
                if type_count(schema, branches) > 1 =>
            {
                branches.iter().any(|branch| {
                    branch_field(schema, *branch, fields).is_some() || self.fits(*branch, column)
                })
            }
            (Kind::Union(branches), _) => branches.iter().any(|branch| self.fits(*branch, column)),
            (Kind::Record(_, record), SqlType::Struct(fields)) => {
                fields.is_empty()
                    || record.fields.iter().any(|declared| {
                        field(fields, &declared.name)
                            .is_some_and(|(_, column)| self.fits(declared.schema, column))
                    })
            }
            (kind, _) => has_shape(kind, column),
        };
        self.fitting.insert(key, fits);
        fits
    }
}

/// Returns the field that holds a given branch in a branch struct.
pub(super) fn branch_field<'f>(
    schema: &AvroSchema,
    id: TypeId,
    fields: &'f [Field],
) -> Option<&'f Field> {
    let kind = schema.kind(id);
    let named = field(fields, kind.simple_name()).filter(|(_, column)| match (kind, column) {
        (Kind::Record(..), SqlType::Struct(_)) => true,
        // `STRING` is inferred for a recursive record.
        (Kind::Record(..), SqlType::String) => is_recursive(schema, id),
        (Kind::Record(..), _) => false,
        _ => has_shape(kind, column),
    });
    named.or_else(|| fields.iter().find(|(name, column)| is_promotion(kind, name, column)))
}

/// Returns true if Avro can promote a type to the branch that a field represents.
fn is_promotion(kind: &Kind, name: &str, column: &SqlType) -> bool {
    let Kind::Primitive(primitive) = kind else { return false };
    let is_named = |branch: &str| name.eq_ignore_ascii_case(branch);
    match (primitive, column) {
        (Primitive::Int, SqlType::Bigint) => is_named("long"),
        (Primitive::Int | Primitive::Long | Primitive::Float, SqlType::Double) => {
            is_named("float") || is_named("double")
        }
        (Primitive::String, SqlType::Bytes) => is_named("bytes"),
        (Primitive::Bytes, SqlType::String) => is_named("string"),
        _ => false,
    }
}

/// Returns the type to decode when a `string` maps to the `bytes` field, or vice versa. A cast
/// would use Base64 instead.
fn text_promotion(kind: &Kind, name: &str) -> Option<Primitive> {
    match kind {
        Kind::Primitive(Primitive::String) if name.eq_ignore_ascii_case("bytes") => {
            Some(Primitive::Bytes)
        }
        Kind::Primitive(Primitive::Bytes) if name.eq_ignore_ascii_case("string") => {
            Some(Primitive::String)
        }
        _ => None,
    }
}

/// Returns true if a column holds this kind of value, ignoring nested types.
fn has_shape(kind: &Kind, column: &SqlType) -> bool {
    match (kind, column) {
        (Kind::Primitive(Primitive::Null), _) => false,
        (_, SqlType::String) => true,
        (Kind::Record(..), _) => matches!(column, SqlType::Struct(_) | SqlType::Map(..)),
        (Kind::Array(_), _) => matches!(column, SqlType::Array(_) | SqlType::Map(..)),
        (Kind::Map(_), _) => matches!(column, SqlType::Map(..)),
        _ => !matches!(column, SqlType::Struct(_) | SqlType::Array(_) | SqlType::Map(..)),
    }
}

fn is_recursive(schema: &AvroSchema, record: TypeId) -> bool {
    let mut visited = HashSet::new();
    let mut pending = vec![record];
    while let Some(id) = pending.pop() {
        if !visited.insert(id) {
            if id == record {
                return true;
            }
            continue;
        }
        match schema.kind(id) {
            Kind::Record(_, inner) => pending.extend(inner.fields.iter().map(|field| field.schema)),
            Kind::Union(branches) => pending.extend_from_slice(branches),
            Kind::Array(item) | Kind::Map(item) => pending.push(*item),
            _ => {}
        }
    }
    false
}

/// If a value is the branch struct for a multi-type union, returns the selected branch's index and
/// value.
pub fn selected_branch<'a>(
    schema: &AvroSchema,
    branches: &[TypeId],
    value: &'a Datum,
) -> Option<(usize, &'a Datum)> {
    let Datum::Struct(fields) = value else { return None };
    let index_of = |name: &Arc<str>| {
        let is_named = |id: &TypeId| schema.kind(*id).simple_name().eq_ignore_ascii_case(name);
        branches.iter().position(is_named)
    };
    let types = type_count(schema, branches);
    if types < 2 || fields.len() < 2 || !fields.iter().all(|(name, _)| index_of(name).is_some()) {
        return None;
    }
    let chosen = fields.iter().find(|(_, value)| !value.is_null());
    // The names may also match the records' own fields. In that case, it is a branch struct only if
    // it holds a branch's record.
    let is_record_field = |name: &str| branches.iter().any(|id| has_field(schema, *id, name));
    let holds_record = match chosen {
        Some((name, Datum::Struct(members))) => {
            let branch = branches[index_of(name)?];
            members.iter().any(|(member, _)| has_field(schema, branch, member))
        }
        _ => false,
    };
    if !holds_record && fields.iter().all(|(name, _)| is_record_field(name)) {
        return None;
    }
    match chosen {
        Some((name, value)) => Some((index_of(name)?, value)),
        None => Some((branches.iter().position(|id| schema.kind(*id).is_null())?, &fields[0].1)),
    }
}

/// Returns true if a type is a record with this field.
pub fn has_field(schema: &AvroSchema, id: TypeId, name: &str) -> bool {
    let Kind::Record(_, record) = schema.kind(id) else { return false };
    record.fields.iter().any(|declared| declared.name.eq_ignore_ascii_case(name))
}

/// Returns the number of non-null branches.
fn type_count(schema: &AvroSchema, branches: &[TypeId]) -> usize {
    branches.iter().filter(|branch| !schema.kind(**branch).is_null()).count()
}

/// Returns the field with this name, or else one whose name differs only in case.
pub(super) fn field<'f>(fields: &'f [Field], name: &str) -> Option<&'f Field> {
    let exact = fields.iter().find(|(field, _)| field == name);
    exact.or_else(|| fields.iter().find(|(field, _)| field.eq_ignore_ascii_case(name)))
}
