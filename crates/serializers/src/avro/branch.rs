//! Selects the union branch that a value belongs to.

use ottla_registry::json::Json;
use ottla_registry::schema::avro::{AvroSchema, Kind, Primitive, TypeId};

use super::Form;

/// Returns the index of the branch for `value`, and the value without its tag.
pub(super) fn find<'a>(
    schema: &AvroSchema,
    branches: &[TypeId],
    value: &'a Json,
    form: Form,
) -> Option<(usize, &'a Json)> {
    if form == Form::Plain
        && let Some(index) = branches.iter().position(|id| fits(schema.kind(*id), value))
    {
        return Some((index, value));
    }
    let (requested, value) = match value {
        Json::Null => ("null", value),
        Json::Object(members) if members.len() == 1 => {
            let (name, value) = members.first()?;
            (name.as_str(), value)
        }
        _ => return None,
    };
    let index = branches.iter().position(|id| schema.kind(*id).full_name() == requested)?;
    Some((index, value))
}

/// Returns true if `value` has the shape of `kind`. Nested values are not checked.
fn fits(kind: &Kind, value: &Json) -> bool {
    match (kind, value) {
        (Kind::Primitive(primitive), value) => match (primitive, value) {
            (Primitive::Null, Json::Null) | (Primitive::Boolean, Json::Bool(_)) => true,
            (Primitive::Int, Json::Number(number)) => {
                number.as_i64().is_some_and(|number| i32::try_from(number).is_ok())
            }
            (Primitive::Long, Json::Number(number)) => number.is_i64(),
            (Primitive::Float | Primitive::Double, Json::Number(_)) => true,
            (Primitive::String, Json::Text(_)) => true,
            (Primitive::Bytes, value) => is_bytes(value),
            _ => false,
        },
        (Kind::Enum(_, symbols), Json::Text(text)) => symbols.symbols.contains(text),
        (Kind::Fixed(_, size), Json::Array(bytes)) => {
            bytes.len() as u64 == *size && is_bytes(value)
        }
        (Kind::Array(_), Json::Array(_)) | (Kind::Map(_), Json::Object(_)) => true,
        (Kind::Record(_, record), Json::Object(members)) => {
            let is_known = |name: &String| record.fields.iter().any(|field| field.name == *name);
            members.keys().all(is_known)
                && record
                    .fields
                    .iter()
                    .all(|field| field.default.is_some() || members.contains_key(&field.name))
        }
        _ => false,
    }
}

fn is_bytes(value: &Json) -> bool {
    value.as_array().is_some_and(|items| items.iter().all(|item| byte(item).is_some()))
}

/// Converts a number from 0 to 255 to a byte.
pub(super) fn byte(value: &Json) -> Option<u8> {
    match value {
        Json::Number(number) => number.as_u64().and_then(|number| u8::try_from(number).ok()),
        _ => None,
    }
}
