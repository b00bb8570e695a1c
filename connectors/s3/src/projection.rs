//! Projects a value onto another version of its schema. Performs no I/O.
//!
//! Version numbers only give the direction. Producers choose them, and change events have the same
//! version whatever their columns are, so the schemas decide whether a projection keeps all data.

use std::sync::Arc;

use ottla_connect_api::data::{Schema, SchemaAndValue, SchemaType, Struct, Value};

/// The schema versions that can be projected onto an open file's schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compatibility {
    None,
    Older,
    Newer,
}

impl Compatibility {
    pub fn from_name(name: &str) -> Self {
        match name.to_ascii_uppercase().as_str() {
            "BACKWARD" | "FULL" => Self::Older,
            "FORWARD" => Self::Newer,
            _ => Self::None,
        }
    }

    /// Projects a value onto `to`. Returns `None` if its version is not allowed or `to` cannot
    /// hold all of the value exactly.
    pub fn project(self, value: &SchemaAndValue, to: &Arc<Schema>) -> Option<SchemaAndValue> {
        let from = value.schema.as_ref()?;
        let belongs = match self {
            Self::None => false,
            Self::Older => from.version? < to.version?,
            Self::Newer => from.version? > to.version?,
        };
        let projected = if belongs { project(&value.value, from, to)? } else { return None };
        Some(SchemaAndValue::new(Arc::clone(to), projected))
    }
}

fn project(value: &Value, from: &Schema, to: &Arc<Schema>) -> Option<Value> {
    // Scales must match, but an enum may gain symbols. Documentation does not affect the data.
    let is_kept = |parameter: &(String, String)| {
        parameter.0.contains(".doc") || to.parameters.contains(parameter)
    };
    if from.name != to.name || !from.parameters.iter().all(is_kept) {
        return None;
    }
    let element = |value: &Value| project(value, from.element.as_ref()?, to.element.as_ref()?);
    match (value, to.kind) {
        (Value::Null, _) => to.optional.then_some(Value::Null),
        // The fields of a recursive struct are not available here.
        _ if to.repeats().is_some() => None,
        (Value::Struct(fields), SchemaType::Struct) => project_struct(fields, to),
        (Value::Array(items), SchemaType::Array) => {
            items.iter().map(element).collect::<Option<_>>().map(Value::Array)
        }
        (Value::Map(entries), SchemaType::Map) => {
            let key = |key: &Value| project(key, from.key.as_ref()?, to.key.as_ref()?);
            let entries = entries.iter().map(|entry| Some((key(&entry.0)?, element(&entry.1)?)));
            entries.collect::<Option<_>>().map(Value::Map)
        }
        _ if from.kind == to.kind => Some(value.clone()),
        _ => widen(value, to.kind),
    }
}

fn project_struct(from: &Struct, to: &Arc<Schema>) -> Option<Value> {
    let mut kept_count = 0;
    let values = to.fields.iter().map(|field| match from.schema.field(&field.name) {
        Some((index, schema)) => {
            kept_count += 1;
            project(from.values.get(index)?, schema, &field.schema)
        }
        None => field.schema.default.clone().or(field.schema.optional.then_some(Value::Null)),
    });
    let values = values.collect::<Option<_>>()?;
    (kept_count == from.schema.fields.len())
        .then(|| Value::Struct(Struct { schema: Arc::clone(to), values }))
}

fn widen(value: &Value, to: SchemaType) -> Option<Value> {
    let number = match (value, to) {
        (Value::Float32(number), SchemaType::Float64) => {
            return Some(Value::Float64((*number).into()));
        }
        (Value::Int8(number), _) => i64::from(*number),
        (Value::Int16(number), _) => i64::from(*number),
        (Value::Int32(number), _) => i64::from(*number),
        (Value::Int64(number), _) => *number,
        _ => return None,
    };
    let fits = |bits: u32| number.unsigned_abs() <= 1 << bits;
    match to {
        SchemaType::Int16 => number.try_into().ok().map(Value::Int16),
        SchemaType::Int32 => number.try_into().ok().map(Value::Int32),
        SchemaType::Int64 => Some(Value::Int64(number)),
        SchemaType::Float32 if fits(f32::MANTISSA_DIGITS) => Some(Value::Float32(number as f32)),
        SchemaType::Float64 if fits(f64::MANTISSA_DIGITS) => Some(Value::Float64(number as f64)),
        _ => None,
    }
}
