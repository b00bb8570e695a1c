//! Tells whether two keys of a topic have the same columns and types. Performs no I/O.
//!
//! A sink may map keys of different shapes to one row, as it does with a date and a timestamp. The
//! delete of an old key must then precede the row's new record.

use ottla_connect_api::data::{Schema, SchemaAndValue, Value};

use super::delete_events::members;

/// The names and types of a key's fields. A type is `None` if the value is null and has no schema.
pub struct KeyShape(Vec<(String, Option<String>)>);

impl KeyShape {
    /// Describes a key that a converter has read.
    pub fn of(key: &SchemaAndValue) -> KeyShape {
        let schema = key.schema.as_deref();
        let fields = members(&key.value);
        if fields.is_empty() {
            return KeyShape(vec![(String::new(), type_name(schema, &key.value))]);
        }
        let field = |(name, value): (&str, &Value)| {
            let own = schema.and_then(|schema| schema.field(name)).map(|(_, own)| &**own);
            (name.to_owned(), type_name(own, value))
        };
        KeyShape(fields.into_iter().map(field).collect())
    }

    /// Returns true if keys of the two shapes identify the same row only when their values are equal.
    pub fn matches(&self, other: &KeyShape) -> bool {
        self.0.len() == other.0.len()
            && self.0.iter().zip(&other.0).all(|((name, kind), (other_name, other_kind))| {
                name == other_name && (kind.is_none() || other_kind.is_none() || kind == other_kind)
            })
    }
}

/// Returns the logical type or, without one, a name that all widths of a number share.
fn type_name(schema: Option<&Schema>, value: &Value) -> Option<String> {
    if let Some(name) = schema.and_then(|schema| schema.name.clone()) {
        return Some(name);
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
