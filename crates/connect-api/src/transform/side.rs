//! Helpers for transforms that operate on either the key or the value of a record.

use std::sync::Arc;

use crate::data::{Schema, SchemaAndValue, SchemaType, Struct, Value};
use crate::error::ConnectError;
use crate::record::ConnectRecord;

/// The part of the record that a transform works on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Key,
    Value,
}

impl Side {
    pub fn of(self, record: &ConnectRecord) -> &SchemaAndValue {
        match self {
            Side::Key => &record.key,
            Side::Value => &record.value,
        }
    }

    pub fn of_mut(self, record: &mut ConnectRecord) -> &mut SchemaAndValue {
        match self {
            Side::Key => &mut record.key,
            Side::Value => &mut record.value,
        }
    }

    /// Replaces the record's key or value.
    pub fn replace(self, mut record: ConnectRecord, with: SchemaAndValue) -> ConnectRecord {
        *self.of_mut(&mut record) = with;
        record
    }
}

/// Kafka's error message for listing the fields of a value that is not a struct.
pub const NO_STRUCT: &str = "Cannot list fields on non-struct type";

type Entries = Vec<(Value, Value)>;

/// Returns the entries of a schemaless map. `purpose` describes the transform in Kafka's error
/// message.
pub fn require_map<'a>(value: &'a Value, purpose: &str) -> Result<&'a Entries, ConnectError> {
    match value {
        Value::Map(entries) => Ok(entries),
        other => Err(ConnectError::data(format!(
            "Only Map objects supported in absence of schema for [{purpose}], found: {}",
            class_name(other)
        ))),
    }
}

/// Returns the value as a struct, or Kafka's error for any other type.
pub fn require_struct<'a>(value: &'a Value, purpose: &str) -> Result<&'a Struct, ConnectError> {
    match value {
        Value::Struct(found) => Ok(found),
        other => Err(ConnectError::data(format!(
            "Only Struct objects supported for [{purpose}], found: {}",
            class_name(other)
        ))),
    }
}

fn class_name(value: &Value) -> &str {
    match value {
        Value::Bytes(_) => "byte[]",
        other => other.java_class().trim_start_matches("class "),
    }
}

/// Sets an entry in a schemaless map.
pub fn put(entries: &mut Entries, name: &str, value: Value) {
    match entries.iter_mut().find(|(key, _)| key.as_str() == Some(name)) {
        Some((_, known)) => *known = value,
        None => entries.push((Value::String(name.to_owned()), value)),
    }
}

/// Returns an entry from a schemaless map, or null if it is absent.
pub fn entry(entries: &Entries, name: &str) -> Value {
    let found = entries.iter().find(|(key, _)| key.as_str() == Some(name));
    found.map_or(Value::Null, |(_, value)| value.clone())
}

/// Returns a field's value, substituting the default for null if the field is required or
/// `replace_null` is set.
pub fn field_value(schema: &Schema, value: &Value, replace_null: bool) -> Value {
    match &schema.default {
        Some(default) if value.is_null() && (replace_null || !schema.optional) => default.clone(),
        _ => value.clone(),
    }
}

/// Creates a schema of type `kind` with the name, version, documentation and parameters of
/// `source`.
pub fn copy_basics(source: &Schema, kind: SchemaType) -> Schema {
    Schema {
        name: source.name.clone(),
        version: source.version,
        doc: source.doc.clone(),
        parameters: source.parameters.clone(),
        ..Schema::new(kind)
    }
}

fn check_names(schema: &Schema) -> Result<(), ConnectError> {
    const CLASS: &str = "org.apache.kafka.connect.errors.SchemaBuilderException";
    for (index, field) in schema.fields.iter().enumerate() {
        if field.name.is_empty() {
            return Err(ConnectError::with_class(CLASS, "fieldName cannot be null."));
        }
        if schema.fields[..index].iter().any(|known| known.name == field.name) {
            let message =
                format!("Cannot create field because of field name duplication {}", field.name);
            return Err(ConnectError::with_class(CLASS, message));
        }
    }
    Ok(())
}

/// Builds a struct, validating required values and field names.
pub fn struct_value(schema: Schema, values: Vec<Value>) -> Result<SchemaAndValue, ConnectError> {
    for (field, value) in schema.fields.iter().zip(&values) {
        if value.is_null() && !field.schema.optional && field.schema.default.is_none() {
            let name = &field.name;
            let kind = field.schema.kind.name();
            return Err(ConnectError::data(format!(
                "Invalid value: null used for required field: \"{name}\", schema type: {kind}"
            )));
        }
    }
    check_names(&schema)?;
    let schema = Arc::new(schema);
    let value = Value::Struct(Struct { schema: Arc::clone(&schema), values });
    Ok(SchemaAndValue { schema: Some(schema), value })
}
