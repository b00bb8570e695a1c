//! Conversion between SQL values and Protobuf messages.

use std::sync::Arc;

use num_bigint::BigInt;
use ottla_java::calendar::{DateTime, days};
use ottla_java::decimal::Decimal;
use ottla_registry::model::{LogicalType, Meaning, Vocabulary, wrapped_field};
use protox::prost_reflect::{
    Cardinality, DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage,
    Value,
};

use super::super::exact;
use super::super::registered::{
    VARIABLE_DECIMAL, check_members, decimal, member, variable_decimal,
};
use super::super::text_encoding::TextEncoding;
use super::evolution::{MissingField, ReaderFields};
use super::oneof::{StructNames, oneofs};
use super::{COLLECTION, CodecResult, LIST_VALUE};
use crate::datum::Datum;
use crate::time::DAY;
use crate::types::SqlType;

/// The parts of the columns and of the reader's schema that affect how a writer's message is read.
#[derive(Default)]
pub(super) struct ReaderView {
    pub structs: StructNames,
    pub fields: ReaderFields,
}

/// Returns the meaning of a well-known message.
fn meaning(message: &MessageDescriptor) -> Option<Meaning> {
    let logical = LogicalType::from_message(message)?;
    (logical.vocabulary == Vocabulary::Protobuf).then_some(logical.meaning)
}

/// Returns the field of a message that only wraps a list or a map.
fn collection(message: &MessageDescriptor) -> Option<FieldDescriptor> {
    let mut fields = message.fields();
    let field = fields.next().filter(|field| field.is_list() || field.is_map())?;
    let is_only_field = fields.next().is_none() && message.name().starts_with(COLLECTION);
    is_only_field.then_some(field)
}

fn is_wrapper(message: &MessageDescriptor) -> bool {
    wrapped_field(message).is_some() || message.full_name() == LIST_VALUE
}

/// Converts a value to a message.
pub(super) fn encode(
    message: &MessageDescriptor,
    value: &Datum,
    encoding: TextEncoding,
) -> CodecResult<DynamicMessage> {
    if let (VARIABLE_DECIMAL, Datum::Decimal(number)) = (message.name(), value) {
        return encode(message, &variable_decimal(number), encoding);
    }
    let mut encoded = DynamicMessage::new(message.clone());
    let invalid = || format!("Invalid value for message {}: {value}", message.full_name());
    if let Some(fields) = well_known_fields(message, value)? {
        for (name, value) in fields {
            encoded.set_field_by_name(name, value);
        }
        return Ok(encoded);
    }
    if is_wrapper(message) || !matches!(value, Datum::Struct(_)) {
        let field = message.fields().next().ok_or_else(invalid)?;
        set_field(&mut encoded, &field, value, encoding)?;
        return Ok(encoded);
    }
    let Datum::Struct(fields) = value else { return Err(invalid()) };
    check_members(fields, message.name(), |name| has_field(message, name))?;
    set_fields(&mut encoded, message.fields(), fields, encoding)?;
    for (name, oneof) in oneofs(message) {
        if let Some(Datum::Struct(members)) = member(fields, &name)
            && message.get_field_by_name(&name).is_none()
        {
            let is_member =
                |name: &str| oneof.fields().any(|field| field.name().eq_ignore_ascii_case(name));
            check_members(members, oneof.name(), is_member)?;
            set_fields(&mut encoded, oneof.fields(), members, encoding)?;
        }
    }
    let is_missing = |field: &FieldDescriptor| {
        field.cardinality() == Cardinality::Required && !encoded.has_field(field)
    };
    if let Some(field) = message.fields().find(is_missing) {
        return Err(format!("The required field {} is null", field.full_name()));
    }
    Ok(encoded)
}

/// Returns true if a message has a field or a `oneof` for this column or struct field.
pub(super) fn has_field(message: &MessageDescriptor, name: &str) -> bool {
    message.fields().any(|field| field.name().eq_ignore_ascii_case(name))
        || oneofs(message).any(|(oneof, _)| oneof.eq_ignore_ascii_case(name))
}

