//! Compares the fields that a query reads in two schemas of one format.

use std::collections::HashSet;
use std::mem::discriminant;

use ottla_registry::model::{
    Field, Kind, Meaning, Model, Record, TimeUnit, Type, TypeId, Vocabulary,
};

use super::Path;
use crate::formats::infer::UNION_FIELD;

/// Fields at this depth are part of a string column, so none of them is looked up by name.
const DEPTH_MAX: usize = 64;

/// The paths to the used parts of a value. An empty path is the whole value.
type Used<'p> = Vec<&'p [String]>;

pub(super) struct Comparison<'m> {
    old: &'m Model,
    new: &'m Model,
    /// The pairs of types that were compared as a whole.
    visited: HashSet<(TypeId, TypeId)>,
    depth: usize,
}

impl<'m> Comparison<'m> {
    pub fn new(old: &'m Model, new: &'m Model) -> Self {
        Self { old, new, visited: HashSet::new(), depth: 0 }
    }

    /// Returns why the new schema's values cannot be read into a column of the old schema.
    pub fn column(&mut self, name: &str, paths: &[Path], is_unwrapped: bool) -> Option<String> {
        let old = self.old.root();
        let new = self.new.root();
        if is_unwrapped {
            return self.value(old, new, &paths.iter().map(Vec::as_slice).collect(), name);
        }
        let from_root = |path: &Path| [&[name.to_owned()], &path[..]].concat();
        let paths: Vec<_> = paths.iter().map(from_root).collect();
        self.value(old, new, &paths.iter().map(Vec::as_slice).collect(), "")
    }

    /// `label` names the value in messages, and is empty for a whole record.
    fn value(&mut self, old: TypeId, new: TypeId, used: &Used<'_>, label: &str) -> Option<String> {
        let (old, _) = self.old.unwrap_nullable(old);
        let (new, _) = self.new.unwrap_nullable(new);
        let is_whole = used.iter().any(|path| path.is_empty());
        if used.is_empty()
            || self.depth == DEPTH_MAX
            || is_whole && !self.visited.insert((old, new))
        {
            return None;
        }
        self.depth += 1;
        let change = self.content(old, new, used, label);
        self.depth -= 1;
        change
    }

    fn content(
        &mut self,
        old_id: TypeId,
        new_id: TypeId,
        used: &Used<'_>,
        label: &str,
    ) -> Option<String> {
        let old = self.old.get(old_id);
        let new = self.new.get(new_id);
        if matches!(old.kind, Kind::Union { .. }) || matches!(new.kind, Kind::Union { .. }) {
            return self.branches(old_id, new_id, used, label);
        }
        if !can_follow(old, new) {
            return Some(retyped(label));
        }
        match (&old.kind, &new.kind) {
            _ if class(old) == Class::Any || class(new) == Class::Any => None,
            (Kind::Record(old_record), Kind::Record(new_record)) if old.logical.is_none() => {
                self.fields(old_record, new_record, old.name == new.name, used, label)
            }
            _ => self.value(element(self.old, old)?, element(self.new, new)?, used, label),
        }
    }

    /// Compares the branches that both types have. A value never has a removed branch. The codecs
    /// would convert the values of an added branch, unless a struct of several branches can omit it.
    fn branches(
        &mut self,
        old: TypeId,
        new: TypeId,
        used: &Used<'_>,
        label: &str,
    ) -> Option<String> {
        let all = |model: &Model, id| match model.kind(id) {
            Kind::Union { .. } => model.branches(id),
            _ => vec![id],
        };
        let old_model = self.old;
        let new_model = self.new;
        let old_branches = all(old_model, old);
        let new_branches = all(new_model, new);
        let is_similar = |one: &Type, other: &Type| {
            one.name == other.name && discriminant(&one.kind) == discriminant(&other.kind)
        };
        let is_readable = |id: &TypeId| {
            let branch = new_model.get(*id);
            let count = |model: &Model, branches: &[TypeId]| {
                branches.iter().filter(|id| is_similar(model.get(**id), branch)).count()
            };
            let is_added = count(new_model, &new_branches) > count(old_model, &old_branches);
            match (&old_branches[..], &branch.kind) {
                _ if !is_added => true,
                ([_], Kind::Record(_) | Kind::Array(_) | Kind::Map { .. }) => false,
                ([only], _) => can_follow(old_model.get(*only), branch),
                (_, Kind::Record(_)) => branch.name.is_some(),
                (_, kind) => matches!(kind, Kind::Null),
            }
        };
        if !new_branches.iter().all(is_readable) {
            return Some(retyped(label));
        }
        old_branches.iter().enumerate().find_map(|(index, old_branch)| {
            let declared = old_model.get(*old_branch);
            let only_similar = |model: &Model, branches: &[TypeId]| {
                let mut similar =
                    branches.iter().copied().filter(|id| is_similar(model.get(*id), declared));
                similar.next().filter(|_| similar.next().is_none())
            };
            only_similar(old_model, &old_branches)?;
            let new_branch = only_similar(new_model, &new_branches)?;
            let mut used_in_branch = used.clone();
            if old_branches.len() > 1 {
                used_in_branch = inside(used, declared.name.as_deref().unwrap_or_default());
                used_in_branch.extend(inside(used, &format!("{UNION_FIELD}{index}")));
            }
            self.value(*old_branch, new_branch, &used_in_branch, label)
        })
    }

