//! Converts Connect values to Protobuf messages.

use bytes::Bytes;
use ottla_connect_api::ConnectError;
use ottla_connect_api::data::calendar::DateTime;
use ottla_connect_api::data::{Field, Struct, Value, logical, long_decimal};
use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage as _,
    Value as ProtobufValue,
};

use super::{NANOS_PER_MS, UNION, wrapped};
use crate::converter::unfit_value;

fn set(message: &mut DynamicMessage, name: &str, value: ProtobufValue) -> Result<(), ConnectError> {
    message.try_set_field_by_name(name, value).map_err(unfit_value)
}

/// Converts a struct to a message.
pub(super) fn message_of(
    descriptor: &MessageDescriptor,
    record: &Struct,
    keeps_nulls: bool,
) -> Result<DynamicMessage, ConnectError> {
    let mut message = DynamicMessage::new(descriptor.clone());
    for (field, value) in record.fields() {
        let value = match (value, &field.schema.default) {
            (Value::Null, _) if keeps_nulls && field.schema.optional => continue,
            (Value::Null, None) => continue,
            (Value::Null, Some(default)) => default,
            (value, _) => value,
        };
        if field.schema.name.as_deref().is_some_and(|name| name.starts_with(UNION)) {
            let Value::Struct(union) = value else { continue };
            if let Some((branch, value)) = union.fields().find(|(_, value)| !value.is_null()) {
                set_field(&mut message, &branch.name, value, keeps_nulls)?;
            }
            continue;
        }
        match value {
            Value::Bytes(bytes) if field.schema.is(logical::DECIMAL) => {
                set_long_decimal(&mut message, field, bytes)?;
            }
            value => set_field(&mut message, &field.name, value, keeps_nulls)?,
        }
    }
    Ok(message)
}

/// Sets a decimal given as unscaled bytes, taking the scale from the field's schema.
fn set_long_decimal(
    message: &mut DynamicMessage,
    field: &Field,
    bytes: &Bytes,
) -> Result<(), ConnectError> {
    let kind = message.descriptor().get_field_by_name(&field.name).map(|field| field.kind());
    let Some(Kind::Message(descriptor)) = kind else {
        return Err(ConnectError::data(format!("{} is not a decimal", field.name)));
    };
    let mut decimal = DynamicMessage::new(descriptor);
    for (name, value) in decimal_fields(bytes.clone(), field.schema.scale().unwrap_or(0)) {
        set(&mut decimal, name, value)?;
    }
    set(message, &field.name, ProtobufValue::Message(decimal))
}