fn set_fields(
    message: &mut DynamicMessage,
    fields: impl Iterator<Item = FieldDescriptor>,
    values: &[(Arc<str>, Datum)],
    encoding: TextEncoding,
) -> CodecResult<()> {
    for field in fields {
        if let Some(value) = member(values, field.name()).filter(|value| !value.is_null()) {
            // Setting a member of a `oneof` would clear the previous one.
            if let Some(oneof) = field.containing_oneof()
                && oneof.fields().any(|other| other != field && message.has_field(&other))
            {
                return Err(format!("The oneof {} has more than one value", oneof.full_name()));
            }
            set_field(message, &field, value, encoding)?;
        }
    }
    Ok(())
}

fn set_field(
    message: &mut DynamicMessage,
    field: &FieldDescriptor,
    value: &Datum,
    encoding: TextEncoding,
) -> CodecResult<()> {
    let set = message.try_set_field(field, field_value(field, value, encoding)?);
    set.map_err(|_| format!("Invalid value for field {}: {value}", field.name()))
}

/// Returns the fields of the well-known messages for dates, times, timestamps and decimals.
fn well_known_fields(
    message: &MessageDescriptor,
    value: &Datum,
) -> CodecResult<Option<Vec<(&'static str, Value)>>> {
    let integer = || match (meaning(message)?, value) {
        (Meaning::Timestamp(_), Datum::Date(day)) => Some(i64::from(*day) * DAY),
        (Meaning::Date, Datum::Timestamp(time)) => (time % DAY == 0).then_some(time / DAY),
        (Meaning::Timestamp(_) | Meaning::Date, Datum::Time(_))
        | (Meaning::Time(_), Datum::Date(_)) => None,
        _ if value.has_microseconds() => None,
        _ => exact::integer::<i64>(value),
    };
    let time_us = || match value {
        _ if value.has_microseconds() => value.as_i64().map(i128::from),
        _ => integer().map(|time_ms| i128::from(time_ms) * 1000),
    };
    let int32 = |number: i64| Value::I32(i32::try_from(number).unwrap_or_default());
    let invalid = || format!("Invalid value for message {}: {value}", message.full_name());
    Ok(Some(match meaning(message) {
        Some(Meaning::Timestamp(_)) => {
            let time = time_us().ok_or_else(invalid)?;
            vec![
                ("seconds", Value::I64(time.div_euclid(1_000_000) as i64)),
                ("nanos", int32(time.rem_euclid(1_000_000) as i64 * 1000)),
            ]
        }
        Some(Meaning::Date) => {
            let date = DateTime::from_ms(integer().ok_or_else(invalid)?.saturating_mul(DAY));
            vec![("year", int32(date.year)), ("month", int32(date.month)), ("day", int32(date.day))]
        }
        Some(Meaning::Time(_)) => {
            let is_time = |time: &i128| {
                (0..i128::from(DAY) * 1000).contains(time) || matches!(value, Datum::LocalTime(_))
            };
            let time = time_us().filter(is_time).ok_or_else(invalid)? as i64;
            let seconds = time / 1_000_000;
            vec![
                ("hours", int32(seconds / 3600)),
                ("minutes", int32(seconds / 60 % 60)),
                ("seconds", int32(seconds % 60)),
                ("nanos", int32(time % 1_000_000 * 1000)),
            ]
        }
        Some(Meaning::Decimal { .. }) => {
            let number = match value {
                Datum::String(text) => Decimal::parse(text.trim()),
                other => other.as_decimal(),
            };
            let number = number.ok_or_else(invalid)?;
            vec![
                ("value", Value::Bytes(number.unscaled.to_signed_bytes_be().into())),
                ("precision", Value::U32(number.precision())),
                ("scale", Value::I32(number.scale)),
            ]
        }
        _ => return Ok(None),
    }))
}

fn field_value(
    field: &FieldDescriptor,
    value: &Datum,
    encoding: TextEncoding,
) -> CodecResult<Value> {
    let invalid = || format!("Invalid value for field {}: {value}", field.name());
    if let (true, Kind::Message(entry)) = (field.is_map(), field.kind()) {
        let entries: Vec<(Datum, Datum)> = match value {
            Datum::Map(entries) => {
                entries.iter().map(|(key, value)| (key.clone(), value.clone())).collect()
            }
            Datum::Struct(fields) => {
                fields.iter().map(|(key, value)| (Datum::string(key), value.clone())).collect()
            }
            _ => return Err(invalid()),
        };
        let kind = entry.map_entry_value_field().kind();
        let entry = |(key, value): &(Datum, Datum)| {
            Ok::<_, String>((MapKey::String(key.to_string()), kind_value(&kind, value, encoding)?))
        };
        return Ok(Value::Map(entries.iter().map(entry).collect::<CodecResult<_>>()?));
    }
    if field.is_list() {
        let Datum::Array(elements) = value else { return Err(invalid()) };
        return Ok(Value::List(
            elements
                .iter()
                .map(|value| kind_value(&field.kind(), value, encoding))
                .collect::<CodecResult<_>>()?,
        ));
    }
    kind_value(&field.kind(), value, encoding)
}

