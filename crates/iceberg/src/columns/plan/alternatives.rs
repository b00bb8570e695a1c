//! Plans a single typed column for JSON Schema alternatives that are all strings or all objects.

use std::collections::HashSet;
use std::mem::discriminant;

use indexmap::IndexMap;
use ottla_registry::model::{Kind, Model, Record, Type, TypeId};

use super::{DEPTH_MAX, DecodeStep, PlannedType, Planner, Primitive, is_string_or_null};
use crate::columns::error::SchemaError;

impl Planner<'_> {
    /// Plans a union. It is stored as JSON text if a legacy column already holds it in that form.
    pub(super) fn alternatives(&mut self, id: TypeId) -> Result<PlannedType, SchemaError> {
        if self.has_legacy_string() {
            return Ok(PlannedType::json());
        }
        self.common_type(id, &flatten(self.model, &[id]))
    }

    /// Returns true if the type allows only strings and null, and no legacy column holds it as JSON text.
    pub(super) fn is_plain_string(&self, id: TypeId) -> bool {
        self.is_json()
            && are_strings(self.model, &flatten(self.model, &[id]))
            && !self.has_legacy_string()
    }

    /// Returns true if the current path has a legacy string column. Members of merged objects never
    /// had their own columns, so they never match.
    fn has_legacy_string(&self) -> bool {
        !self.is_merged && self.legacy.has_string(&self.path)
    }

    /// Plans a value that may have any of `types`, none of which is a union. `id` is used if the
    /// value is stored as JSON text.
    fn common_type(&mut self, id: TypeId, types: &[TypeId]) -> Result<PlannedType, SchemaError> {
        let model = self.model;
        if let [first, others @ ..] = types
            && others.iter().all(|other| is_same_scalar(model.get(*first), model.get(*other)))
        {
            return self.plan(*first);
        }
        if are_strings(model, types) {
            return Ok(PlannedType::new(Primitive::String, DecodeStep::String));
        }
        let records: Option<Vec<&Record>> = types.iter().map(|id| object(model.get(*id))).collect();
        let records = records.unwrap_or_default();
        // Parquet has no empty struct.
        let has_fields = records.iter().any(|record| !record.fields.is_empty());
        let is_recursive = self.ancestors.contains(&id)
            || types.iter().any(|branch| self.ancestors.contains(&model.origin(*branch)));
        if !self.merges_objects || !has_fields || is_recursive || self.ancestors.len() >= DEPTH_MAX
        {
            return Ok(PlannedType::json());
        }
        let was_merged = std::mem::replace(&mut self.is_merged, true);
        self.ancestors.push(id);
        let planned = self.merge(&records);
        self.ancestors.pop();
        self.is_merged = was_merged;
        planned
    }

    /// Plans a struct with the members of all records.
    fn merge(&mut self, records: &[&Record]) -> Result<PlannedType, SchemaError> {
        let mut declarations: IndexMap<&str, Vec<TypeId>> = IndexMap::new();
        for field in records.iter().flat_map(|record| &record.fields) {
            declarations.entry(field.name.as_str()).or_default().push(field.id);
        }
        let mut members = Vec::with_capacity(declarations.len());
        for (name, ids) in declarations {
            let types = flatten(self.model, &ids);
            let planned = self.member(name, true, |planner| planner.common_type(ids[0], &types))?;
            members.push(planned.into_field(name));
        }
        self.structure(members, true)
    }
}

/// Replaces unions with their branches, and removes null and duplicates.
fn flatten(model: &Model, ids: &[TypeId]) -> Vec<TypeId> {
    let mut types = Vec::new();
    let mut seen = HashSet::new();
    let mut stack: Vec<TypeId> = ids.iter().rev().copied().collect();
    while let Some(id) = stack.pop() {
        if !seen.insert(id) {
            continue;
        }
        match model.kind(id) {
            Kind::Null => {}
            Kind::Union { common: Some(common), .. } => stack.push(*common),
            Kind::Union { branches, .. } => stack.extend(branches.iter().rev()),
            _ => types.push(id),
        }
    }
    types
}

fn are_strings(model: &Model, types: &[TypeId]) -> bool {
    let is_string = |declared: &Type| match &declared.kind {
        Kind::String => !declared.is_loose,
        // The model marks a constant without `type` as loose, but such a constant allows no other
        // value.
        Kind::Enum(symbols) => symbols.iter().all(is_string_or_null),
        _ => false,
    };
    !types.is_empty() && types.iter().all(|id| is_string(model.get(*id)))
}

fn is_same_scalar(left: &Type, right: &Type) -> bool {
    let has_parts = matches!(
        left.kind,
        Kind::Enum(_) | Kind::Array(_) | Kind::Entries(_) | Kind::Map { .. } | Kind::Record(_)
    );
    !has_parts
        && !left.is_loose
        && !right.is_loose
        && discriminant(&left.kind) == discriminant(&right.kind)
        && left.logical == right.logical
}

fn object(declared: &Type) -> Option<&Record> {
    match &declared.kind {
        Kind::Record(record) if !declared.is_loose => Some(record),
        _ => None,
    }
}
