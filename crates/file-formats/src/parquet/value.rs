//! Row values, and their validation against a schema.

use std::cmp::Ordering;

use super::schema::{Field, Primitive, TimeUnit, Type};
use crate::Error;

/// Maximum length of a string or byte string. Page sizes are 32-bit integers.
const VALUE_BYTES_MAX: usize = 1 << 30;

/// A field value. A row has one value per field, in schema order.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    Null,
    Boolean(bool),
    Int(i32),
    Long(i64),
    Float(f32),
    Double(f64),
    String(String),
    Bytes(Vec<u8>),
    /// The unscaled value. The scale comes from the type.
    Decimal(i128),
    /// One value per field, in schema order.
    Struct(Vec<Value>),
    List(Vec<Value>),
    Map(Vec<(Value, Value)>),
}

impl Value {
    /// Compares two values of the same primitive type. Bytes compare as unsigned, and `-0.0` sorts
    /// before `0.0`. Returns `None` for any other pair.
    pub fn compare(&self, other: &Self) -> Option<Ordering> {
        Some(match (self, other) {
            (Self::Boolean(left), Self::Boolean(right)) => left.cmp(right),
            (Self::Int(left), Self::Int(right)) => left.cmp(right),
            (Self::Long(left), Self::Long(right)) => left.cmp(right),
            (Self::Float(left), Self::Float(right)) => left.total_cmp(right),
            (Self::Double(left), Self::Double(right)) => left.total_cmp(right),
            (Self::String(left), Self::String(right)) => left.cmp(right),
            (Self::Bytes(left), Self::Bytes(right)) => left.cmp(right),
            (Self::Decimal(left), Self::Decimal(right)) => left.cmp(right),
            _ => return None,
        })
    }
}

impl super::Schema {
    /// Checks that a row matches this schema. Fails with [`Error::Row`].
    pub fn check_row(&self, row: &[Value]) -> Result<(), Error> {
        if row.len() != self.fields.len() {
            return Err(row_error("it has the wrong number of fields").within(&self.name));
        }
        check_each(&self.fields, row)
    }
}

fn check_each(fields: &[Field], values: &[Value]) -> Result<(), Error> {
    fields.iter().zip(values).try_for_each(|(field, value)| check(field, value))
}

fn check(field: &Field, value: &Value) -> Result<(), Error> {
    let checked = match (&field.kind, value) {
        (_, Value::Null) if field.is_optional => Ok(()),
        (_, Value::Null) => Err(row_error("it is required and null")),
        (Type::Primitive(primitive), value) => check_primitive(*primitive, value),
        (Type::Struct(fields), Value::Struct(values)) if fields.len() == values.len() => {
            check_each(fields, values)
        }
        (Type::List(element), Value::List(values)) => {
            values.iter().try_for_each(|value| check(element, value))
        }
        (Type::Map(keys, values), Value::Map(entries)) => entries
            .iter()
            .try_for_each(|(key, value)| check(keys, key).and_then(|()| check(values, value))),
        _ => Err(row_error("it has the wrong type")),
    };
    checked.map_err(|error| error.within(&field.name))
}

fn check_primitive(primitive: Primitive, value: &Value) -> Result<(), Error> {
    let ensure = |fits: bool, reason| if fits { Ok(()) } else { Err(row_error(reason)) };
    match (primitive, value) {
        (Primitive::Boolean, Value::Boolean(_))
        | (Primitive::Int | Primitive::Date, Value::Int(_))
        | (Primitive::Long | Primitive::Timestamp { .. }, Value::Long(_))
        | (Primitive::Time { unit: TimeUnit::Milliseconds, .. }, Value::Int(_))
        | (Primitive::Time { unit: TimeUnit::Microseconds, .. }, Value::Long(_))
        | (Primitive::Float, Value::Float(_))
        | (Primitive::Double, Value::Double(_)) => Ok(()),
        (Primitive::String, Value::String(text)) => {
            ensure(text.len() <= VALUE_BYTES_MAX, "it is too long")
        }
        (Primitive::Bytes, Value::Bytes(bytes)) => {
            ensure(bytes.len() <= VALUE_BYTES_MAX, "it is too long")
        }
        (Primitive::Fixed(length), Value::Bytes(bytes)) => {
            ensure(bytes.len() == length as usize, "it has the wrong length")
        }
        (Primitive::Uuid, Value::Bytes(bytes)) => {
            ensure(bytes.len() == 16, "it has the wrong length")
        }
        (Primitive::Decimal { precision, .. }, Value::Decimal(digits)) => {
            let end = 10_u128.checked_pow(precision);
            ensure(end.is_none_or(|end| digits.unsigned_abs() < end), "it has too many digits")
        }
        _ => Err(row_error("it has the wrong type")),
    }
}

fn row_error(reason: &'static str) -> Error {
    Error::Row { path: String::new(), reason }
}