fn kind_value(kind: &Kind, value: &Datum, encoding: TextEncoding) -> CodecResult<Value> {
    let invalid = || format!("Invalid value for type {kind:?}: {value}");
    if value.is_null() {
        return Ok(Value::default_value(kind));
    }
    Ok(match (kind, value) {
        (Kind::Double, _) => Value::F64(exact::to_f64(value).ok_or_else(invalid)?),
        (Kind::Float, _) => Value::F32(exact::to_f32(value).ok_or_else(invalid)?),
        (Kind::Int32 | Kind::Sint32 | Kind::Sfixed32, _) => {
            Value::I32(exact::integer(value).ok_or_else(invalid)?)
        }
        (Kind::Int64 | Kind::Sint64 | Kind::Sfixed64, _) => {
            Value::I64(exact::integer(value).ok_or_else(invalid)?)
        }
        (Kind::Uint32 | Kind::Fixed32, _) => Value::U32(exact::integer(value).ok_or_else(invalid)?),
        (Kind::Uint64 | Kind::Fixed64, _) => Value::U64(exact::integer(value).ok_or_else(invalid)?),
        (Kind::Bool, Datum::Boolean(value)) => Value::Bool(*value),
        (Kind::String, _) => Value::String(encoding.to_text(value)?),
        (Kind::Bytes, Datum::Bytes(bytes)) => Value::Bytes(bytes.clone()),
        (Kind::Bytes, Datum::String(text)) => {
            Value::Bytes(encoding.to_bytes(text).ok_or_else(invalid)?)
        }
        (Kind::Enum(symbols), Datum::String(text)) => {
            Value::EnumNumber(symbols.get_value_by_name(text).ok_or_else(invalid)?.number())
        }
        // A recursive message that was read as a string cannot be converted back.
        (Kind::Message(message), Datum::String(_))
            if message.fields().len() > 1 && meaning(message).is_none() =>
        {
            return Err(invalid());
        }
        (Kind::Message(message), _) => Value::Message(encode(message, value, encoding)?),
        _ => return Err(invalid()),
    })
}

fn integer_field(message: &DynamicMessage, name: &str) -> i64 {
    match message.get_field_by_name(name).as_deref() {
        Some(Value::I32(number)) => i64::from(*number),
        Some(Value::I64(number)) => *number,
        _ => 0,
    }
}

