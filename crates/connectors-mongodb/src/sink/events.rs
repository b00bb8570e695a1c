//! Converts a change stream event to the writes that replay it. Performs no I/O.

use ottla_connect_api::ConnectError;

use super::writes::Write;
use crate::bson::{Bson, Document};

/// Returns the writes for an event. Collection-level events produce no writes.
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
        _ => {
            tracing::warn!(
                operation,
                "skipped a MongoDB event that does not change an individual document"
            );
            Ok(Vec::new())
        }
    }
}

/// Builds the writes for an update. Arrays are truncated in a separate write, because the same
/// update may also set their elements.
fn updates(key: Document, description: &Document) -> Result<Vec<Write>, ConnectError> {
    let truncation = |array: &Bson| {
        let array = array.as_document()?;
        let push = Document::from_field("$each", Bson::Array(Vec::new()))
            .with("$slice", array.number("newSize")?);
        Some((array.text("field")?.to_owned(), push.into()))
    };
    let truncations: Option<Vec<_>> =
        description.items("truncatedArrays").iter().map(truncation).collect();
    let truncations = truncations.ok_or_else(|| missing("valid truncatedArrays"))?;
    let mut writes = Vec::new();
    if !truncations.is_empty() {
        writes.push(Write::update(
            key.clone(),
            Document::from_field("$push", Document(truncations)),
            false,
        )?);
    }
    let updated = description.document("updatedFields").ok_or_else(|| missing("updatedFields"))?;
    let mut change = Document::from_field("$set", updated.clone());
    let removed: Vec<_> = description
        .items("removedFields")
        .iter()
        .filter_map(Bson::as_str)
        .map(|name| (name.to_owned(), "".into()))
        .collect();
    if !removed.is_empty() {
        change.set("$unset", Document(removed));
    }
    writes.push(Write::update(key, change, false)?);
    Ok(writes)
}

fn missing(field: &str) -> ConnectError {
    ConnectError::data(format!("the value is not a change stream event: it has no {field}"))
}
