//! Masks and removes columns inside change events, with or without a schema.
//!
//! Kafka's transforms see only top-level fields, so a column that a user means to hide would pass
//! in `before` and `after`. Here, a name that the event itself lacks refers to a column, with or
//! without the prefix `before.` or `after.`.

use std::sync::Arc;

use crate::data::{Schema, SchemaAndValue, Value};
use crate::error::ConnectError;
use crate::json::Json;

/// The fields that hold a row in the events of Debezium and of MongoDB's connector.
const ROWS: [&str; 4] = ["before", "after", "fullDocument", "fullDocumentBeforeChange"];

/// Replaces the values of the named columns. Does nothing if the value is not a change event.
pub fn mask(
    event: &mut Value,
    names: &[String],
    masked: impl Fn(&Value) -> Result<Value, ConnectError>,
) -> Result<(), ConnectError> {
    for column in columns(event, names)? {
        for row in ROWS {
            if let Some(value) = member_mut(event, row).and_then(|row| member_mut(row, column)) {
                *value = masked(value)?;
            }
        }
    }
    Ok(())
}

/// Removes the named columns. Does nothing if the value is not a change event.
pub fn remove(event: &mut SchemaAndValue, names: &[String]) -> Result<(), ConnectError> {
    let columns = columns(&event.value, names)?;
    if columns.is_empty() {
        return Ok(());
    }
    let is_kept = |name: &str| !columns.contains(&name);
    let Value::Struct(envelope) = &mut event.value else {
        for row in ROWS {
            if let Some(Value::Map(entries)) = member_mut(&mut event.value, row) {
                entries.retain(|(key, _)| key.as_str().is_none_or(is_kept));
            }
        }
        return Ok(());
    };
    let mut schema = Schema::clone(&envelope.schema);
    for (field, value) in schema.fields.iter_mut().zip(&mut envelope.values) {
        if !ROWS.contains(&field.name.as_str()) {
            continue;
        }
        Arc::make_mut(&mut field.schema).fields.retain(|column| is_kept(&column.name));
        if let Value::Struct(row) = value {
            let mut kept = row.schema.fields.iter().map(|column| is_kept(&column.name));
            row.values.retain(|_| kept.next() == Some(true));
            row.schema = Arc::clone(&field.schema);
        }
    }
    envelope.schema = Arc::new(schema);
    event.schema = Some(Arc::clone(&envelope.schema));
    Ok(())
}

/// Returns the names that can only refer to columns.
///
/// # Errors
/// Fails if such a column is in a row that is JSON text, as MongoDB's documents are.
fn columns<'a>(event: &Value, names: &'a [String]) -> Result<Vec<&'a str>, ConnectError> {
    let member = |name: &str| match event {
        Value::Struct(event) => event.get(name),
        other => other.entry(name),
    };
    if ROWS.into_iter().all(|row| member(row).is_none()) {
        return Ok(Vec::new());
    }
    let unqualified = |name: &'a str| match name.split_once('.') {
        Some((row, column)) if ROWS.contains(&row) => column,
        _ => name,
    };
    let absent = names.iter().map(String::as_str).filter(|name| member(name).is_none());
    let columns: Vec<&str> = absent.map(unqualified).collect();
    let updated = match member("updateDescription") {
        Some(Value::Struct(update)) => update.get("updatedFields"),
        other => other.and_then(|update| update.entry("updatedFields")),
    };
    let documents = ROWS.into_iter().filter_map(member).chain(updated).filter_map(Value::as_str);
    for text in documents.filter(|text| columns.iter().any(|name| text.contains(*name))) {
        let document = Json::parse(text.as_bytes()).unwrap_or(Json::Null);
        if let Some(name) = columns.iter().find(|name| document.get(name).is_some()) {
            return Err(ConnectError::data(format!(
                "cannot hide the field {name}, because the change event's document is JSON text; \
                 hint: remove it in the source, for example with MongoDB's pipeline setting"
            )));
        }
    }
    Ok(columns)
}

fn member_mut<'a>(value: &'a mut Value, name: &str) -> Option<&'a mut Value> {
    match value {
        Value::Struct(record) => record.values.get_mut(record.schema.field(name)?.0),
        Value::Map(entries) => {
            let found = entries.iter_mut().find(|(key, _)| key.as_str() == Some(name));
            found.map(|(_, value)| value)
        }
        _ => None,
    }
}