/// Converts a message to a value. A date or time that is out of range becomes a plain number, which
/// no date or time column accepts.
pub(super) fn decode(message: &DynamicMessage, reader: &ReaderView) -> Datum {
    let descriptor = message.descriptor();
    let part = |name: &str| integer_field(message, name);
    let int32 = |number: i64| i32::try_from(number).unwrap_or_default();
    match meaning(&descriptor) {
        Some(Meaning::Timestamp(_)) => {
            let time_us =
                i128::from(part("seconds")) * 1_000_000 + i128::from(part("nanos") / 1000);
            if let Ok(time_us) = i64::try_from(time_us)
                && let Some(time) = exact::record_time(time_us, &SqlType::Timestamptz)
            {
                return time;
            }
            let time = i128::from(part("seconds")) * 1000 + i128::from(part("nanos") / 1_000_000);
            return i64::try_from(time).map_or_else(|_| decimal(time.into(), 0), Datum::Timestamp);
        }
        Some(Meaning::Date) => {
            let month = part("month").max(1);
            let day = part("day").max(1);
            let date = days(part("year"), month, day);
            return i32::try_from(date).map_or(Datum::Bigint(date), Datum::Date);
        }
        Some(Meaning::Time(_)) => {
            let seconds = (part("hours") * 60 + part("minutes")) * 60 + part("seconds");
            let time_us = seconds.saturating_mul(1_000_000).saturating_add(part("nanos") / 1000);
            return exact::record_time(time_us, &SqlType::LocalTime)
                .unwrap_or(Datum::Bigint(time_us / 1000));
        }
        Some(Meaning::Decimal { .. }) => {
            let unscaled = match message.get_field_by_name("value").as_deref() {
                Some(Value::Bytes(bytes)) => BigInt::from_signed_bytes_be(bytes),
                _ => BigInt::default(),
            };
            return decimal(unscaled, int32(part("scale")));
        }
        _ if is_wrapper(&descriptor) => {
            return descriptor
                .fields()
                .next()
                .map_or(Datum::Null, |field| field_datum(message, &field, reader));
        }
        _ => {}
    }
    let column = |field: FieldDescriptor| {
        (Arc::<str>::from(field.name()), field_datum(message, &field, reader))
    };
    let substitute = |MissingField { field, renamed }: &MissingField<'_>| {
        let value = match renamed {
            Some(renamed) => column(renamed.clone()).1,
            None if field.supports_presence() => Datum::Null,
            None => datum(field, &Value::default_value_for_field(field), reader),
        };
        (Arc::from(field.name()), value)
    };
    let missing = reader.fields.missing_from(&descriptor);
    let unions = reader
        .structs
        .members(&descriptor)
        .into_iter()
        .filter(|(_, fields)| fields.iter().any(|field| message.has_field(field)))
        .map(|(name, fields)| {
            let renamed = missing.iter().filter(|missing| {
                missing.renamed.as_ref().is_some_and(|renamed| fields.contains(renamed))
            });
            let members = fields.iter().cloned().map(column).chain(renamed.map(substitute));
            (Arc::from(name), Datum::Struct(members.collect()))
        });
    let substitutes = missing.iter().map(substitute);
    Datum::Struct(descriptor.fields().map(column).chain(unions).chain(substitutes).collect())
}

fn field_datum(message: &DynamicMessage, field: &FieldDescriptor, reader: &ReaderView) -> Datum {
    let is_absent = field.supports_presence() && !message.has_field(field);
    if is_absent { Datum::Null } else { datum(field, &message.get_field(field), reader) }
}

/// Converts an unsigned number, which is a decimal if it is too large for a `BIGINT`.
fn unsigned(number: u64) -> Datum {
    i64::try_from(number).map_or_else(|_| Datum::Decimal(Decimal::new(number, 0)), Datum::Bigint)
}

fn datum(field: &FieldDescriptor, value: &Value, reader: &ReaderView) -> Datum {
    match value {
        Value::Bool(value) => Datum::Boolean(*value),
        Value::I32(number) => Datum::Integer(*number),
        Value::I64(number) => Datum::Bigint(*number),
        Value::U32(number) => Datum::Bigint(i64::from(*number)),
        Value::U64(number) => unsigned(*number),
        Value::F32(number) => Datum::Double(f64::from(*number)),
        Value::F64(number) => Datum::Double(*number),
        Value::String(text) => Datum::string(text),
        Value::Bytes(bytes) => Datum::Bytes(bytes.clone()),
        Value::EnumNumber(number) => match field.kind() {
            Kind::Enum(symbols) => match symbols.get_value(*number) {
                Some(symbol) => Datum::string(symbol.name()),
                None => Datum::string(number.to_string()),
            },
            _ => Datum::Integer(*number),
        },
        Value::Message(message) => match collection(&message.descriptor()) {
            Some(field) => datum(&field, &message.get_field(&field), reader),
            None => decode(message, reader),
        },
        Value::List(elements) => {
            Datum::array(elements.iter().map(|value| datum(field, value, reader)))
        }
        Value::Map(entries) => {
            let field = match field.kind() {
                Kind::Message(entry) => entry.map_entry_value_field(),
                _ => field.clone(),
            };
            let key = |key: &MapKey| match key {
                MapKey::String(text) => Datum::string(text),
                MapKey::Bool(value) => Datum::Boolean(*value),
                MapKey::I32(number) => Datum::Integer(*number),
                MapKey::I64(number) => Datum::Bigint(*number),
                MapKey::U32(number) => Datum::Bigint(i64::from(*number)),
                MapKey::U64(number) => unsigned(*number),
            };
            Datum::map(
                entries.iter().map(|(name, value)| (key(name), datum(&field, value, reader))),
            )
        }
    }
}