fn decimal_fields(unscaled: Bytes, scale: i32) -> [(&'static str, ProtobufValue); 3] {
    let digits = long_decimal::text(&unscaled, 0).trim_start_matches('-').len();
    [
        ("value", ProtobufValue::Bytes(unscaled)),
        ("precision", ProtobufValue::U32(digits as u32)),
        ("scale", ProtobufValue::I32(scale)),
    ]
}

pub(super) fn set_field(
    message: &mut DynamicMessage,
    name: &str,
    value: &Value,
    keeps_nulls: bool,
) -> Result<(), ConnectError> {
    let missing = || ConnectError::data(format!("Cannot find field with name {name}"));
    let field = message.descriptor().get_field_by_name(name).ok_or_else(missing)?;
    let value = match value {
        Value::Array(items) if field.is_list() => {
            let items = items.iter().map(|item| value_for(&field.kind(), item, keeps_nulls));
            ProtobufValue::List(items.collect::<Result<_, _>>()?)
        }
        Value::Map(entries) => map_for(&field, entries, keeps_nulls)?,
        value => value_for(&field.kind(), value, keeps_nulls)?,
    };
    message.try_set_field(&field, value).map_err(unfit_value)
}

fn map_for(
    field: &FieldDescriptor,
    entries: &[(Value, Value)],
    keeps_nulls: bool,
) -> Result<ProtobufValue, ConnectError> {
    if let (Kind::Message(entry), true) = (field.kind(), field.is_list()) {
        let message = |(key, value): &(Value, Value)| {
            let mut message = DynamicMessage::new(entry.clone());
            for (name, value) in [("key", key), ("value", value)] {
                if !value.is_null() {
                    set_field(&mut message, name, value, keeps_nulls)?;
                }
            }
            Ok(ProtobufValue::Message(message))
        };
        let entries = entries.iter().map(message).collect::<Result<_, ConnectError>>()?;
        return Ok(ProtobufValue::List(entries));
    }
    let (Kind::Message(entry), true) = (field.kind(), field.is_map()) else {
        return Err(ConnectError::data(format!("{} is not a map", field.name())));
    };
    let kinds = [entry.map_entry_key_field(), entry.map_entry_value_field()].map(|one| one.kind());
    let pair = |(key, value): &(Value, Value)| {
        let key = match value_for(&kinds[0], key, keeps_nulls)? {
            ProtobufValue::Bool(key) => MapKey::Bool(key),
            ProtobufValue::I32(key) => MapKey::I32(key),
            ProtobufValue::I64(key) => MapKey::I64(key),
            ProtobufValue::U32(key) => MapKey::U32(key),
            ProtobufValue::U64(key) => MapKey::U64(key),
            ProtobufValue::String(key) => MapKey::String(key),
            _ => return Err(ConnectError::data("Protobuf does not support map keys of this type")),
        };
        Ok((key, value_for(&kinds[1], value, keeps_nulls)?))
    };
    Ok(ProtobufValue::Map(entries.iter().map(pair).collect::<Result<_, _>>()?))
}

fn value_for(kind: &Kind, value: &Value, keeps_nulls: bool) -> Result<ProtobufValue, ConnectError> {
    let number = match value {
        Value::Int8(number) => Some(i64::from(*number)),
        Value::Int16(number) => Some((*number).into()),
        Value::Int32(number) => Some((*number).into()),
        Value::Int64(number) => Some(*number),
        _ => None,
    };
    let mismatch =
        || ConnectError::data(format!("Invalid type for {kind:?}: {}", value.java_class()));
    Ok(match (kind, value, number) {
        (Kind::Int32 | Kind::Sint32 | Kind::Sfixed32, _, Some(number)) => {
            ProtobufValue::I32(i32::try_from(number).map_err(|_| mismatch())?)
        }
        (Kind::Int64 | Kind::Sint64 | Kind::Sfixed64, _, Some(number)) => {
            ProtobufValue::I64(number)
        }
        (Kind::Uint32 | Kind::Fixed32, _, Some(number)) => {
            ProtobufValue::U32(number.try_into().map_err(|_| mismatch())?)
        }
        (Kind::Uint64 | Kind::Fixed64, _, Some(number)) => {
            ProtobufValue::U64(number.try_into().map_err(|_| mismatch())?)
        }
        (Kind::Float, Value::Float32(number), _) => ProtobufValue::F32(*number),
        (Kind::Double, Value::Float64(number), _) => ProtobufValue::F64(*number),
        (Kind::Bool, Value::Boolean(flag), _) => ProtobufValue::Bool(*flag),
        (Kind::String, Value::String(text), _) => ProtobufValue::String(text.clone()),
        (Kind::Bytes, Value::Bytes(bytes), _) => ProtobufValue::Bytes(bytes.clone()),
        (Kind::Enum(enum_type), Value::String(text), _) => {
            let symbol = enum_type.get_value_by_name(text).ok_or_else(mismatch)?;
            ProtobufValue::EnumNumber(symbol.number())
        }
        (Kind::Message(descriptor), Value::Struct(record), _) => {
            ProtobufValue::Message(message_of(descriptor, record, keeps_nulls)?)
        }
        (Kind::Message(descriptor), value, _) if wrapped(descriptor).is_some() => {
            let mut message = DynamicMessage::new(descriptor.clone());
            set_field(&mut message, "value", value, keeps_nulls)?;
            ProtobufValue::Message(message)
        }
        (Kind::Message(descriptor), value, _) => {
            ProtobufValue::Message(logical_message(descriptor, value)?)
        }
        _ => return Err(mismatch()),
    })
}

/// Converts a date, time or decimal to its dedicated message type.
fn logical_message(
    descriptor: &MessageDescriptor,
    value: &Value,
) -> Result<DynamicMessage, ConnectError> {
    let mut message = DynamicMessage::new(descriptor.clone());
    let fields: Vec<(&str, ProtobufValue)> = match (descriptor.full_name(), value) {
        ("google.protobuf.Timestamp", Value::Date(ms)) => vec![
            ("seconds", ProtobufValue::I64(ms.div_euclid(1000))),
            ("nanos", ProtobufValue::I32(ms.rem_euclid(1000) as i32 * NANOS_PER_MS)),
        ],
        ("google.type.Date", Value::Date(ms)) => {
            let date = DateTime::from_ms(*ms);
            let fields = [("year", date.year), ("month", date.month), ("day", date.day)];
            fields.map(|(name, number)| (name, ProtobufValue::I32(number as i32))).into()
        }
        ("google.type.TimeOfDay", Value::Date(ms)) => {
            let seconds = ms / 1000;
            let fields = [
                ("hours", seconds / 3600),
                ("minutes", seconds / 60 % 60),
                ("seconds", seconds % 60),
            ];
            let nanos = ("nanos", ProtobufValue::I32((ms % 1000) as i32 * NANOS_PER_MS));
            let fields = fields.map(|(name, number)| (name, ProtobufValue::I32(number as i32)));
            fields.into_iter().chain([nanos]).collect()
        }
        ("confluent.type.Decimal", Value::Decimal(decimal)) => {
            decimal_fields(decimal.to_bytes().into(), decimal.scale).into()
        }
        (name, value) => {
            let class = value.java_class();
            return Err(ConnectError::data(format!("Invalid type for {name}: {class}")));
        }
    };
    for (name, value) in fields {
        set(&mut message, name, value)?;
    }
    Ok(message)
}
