//! JSON values whose representation depends on their schema: Base64-encoded decimals and unions.

use ottla_registry::decoding::{Budget, TooLarge};
use ottla_registry::model::{Kind, Meaning, Model, Type, TypeId, merge_branch, select_branches};

use crate::formats::infer::{are_union_fields, union_field_index};
use crate::formats::json_text::Scales;
use crate::json::Json;

/// Returns the scale of a decimal written as its Base64-encoded unscaled value, which is the
/// default in Connect's converter.
pub fn base64_scale(declared: &Type) -> Option<i32> {
    match (&declared.kind, declared.meaning()?) {
        (Kind::Bytes, Meaning::Decimal { scale, .. }) => scale,
        _ => None,
    }
}

/// Adds the Base64-encoded decimals in a value to `scales`. Only the schema distinguishes them from
/// numeric strings.
pub fn find_decimals(
    model: &Model,
    id: TypeId,
    json: &Json,
    scales: &mut Scales,
    budget: &mut Budget,
) -> Result<(), TooLarge> {
    let (id, _) = model.unwrap_nullable(id);
    match model.kind(id) {
        Kind::Record(record) => {
            for (name, member) in json.members() {
                if let Some(field) = record.fields.iter().find(|field| field.name == *name) {
                    find_decimals(model, field.id, member, scales, budget)?;
                }
            }
        }
        Kind::Array(item) | Kind::Entries(item) => {
            for element in json.elements() {
                find_decimals(model, *item, element, scales, budget)?;
            }
        }
        Kind::Map { value, .. } => {
            for (_, member) in json.members() {
                find_decimals(model, *value, member, scales, budget)?;
            }
        }
        Kind::Union { .. } => {
            let branches: Vec<_> = model.branches(id).into_iter().map(|id| (model, id)).collect();
            for index in select_branches(&branches, json, budget)? {
                find_decimals(model, branches[index].1, json, scales, budget)?;
            }
        }
        _ => scales
            .extend(base64_scale(model.get(id)).map(|scale| (std::ptr::from_ref(json), scale))),
    }
    Ok(())
}

/// Wherever the schema has a union, replaces the branch struct with the selected branch's value.
pub fn unwrap_unions(model: &Model, id: TypeId, json: &mut Json) {
    let (id, _) = model.unwrap_nullable(id);
    match (model.kind(id), &mut *json) {
        (Kind::Record(record), Json::Object(members)) => {
            for (name, member) in members {
                let name = name.to_uppercase();
                if let Some(field) =
                    record.fields.iter().find(|one| one.name.to_uppercase() == name)
                {
                    unwrap_unions(model, field.id, member);
                }
            }
        }
        (Kind::Array(item) | Kind::Entries(item), Json::Array(elements)) => {
            elements.iter_mut().for_each(|element| unwrap_unions(model, *item, element));
        }
        (Kind::Map { value, .. }, Json::Object(members)) => {
            members.iter_mut().for_each(|(_, member)| unwrap_unions(model, *value, member));
        }
        (Kind::Union { .. }, Json::Object(members)) if are_union_fields(members) => {
            let branches = model.branches(id);
            let mut merged = Json::Null;
            for (name, mut value) in std::mem::take(members) {
                if let Some(branch) = union_field_index(&name).and_then(|index| branches.get(index))
                {
                    unwrap_unions(model, *branch, &mut value);
                }
                merge_branch(&mut merged, value);
            }
            *json = merged;
        }
        _ => {}
    }
}
