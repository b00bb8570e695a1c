//! Tells whether two keys of a topic have the same columns and types. Performs no I/O.
//!
//! A sink may map keys of different shapes to one row, as it does with a date and a timestamp. A
//! record of the row must then follow the delete of its old key.

use ottla_connect_api::data::{Schema, SchemaAndValue, Value};

use super::delete_events::members;

/// The names and types of a key's fields.
pub struct KeyShape {
    /// A type is `None` if the value is null and has no schema.
    fields: Vec<(String, Option<String>)>,
}

impl KeyShape {
    /// Describes a key that a converter has read.
    pub fn of(key: &SchemaAndValue) -> KeyShape {
        let schema = key.schema.as_deref();
        let field = |(name, value): (&str, &Value)| {
            let own = schema.and_then(|schema| schema.field(name)).map(|(_, own)| &**own);
            (name.to_owned(), type_name(own, value))
        };
        let mut fields: Vec<_> = members(&key.value).into_iter().map(field).collect();
        if fields.is_empty() {
            fields.push((String::new(), type_name(schema, &key.value)));
        }
        KeyShape { fields }
    }

    /// Returns true if the keys have the same fields, whatever their types are.
    pub fn has_same_names(&self, other: &KeyShape) -> bool {
        self.fields.iter().map(|(name, _)| name).eq(other.fields.iter().map(|(name, _)| name))
    }

    /// Returns true if keys of the two shapes identify the same row exactly when their values are
    /// equal.
    pub fn matches(&self, other: &KeyShape) -> bool {
        self.has_same_names(other)
            && self.fields.iter().zip(&other.fields).all(|((_, kind), (_, other_kind))| {
                kind.is_none() || other_kind.is_none() || kind == other_kind
            })
    }
}

/// Returns the logical type or, without one, a name that all widths of a number share.
fn type_name(schema: Option<&Schema>, value: &Value) -> Option<String> {
    if let Some(schema @ Schema { name: Some(name), .. }) = schema {
        return Some(format!("{name} {:?}", schema.scale()));
    }
    let name = match value {
        Value::Null => return None,
        Value::String(_) => "string",
        Value::Bytes(_) => "bytes",
        Value::Boolean(_) => "boolean",
        Value::Array(_) | Value::Map(_) | Value::Struct(_) => "composite",
        _ => "number",
    };
    Some(name.to_owned())
}
