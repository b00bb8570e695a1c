//! Builds aggregation expressions for fields whose names contain a dot or start with `$`. Update
//! operators would interpret such names as paths or operators. Performs no I/O.

use crate::bson::{Bson, DEPTH_MAX, Document};

/// The document that an update pipeline changes.
pub const ROOT: &str = "$$ROOT";
const PARENT: &str = "$$parent";

/// A change to one field.
#[derive(Clone, Copy)]
pub enum Edit<'a> {
    Set(&'a Bson),
    Remove,
    /// Shortens an array to this length.
    Truncate(i64),
}

/// Returns the field names and array indexes of a path in an `updateDescription`, or `None` if
/// update operators can address the path.
pub fn steps(description: &Document, path: &str) -> Option<Vec<Bson>> {
    let listed = description.document("disambiguatedPaths").map(|paths| paths.items(path));
    let steps = match listed.unwrap_or_default() {
        [] if !path.contains('$') => return None,
        // The server lists a path if a number in it is a field name.
        [] => path
            .split('.')
            .enumerate()
            .map(|(depth, step)| match step.parse::<i32>() {
                Ok(index @ 0..) if depth > 0 && index.to_string() == step => index.into(),
                _ => step.into(),
            })
            .collect(),
        steps => steps.to_vec(),
    };
    let is_special = |name: &str| name.contains('.') || name == "$" || name.starts_with("$[");
    let is_needed = path.starts_with('$') || steps.iter().filter_map(Bson::as_str).any(is_special);
    (is_needed && steps.len() <= DEPTH_MAX).then_some(steps)
}

/// Returns the expression for `input` with the field at `steps` changed.
pub fn edited(input: Bson, steps: &[Bson], edit: Edit<'_>) -> Bson {
    let Some((step, rest)) = steps.split_first() else {
        return match edit {
            Edit::Set(value) => constant(value.clone()),
            Edit::Remove => "$$REMOVE".into(),
            Edit::Truncate(length) => call("$slice", [input, length.into()]),
        };
    };
    let (empty, changed) = match step.as_i64() {
        Some(index) => {
            let item = edited(call("$arrayElemAt", [PARENT.into(), index.into()]), rest, edit);
            let before = call("$slice", [PARENT.into(), index.into()]);
            let after =
                call("$slice", [PARENT.into(), index.saturating_add(1).into(), i32::MAX.into()]);
            (
                Bson::Array(Vec::new()),
                call("$concatArrays", [before, Bson::Array(vec![item]), after]),
            )
        }
        None => {
            let field = Document::from_field("field", constant(step.clone())).with("input", PARENT);
            let value = edited(Document::from_field("$getField", field.clone()).into(), rest, edit);
            (
                Document::default().into(),
                Document::from_field("$setField", field.with("value", value)).into(),
            )
        }
    };
    let variables = Document::from_field("parent", call("$ifNull", [input, empty]));
    Document::from_field("$let", Document::from_field("vars", variables).with("in", changed)).into()
}

/// Returns the expression for the document with `fields` set, and with the `defaults` that it lacks.
pub fn merged(defaults: Document, fields: Document) -> Bson {
    call("$mergeObjects", [constant(defaults), ROOT.into(), constant(fields)])
}

/// Returns the expression for a value, no part of which the server evaluates.
pub fn constant(value: impl Into<Bson>) -> Bson {
    Document::from_field("$literal", value).into()
}

/// Returns the update pipeline that replaces a document with the result of an expression.
pub fn pipeline(expression: Bson) -> Bson {
    Bson::Array(vec![Document::from_field("$replaceWith", expression).into()])
}

fn call<const N: usize>(operator: &str, arguments: [Bson; N]) -> Bson {
    Document::from_field(operator, Bson::Array(arguments.into())).into()
}
