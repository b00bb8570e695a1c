//! Masks and removes columns inside change events, with or without a schema.
//!
//! Kafka's transforms see only top-level fields, so a column that a user means to hide would pass
//! in `before` and `after`. Here, a name that the event itself lacks refers to a column, with or
//! without the prefix `before.` or `after.`.

use std::sync::Arc;

use crate::data::{Schema, SchemaAndValue, Value};
use crate::error::ConnectError;
use crate::json::Json;

/// The changed fields of a MongoDB document. Their names are paths, such as `address.zip`.
const UPDATED: &[&str] = &["updateDescription", "updatedFields"];
/// The paths of the rows in the events of Debezium and of MongoDB's connector.
const ROWS: [&[&str]; 5] =
    [&["before"], &["after"], &["fullDocument"], &["fullDocumentBeforeChange"], UPDATED];

/// Replaces the values of the named columns. Does nothing if the value is not a change event.
pub fn mask(
    event: &mut Value,
    names: &[String],
    masked: impl Fn(&Value) -> Result<Value, ConnectError>,
) -> Result<(), ConnectError> {
    let columns = columns(event, names)?;
    if columns.is_empty() {
        return Ok(());
    }
    for path in ROWS {
        let mask = |name: &str, value: &mut Value| {
            if is_hidden(&columns, path, name) {
                *value = masked(value)?;
            }
            Ok::<_, ConnectError>(())
        };
        match path.iter().try_fold(&mut *event, |value, name| member_mut(value, name)) {
            Some(Value::Struct(row)) => {
                for (field, value) in row.schema.fields.iter().zip(&mut row.values) {
                    mask(&field.name, value)?;
                }
            }
            Some(Value::Map(entries)) => {
                for (key, value) in entries {
                    mask(key.as_str().unwrap_or_default(), value)?;
                }
            }
            _ => {}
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
    for path in ROWS {
        let is_kept = |name: &str| !is_hidden(&columns, path, name);
        if let Some(schema) = &mut event.schema {
            retain_fields(schema, path, &is_kept);
        }
        retain_values(&mut event.value, event.schema.as_ref(), path, &is_kept);
    }
    Ok(())
}

/// Removes fields from the struct at a path, if there is one.
fn retain_fields(schema: &mut Arc<Schema>, path: &[&str], is_kept: &impl Fn(&str) -> bool) {
    let [name, rest @ ..] = path else {
        return Arc::make_mut(schema).fields.retain(|field| is_kept(&field.name));
    };
    if let Some((index, _)) = schema.field(name) {
        retain_fields(&mut Arc::make_mut(schema).fields[index].schema, rest, is_kept);
    }
}

/// Removes members from the value at a path. `schema` already lacks their fields.
fn retain_values(
    value: &mut Value,
    schema: Option<&Arc<Schema>>,
    path: &[&str],
    is_kept: &impl Fn(&str) -> bool,
) {
    if let [name, rest @ ..] = path {
        let Some(inner) = member_mut(value, name) else { return };
        let inner_schema = schema.and_then(|schema| Some(schema.field(name)?.1));
        retain_values(inner, inner_schema, rest, is_kept);
    }
    match value {
        Value::Struct(record) => {
            if path.is_empty() {
                let mut kept = record.schema.fields.iter().map(|field| is_kept(&field.name));
                record.values.retain(|_| kept.next() == Some(true));
            }
            match schema {
                Some(schema) => record.schema = Arc::clone(schema),
                None => retain_fields(&mut record.schema, path, is_kept),
            }
        }
        Value::Map(entries) if path.is_empty() => {
            entries.retain(|(key, _)| key.as_str().is_none_or(is_kept));
        }
        _ => {}
    }
}

/// Returns true if a member of the row at `path` holds one of the columns, or a part of it.
fn is_hidden(columns: &[&str], path: &[&str], name: &str) -> bool {
    let mut rests = columns.iter().filter_map(|column| name.strip_prefix(*column));
    rests.any(|rest| rest.is_empty() || (path == UPDATED && rest.starts_with('.')))
}

/// Returns the names that can only refer to columns.
///
/// # Errors
/// Fails if such a column is in a row that is JSON text, as MongoDB's documents are.
fn columns<'a>(event: &Value, names: &'a [String]) -> Result<Vec<&'a str>, ConnectError> {
    if ROWS.iter().all(|path| member(event, path[0]).is_none()) {
        return Ok(Vec::new());
    }
    let unqualified = |name: &'a str| match name.split_once('.') {
        Some((row, column)) if ROWS.iter().any(|path| *path == [row]) => column,
        _ => name,
    };
    let absent = names.iter().map(String::as_str).filter(|name| member(event, name).is_none());
    let columns: Vec<&str> = absent.map(unqualified).collect();
    // An ordinary row, such as one of an audit table, can also have text in `before` and `after`.
    let is_debeziums = matches!(member(event, "source"), Some(Value::Struct(_) | Value::Map(_)));
    for path in
        ROWS.into_iter().filter(|path| is_debeziums || !matches!(path, ["before" | "after"]))
    {
        let row = path.iter().try_fold(event, |value, name| member(value, name));
        let Some(text) = row.and_then(Value::as_str) else { continue };
        if columns.iter().any(|name| text.contains(*name))
            && let Ok(Json::Object(members)) = Json::parse(text.as_bytes())
            && let Some(name) = columns
                .iter()
                .find(|column| members.iter().any(|(name, _)| is_hidden(&[**column], path, name)))
        {
            return Err(ConnectError::data(format!(
                "cannot hide the field {name}, because the change event's document is JSON text; \
                 hint: remove it in the source, for example with MongoDB's pipeline setting"
            )));
        }
    }
    Ok(columns)
}

