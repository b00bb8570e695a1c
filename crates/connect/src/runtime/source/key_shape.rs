//! Tells how a key of a topic differs from the table's current key. Performs no I/O.

use ottla_connect_api::data::{Schema, SchemaAndValue, Value};
use ottla_connect_api::removal::{REDEFINED, REKEYED, RENAMED};

use super::delete_events::members;

/// The relation of a stored key's fields to those of the current key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// They have the same names and types. The rest of the schema may differ.
    Current,
    /// A column has another type. A sink may map both keys to one row, as it does with a date and a
    /// timestamp.
    Retyped,
    /// A column has another name.
    Renamed,
    /// They are other columns, which the table still has. Their values show whether the row remains.
    Rekeyed,
    /// They are other columns, so the key does not show which current key replaces it.
    Redefined,
}

impl Encoding {
    /// Returns the value of the header that marks the delete of a former key.
    pub fn header_value(self) -> &'static str {
        match self {
            Encoding::Current => "schema",
            Encoding::Retyped => "retyped",
            Encoding::Renamed => RENAMED,
            Encoding::Rekeyed => REKEYED,
            Encoding::Redefined => REDEFINED,
        }
    }
}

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

    /// Returns the names of the fields. A key without fields has none.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.fields.iter().map(|(name, _)| name.as_str()).filter(|name| !name.is_empty())
    }

    /// Compares a stored key with the current key. `is_rename` tells whether a column has changed
    /// from the first name to the second.
    pub fn encoding(&self, current: &KeyShape, is_rename: impl Fn(&str, &str) -> bool) -> Encoding {
        if self.fields.len() != current.fields.len() {
            return Encoding::Redefined;
        }
        let pairs = || self.fields.iter().zip(&current.fields);
        let has_same_types =
            pairs().all(|((_, old), (_, new))| old.is_none() || new.is_none() || old == new);
        if pairs().all(|((old, _), (new, _))| old == new) {
            return if has_same_types { Encoding::Current } else { Encoding::Retyped };
        }
        let has_same_columns =
            pairs().all(|((old, _), (new, _))| old == new || is_rename(old, new));
        if has_same_columns && has_same_types { Encoding::Renamed } else { Encoding::Redefined }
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
