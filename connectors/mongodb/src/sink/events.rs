//! Converts a change stream event to the writes that replay it. Performs no I/O.

use ottla_connect_api::ConnectError;

use super::literal_names::{Edit, ROOT, edited, pipeline, steps};
use super::writes::Write;
use crate::bson::{Bson, Document};

/// Returns the writes for an event. Collection-level events produce no writes, because the source
/// follows them with events for the affected documents.
///
/// # Errors
/// Fails if the document is not a change stream event.
pub fn writes(mut event: Document) -> Result<Vec<Write>, ConnectError> {
    let operation = event.text("operationType").ok_or_else(|| missing("operationType"))?.to_owned();
    let mut part = |name: &str| match event.remove(name) {
        Some(Bson::Document(part)) => Ok(part),
        _ => Err(missing(name)),
    };
    let key = part("documentKey");
    let document = part("fullDocument");
    match (operation.as_str(), document) {
        ("insert" | "replace", document) => Ok(vec![Write::replace(key?, document?, true)?]),
        ("update", Ok(document)) => Ok(vec![Write::replace(key?, document, false)?]),
        ("update", Err(_)) => updates(key?, &part("updateDescription")?),
        ("delete", _) => Ok(vec![Write::delete(key?)?]),
        _ => Ok(Vec::new()),
    }
}

/// Builds the writes for an update. Arrays are truncated in a separate write, because the same
/// update may also set their elements.
fn updates(key: Document, description: &Document) -> Result<Vec<Write>, ConnectError> {
    let mut truncated = Document::default();
    let mut updated = Document::default();
    let mut removed = Document::default();
    let mut pipelines = Vec::new();
    for (path, edit) in edits(description)? {
        if let Some(steps) = steps(description, path) {
            pipelines.push(pipeline(edited(ROOT.into(), &steps, edit)));
            continue;
        }
        let (fields, argument) = match edit {
            Edit::Truncate(length) => {
                let push = Document::from_field("$each", Bson::Array(Vec::new()));
                (&mut truncated, push.with("$slice", length).into())
            }
            Edit::Set(value) => (&mut updated, value.clone()),
            Edit::Remove => (&mut removed, "".into()),
        };
        fields.0.push((path.to_owned(), argument));
    }
    let truncation = (!truncated.0.is_empty()).then(|| Document::from_field("$push", truncated));
    let mut change = Document::from_field("$set", updated);
    if !removed.0.is_empty() {
        change.set("$unset", removed);
    }
    let changes = truncation.into_iter().chain([change]).map(Bson::from).chain(pipelines);
    changes.map(|change| Write::update(key.clone(), change, false)).collect()
}

/// Returns the paths that an update changes, starting with the truncated arrays.
fn edits(description: &Document) -> Result<Vec<(&str, Edit<'_>)>, ConnectError> {
    let truncations = description.items("truncatedArrays").iter().map(|array| {
        let array = array.as_document()?;
        Some((array.text("field")?, Edit::Truncate(array.number("newSize")?)))
    });
    let mut edits =
        truncations.collect::<Option<Vec<_>>>().ok_or_else(|| missing("valid truncatedArrays"))?;
    let updated = description.document("updatedFields").ok_or_else(|| missing("updatedFields"))?;
    edits.extend(updated.0.iter().map(|(path, value)| (path.as_str(), Edit::Set(value))));
    let removed = description.items("removedFields").iter().filter_map(Bson::as_str);
    edits.extend(removed.map(|path| (path, Edit::Remove)));
    Ok(edits)
}

fn missing(field: &str) -> ConnectError {
    ConnectError::data(format!("the value is not a change stream event: it has no {field}"))
}
