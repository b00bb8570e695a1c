//! Converts Protobuf messages to Connect values.

use std::fmt::Display;
use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::calendar::{DAY_MS, DateTime};
use ottla_connect_api::data::instants::{MICRO_TIME, MICRO_TIMESTAMP, ZONED_TIMESTAMP};
use ottla_connect_api::data::repeated::Around;
use ottla_connect_api::data::{Schema, SchemaType as Type, Struct, Value, logical, long_decimal};
use ottla_registry::model::nullable_field;
use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MapKey, ReflectMessage as _, Value as ProtobufValue,
};

use super::{NANOS_PER_MS, UNION, entry_of, wrapped};
use crate::zoned;

/// Converts a message to a struct. `scope` holds the structs that enclose its schema.
pub(super) fn read_message(
    message: &DynamicMessage,
    schema: &Arc<Schema>,
    scope: Option<&Around<'_>>,
) -> Result<Value, ConnectError> {
    let unknown = || ConnectError::data("the schema refers to a struct that does not enclose it");
    let (schema, scope) = Around::resolve(schema, scope).ok_or_else(unknown)?;
    let inside = Around::fields_of(schema, scope);
    let inside = Some(&inside);
    let descriptor = message.descriptor();
    let mut values = Vec::with_capacity(schema.fields.len());
    for own in &schema.fields {
        if own.schema.name.as_deref().is_some_and(|name| name.starts_with(UNION)) {
            let mut branches = Vec::with_capacity(own.schema.fields.len());
            for branch in &own.schema.fields {
                let field = descriptor.get_field_by_name(&branch.name);
                let field = field.filter(|field| message.has_field(field));
                branches.push(match field {
                    Some(field) => {
                        read_value(&message.get_field(&field), &field, &branch.schema, inside)?
                    }
                    None => Value::Null,
                });
            }
            let is_set = branches.iter().any(|value| !value.is_null());
            let union = Struct { schema: Arc::clone(&own.schema), values: branches };
            values.push(if is_set { Value::Struct(union) } else { Value::Null });
            continue;
        }
        let missing = || ConnectError::data(format!("Cannot find field with name {}", own.name));
        let field = descriptor.get_field_by_name(&own.name).ok_or_else(missing)?;
        values.push(read_field(message, &field, &own.schema, inside)?);
    }
    Ok(Value::Struct(Struct { schema: Arc::clone(schema), values }))
}

fn read_field(
    message: &DynamicMessage,
    field: &FieldDescriptor,
    schema: &Arc<Schema>,
    scope: Option<&Around<'_>>,
) -> Result<Value, ConnectError> {
    if field.supports_presence() && !message.has_field(field) {
        return Ok(Value::Null);
    }
    read_value(&message.get_field(field), field, schema, scope)
}