    fn fields(
        &mut self,
        old: &Record,
        new: &Record,
        has_same_name: bool,
        used: &Used<'_>,
        label: &str,
    ) -> Option<String> {
        old.fields.iter().find_map(|field| {
            let used = match &field.oneof {
                // A Protobuf message that only wraps a list has no name in the paths.
                None if old.fields.len() == 1
                    && !label.is_empty()
                    && inside(used, &field.name).is_empty() =>
                {
                    used.clone()
                }
                Some((index, name)) => {
                    inside(&inside(used, &format!("{name}_{index}")), &field.name)
                }
                None => inside(used, &field.name),
            };
            if used.is_empty() {
                return None;
            }
            let separator = if label.is_empty() { "" } else { "->" };
            let label = format!("{label}{separator}{}", field.name);
            let renamed = || {
                new.fields.iter().find(|other| {
                    other.aliases.iter().any(|alias| alias.eq_ignore_ascii_case(&field.name))
                        || has_same_name
                            && find(old, &other.name).is_none()
                            && self.keeps_number(field, other)
                })
            };
            match find(new, &field.name).or_else(renamed) {
                Some(other) => self.value(field.id, other.id, &used, &label),
                // Like a removed branch of a union, a removed member of a `oneof` is never set.
                None if field.oneof.is_some()
                    && new.fields.iter().all(|other| other.number != field.number) =>
                {
                    None
                }
                None => Some(format!("The record has no field for the column {label}")),
            }
        })
    }

    /// Returns true if the Protobuf codec takes a field with another name for the same field.
    fn keeps_number(&self, old: &Field, new: &Field) -> bool {
        let item = |model: &'m Model, id| match model.kind(id) {
            Kind::Array(item) => (true, model.kind(*item)),
            kind => (false, kind),
        };
        let (is_old_list, old_kind) = item(self.old, old.id);
        let (is_new_list, new_kind) = item(self.new, new.id);
        let have_same_type = match (old_kind, new_kind) {
            (Kind::Int32 | Kind::Int64, Kind::Int32 | Kind::Int64) => true,
            _ => discriminant(old_kind) == discriminant(new_kind),
        };
        old.number.is_some()
            && old.number == new.number
            && is_old_list == is_new_list
            && have_same_type
    }
}

fn retyped(label: &str) -> String {
    format!("The record has another type for the column {label}")
}

/// Returns the used parts of a field.
fn inside<'p>(used: &Used<'p>, field: &str) -> Used<'p> {
    let rest = |path: &&'p [String]| match path.split_first() {
        Some((first, rest)) => (first.to_uppercase() == field.to_uppercase()).then_some(rest),
        None => Some(*path),
    };
    used.iter().filter_map(rest).collect()
}

/// Finds a field as the codecs do: by exact name, or else ignoring case.
fn find<'r>(record: &'r Record, name: &str) -> Option<&'r Field> {
    let similar =
        || record.fields.iter().find(|field| field.name.to_uppercase() == name.to_uppercase());
    record.fields.iter().find(|field| field.name == name).or_else(similar)
}

/// Returns the type of an array's elements or of a map's values.
fn element(model: &Model, container: &Type) -> Option<TypeId> {
    match container.kind {
        Kind::Array(element) | Kind::Map { value: element, .. } => Some(element),
        Kind::Entries(entry) => match model.kind(model.unwrap_nullable(entry).0) {
            Kind::Record(entry) => find(entry, "value").map(|value| value.id),
            _ => None,
        },
        _ => None,
    }
}

/// The types of one class have values with the same meaning.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    /// The schema does not say what the values are.
    Any,
    Boolean,
    Integer,
    Decimal,
    Float,
    Text,
    Temporal(Meaning),
    Array,
    Map,
    Record,
}

fn class(declared: &Type) -> Class {
    match (declared.meaning(), &declared.kind) {
        _ if declared.is_loose => Class::Any,
        (Some(Meaning::Json), _) | (None, Kind::Any | Kind::Null | Kind::Union { .. }) => {
            Class::Any
        }
        (Some(Meaning::Decimal { .. }), _) => Class::Decimal,
        (Some(meaning), _) => {
            // The codec converts between the units of Avro's own types.
            let is_avro =
                declared.logical.is_some_and(|logical| logical.vocabulary == Vocabulary::Avro);
            let unit = |unit| match unit {
                TimeUnit::Milliseconds if is_avro => TimeUnit::Microseconds,
                other => other,
            };
            Class::Temporal(match meaning {
                Meaning::Time(own) => Meaning::Time(unit(own)),
                Meaning::Timestamp(own) => Meaning::Timestamp(unit(own)),
                Meaning::LocalTimestamp(own) => Meaning::LocalTimestamp(unit(own)),
                other => other,
            })
        }
        (None, Kind::Boolean) => Class::Boolean,
        (
            None,
            Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64 | Kind::UInt32 | Kind::UInt64,
        ) => Class::Integer,
        (None, Kind::Float32 | Kind::Float64 | Kind::ExactNumber) => Class::Float,
        (None, Kind::String | Kind::Enum(_) | Kind::Bytes | Kind::Fixed(_)) => Class::Text,
        (None, Kind::Array(_)) => Class::Array,
        (None, Kind::Entries(_) | Kind::Map { .. }) => Class::Map,
        (None, Kind::Record(_)) => Class::Record,
    }
}

/// Returns true if each new value either keeps its meaning in the old type's column, or is an error.
fn can_follow(old: &Type, new: &Type) -> bool {
    match (class(old), class(new)) {
        (Class::Any, _)
        | (_, Class::Any)
        | (Class::Integer | Class::Decimal, Class::Integer | Class::Decimal | Class::Float)
        | (Class::Float, Class::Integer) => true,
        (old, new) => old == new,
    }
}
