//! Pure. The writes that carry out an event of a change stream.

use ottla_connect_api::ConnectError;

use super::writes::Write;
use crate::mongodb::bson::{Bson, Document};

/// Writes for an event; none for one about a whole collection.
///
/// # Errors
/// The document is no such event.
pub fn writes(mut event: Document) -> Result<Vec<Write>, ConnectError> {
    let operation = event.text("operationType").ok_or_else(|| lacks("operationType"))?.to_owned();
    let mut part = |name: &str| match event.remove(name) {
        Some(Bson::Document(part)) => Ok(part),
        _ => Err(lacks(name)),
    };
    let (key, document) = (part("documentKey"), part("fullDocument"));
    match (operation.as_str(), document) {
        ("insert" | "replace", document) => Ok(vec![Write::replace(key?, document?, true)?]),
        ("update", Ok(document)) => Ok(vec![Write::replace(key?, document, false)?]),
        ("update", Err(_)) => updates(key?, &part("updateDescription")?),
        ("delete", _) => Ok(vec![Write::delete(key?)?]),
        _ => {
            tracing::warn!(operation, "event of MongoDB skipped: it changes no single document");
            Ok(Vec::new())
        }
    }
}

/// Arrays are cut by a write of their own, as the same update may set their elements.
fn updates(key: Document, description: &Document) -> Result<Vec<Write>, ConnectError> {
    let cut = |array: &Bson| {
        let array = array.as_document()?;
        let push =
            Document::of("$each", Bson::Array(Vec::new())).with("$slice", array.number("newSize")?);
        Some((array.text("field")?.to_owned(), push.into()))
    };
    let cuts: Option<Vec<_>> = description.items("truncatedArrays").iter().map(cut).collect();
    let cuts = cuts.ok_or_else(|| lacks("valid truncatedArrays"))?;
    let mut writes = Vec::new();
    if !cuts.is_empty() {
        writes.push(Write::update(key.clone(), Document::of("$push", Document(cuts)), false)?);
    }
    let updated = description.document("updatedFields").ok_or_else(|| lacks("updatedFields"))?;
    let mut change = Document::of("$set", updated.clone());
    let removed = description.items("removedFields").iter().filter_map(Bson::as_str);
    let removed: Vec<_> = removed.map(|name| (name.to_owned(), "".into())).collect();
    if !removed.is_empty() {
        change.set("$unset", Document(removed));
    }
    writes.push(Write::update(key, change, false)?);
    Ok(writes)
}

fn lacks(field: &str) -> ConnectError {
    ConnectError::data(format!("the value is no event of a change stream: it has no {field}"))
}