pub(super) fn read_value(
    value: &ProtobufValue,
    field: &FieldDescriptor,
    schema: &Arc<Schema>,
    scope: Option<&Around<'_>>,
) -> Result<Value, ConnectError> {
    let mismatch = || ConnectError::data(format!("Invalid type for {}", schema.kind.name()));
    let whole = match value {
        ProtobufValue::I32(number) => Some(i64::from(*number)),
        ProtobufValue::I64(number) => Some(*number),
        ProtobufValue::U32(number) => Some((*number).into()),
        ProtobufValue::U64(number) => Some(fitted(*number, schema)?),
        _ => None,
    };
    Ok(match (schema.kind, value, whole) {
        (Type::Array, ProtobufValue::List(items), _) => {
            let element = schema.element.as_ref().ok_or_else(mismatch)?;
            let items = items.iter().map(|item| read_value(item, field, element, scope));
            Value::Array(items.collect::<Result<_, _>>()?)
        }
        (Type::Map, ProtobufValue::Map(entries), _) => {
            let (Some(key), Some(element), Kind::Message(entry)) =
                (&schema.key, &schema.element, field.kind())
            else {
                return Err(mismatch());
            };
            let value_field = entry.map_entry_value_field();
            let pair = |(name, value): (&MapKey, &ProtobufValue)| {
                let name = ProtobufValue::from(name.clone());
                let name = read_value(&name, &entry.map_entry_key_field(), key, scope)?;
                Ok((name, read_value(value, &value_field, element, scope)?))
            };
            Value::Map(entries.iter().map(pair).collect::<Result<_, ConnectError>>()?)
        }
        (Type::Map, ProtobufValue::List(entries), _) => {
            let (Some(key), Some(element), Some([key_field, value_field])) =
                (&schema.key, &schema.element, entry_of(field))
            else {
                return Err(mismatch());
            };
            let pair = |entry: &ProtobufValue| {
                let entry = entry.as_message().ok_or_else(mismatch)?;
                let key = read_field(entry, &key_field, key, scope)?;
                Ok((key, read_field(entry, &value_field, element, scope)?))
            };
            Value::Map(entries.iter().map(pair).collect::<Result<_, ConnectError>>()?)
        }
        (_, ProtobufValue::Message(message), _) => match schema.kind {
            _ if let Some(content) = nullable_field(&message.descriptor()) => {
                read_field(message, &content, schema, scope)?
            }
            Type::Struct => read_message(message, schema, scope)?,
            _ if wrapped(&message.descriptor()).is_some() => {
                let field = message.descriptor().get_field_by_name("value").ok_or_else(mismatch)?;
                read_value(&message.get_field(&field), &field, schema, scope)?
            }
            _ => logical_value(message, schema).ok_or_else(mismatch)?,
        },
        (Type::Int8, _, Some(number)) => Value::Int8(fitted(number, schema)?),
        (Type::Int16, _, Some(number)) => Value::Int16(fitted(number, schema)?),
        (Type::Int32, _, Some(number)) => Value::Int32(fitted(number, schema)?),
        (Type::Int64, _, Some(number)) => Value::Int64(number),
        (Type::Float32, ProtobufValue::F32(number), _) => Value::Float32(*number),
        (Type::Float64, ProtobufValue::F64(number), _) => Value::Float64(*number),
        (Type::Boolean, ProtobufValue::Bool(flag), _) => Value::Boolean(*flag),
        (Type::String, ProtobufValue::String(text), _) => Value::String(text.clone()),
        (Type::String, ProtobufValue::EnumNumber(number), _) => {
            let Kind::Enum(enum_type) = field.kind() else { return Err(mismatch()) };
            let symbol = enum_type.get_value(*number).map(|symbol| symbol.name().to_owned());
            Value::String(symbol.unwrap_or_else(|| number.to_string()))
        }
        (Type::Bytes, ProtobufValue::Bytes(bytes), _) => Value::Bytes(bytes.clone()),
        _ => return Err(mismatch()),
    })
}

/// Converts an integer to the type of its Connect schema.
fn fitted<T: TryFrom<N>, N: Copy + Display>(number: N, schema: &Schema) -> Result<T, ConnectError> {
    T::try_from(number).map_err(|_| {
        let kind = schema.kind.name();
        ConnectError::data(format!("A number does not fit {kind}"))
            .with_sensitive_message(format!("The number {number} does not fit {kind}"))
    })
}

fn logical_value(message: &DynamicMessage, schema: &Schema) -> Option<Value> {
    let number = |name: &str| {
        let value = message.get_field_by_name(name)?;
        value.as_i64().or_else(|| value.as_i32().map(i64::from))
    };
    let ms_of_nanos = || Some(number("nanos")? / i64::from(NANOS_PER_MS));
    let in_us = |seconds: i64| {
        i64::try_from(i128::from(seconds) * 1_000_000 + i128::from(number("nanos")? / 1000)).ok()
    };
    let seconds_of_day =
        || Some(number("hours")? * 3600 + number("minutes")? * 60 + number("seconds")?);
    Some(match schema.name.as_deref()? {
        MICRO_TIMESTAMP => Value::Int64(in_us(number("seconds")?)?),
        ZONED_TIMESTAMP => zoned::value(in_us(number("seconds")?)?),
        MICRO_TIME => Value::Int64(in_us(seconds_of_day()?)?),
        logical::TIMESTAMP => {
            Value::Date(number("seconds")?.checked_mul(1000)?.checked_add(ms_of_nanos()?)?)
        }
        logical::DATE => {
            let year = number("year")?;
            let month = number("month")?;
            let day = number("day")?;
            Value::Date(DateTime { year, month, day, ms_of_day: 0 }.to_ms())
        }
        logical::TIME => {
            Value::Date((seconds_of_day()? * 1000 + ms_of_nanos()?).rem_euclid(DAY_MS))
        }
        logical::DECIMAL => {
            let scale = number("scale")? as i32;
            let value = message.get_field_by_name("value")?;
            long_decimal::from_bytes(value.as_bytes()?, scale)?
        }
        _ => return None,
    })
}