fn member<'a>(value: &'a Value, name: &str) -> Option<&'a Value> {
    match value {
        Value::Struct(record) => record.get(name),
        other => other.entry(name),
    }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::{Field, SchemaType, Struct};

    /// Reads JSON objects and strings, with or without schemas.
    fn read(text: &str, has_schema: bool) -> SchemaAndValue {
        let json = Json::parse(text.as_bytes()).expect("JSON");
        let Json::Object(members) = &json else {
            let schema = has_schema.then(|| Arc::new(Schema::new(SchemaType::String)));
            let value = Value::String(json.as_str().expect("a string").to_owned());
            return SchemaAndValue { schema, value };
        };
        let members =
            members.iter().map(|(name, json)| (name, read(&json.to_string(), has_schema)));
        if !has_schema {
            let entries = members.map(|(name, read)| (Value::String(name.clone()), read.value));
            return SchemaAndValue { schema: None, value: Value::Map(entries.collect()) };
        }
        let (fields, values): (Vec<_>, Vec<_>) = members
            .map(|(name, read)| (Field::new(name, read.schema.expect("a schema")), read.value))
            .unzip();
        let schema = Arc::new(Schema::structure(fields));
        SchemaAndValue::new(Arc::clone(&schema), Value::Struct(Struct { schema, values }))
    }

    #[test]
    fn rows_and_updated_fields_are_masked_and_removed() {
        let names = ["ssn".to_owned()];
        let update = r#"{"updateDescription":{"updatedFields":{"ssn2":"a"HIDDEN}}}"#;
        for (event, hidden) in [
            (r#"{"before":{"a":"a"HIDDEN},"after":{"ssn.x":"a"HIDDEN}}"#, r#","ssn":"secret""#),
            (update, r#","ssn":"secret","ssn.x":"secret""#),
        ] {
            for has_schema in [false, true] {
                let with = |hidden: &str| read(&event.replace("HIDDEN", hidden), has_schema);
                let mut masked = with(hidden);
                mask(&mut masked.value, &names, |_| Ok(Value::String(String::new()))).unwrap();
                assert_eq!(masked, with(&hidden.replace("secret", "")));
                let mut removed = with(hidden);
                remove(&mut removed, &names).unwrap();
                assert_eq!(removed, with(""));
            }
        }
    }

    #[test]
    fn json_text_is_rejected_only_in_a_change_event() {
        for (event, is_rejected) in [
            (r#"{"after":"{\"ssn\":1}","source":{}}"#, true),
            (r#"{"fullDocument":"{\"ssn\":1}"}"#, true),
            (r#"{"updateDescription":{"updatedFields":"{\"ssn.x\":1}"}}"#, true),
            (r#"{"fullDocument":"{\"a\":\"ssn\"}"}"#, false),
            (r#"{"after":"{\"ssn\":1}","op":"update","source":"web"}"#, false),
        ] {
            let removed = remove(&mut read(event, false), &["ssn".to_owned()]);
            assert_eq!(removed.is_err(), is_rejected, "{event}");
        }
    }
}
