//! Converts schemas to and from the `parquet` crate's types.

use std::sync::Arc;

use parquet::basic::{self, LogicalType, Repetition, Type as Physical};
use parquet::errors::ParquetError;
use parquet::schema::types::{Type as Stored, TypePtr};

use super::schema::{DEPTH_MAX, Field, Primitive, Schema, TimeUnit, Type};
use crate::Error;

/// Converts a validated schema to a Parquet message type.
pub(super) fn message(schema: &Schema) -> Result<TypePtr, ParquetError> {
    let fields = schema.fields.iter().map(to_parquet).collect::<Result<_, _>>()?;
    Stored::group_type_builder(&schema.name).with_fields(fields).build().map(Arc::new)
}

/// Returns the physical type, and its length if it has a fixed length.
pub(super) fn physical(primitive: Primitive) -> (Physical, Option<u32>) {
    let fixed = |length| (Physical::FIXED_LEN_BYTE_ARRAY, Some(length));
    match primitive {
        Primitive::Boolean => (Physical::BOOLEAN, None),
        Primitive::Int
        | Primitive::Date
        | Primitive::Time { unit: TimeUnit::Milliseconds, .. }
        | Primitive::Decimal { precision: ..=9, .. } => (Physical::INT32, None),
        Primitive::Long
        | Primitive::Time { .. }
        | Primitive::Timestamp { .. }
        | Primitive::Decimal { precision: 10..=18, .. } => (Physical::INT64, None),
        Primitive::Float => (Physical::FLOAT, None),
        Primitive::Double => (Physical::DOUBLE, None),
        Primitive::Fixed(length) => fixed(length),
        Primitive::Uuid => fixed(16),
        Primitive::Decimal { precision: precision @ 19..=38, .. } => {
            // Enough bits for the largest number, plus a sign bit.
            fixed((10_u128.pow(precision).ilog2() + 2).div_ceil(8))
        }
        Primitive::String | Primitive::Bytes | Primitive::Decimal { .. } => {
            (Physical::BYTE_ARRAY, None)
        }
    }
}

fn to_parquet(field: &Field) -> Result<TypePtr, ParquetError> {
    let repetition = if field.is_optional { Repetition::OPTIONAL } else { Repetition::REQUIRED };
    let repeated = |name, fields| {
        let group = Stored::group_type_builder(name).with_repetition(Repetition::REPEATED);
        group.with_fields(fields).build().map(|group| vec![Arc::new(group)])
    };
    let (logical, fields) = match &field.kind {
        Type::Primitive(primitive) => return leaf_to_parquet(field, *primitive, repetition),
        Type::Struct(fields) => (None, fields.iter().map(to_parquet).collect::<Result<_, _>>()?),
        Type::List(element) => {
            (Some(LogicalType::List), repeated("list", vec![to_parquet(element)?])?)
        }
        Type::Map(key, value) => (
            Some(LogicalType::Map),
            repeated("key_value", vec![to_parquet(key)?, to_parquet(value)?])?,
        ),
    };
    let group = Stored::group_type_builder(&field.name).with_repetition(repetition);
    group.with_id(field.id).with_logical_type(logical).with_fields(fields).build().map(Arc::new)
}

fn leaf_to_parquet(
    field: &Field,
    primitive: Primitive,
    repetition: Repetition,
) -> Result<TypePtr, ParquetError> {
    let (physical, length) = physical(primitive);
    let mut leaf = Stored::primitive_type_builder(&field.name, physical)
        .with_repetition(repetition)
        .with_id(field.id)
        .with_logical_type(logical(primitive));
    if let Some(length) = length {
        leaf = leaf.with_length(length as i32);
    }
    if let Primitive::Decimal { precision, scale } = primitive {
        leaf = leaf.with_precision(precision as i32).with_scale(scale as i32);
    }
    leaf.build().map(Arc::new)
}

fn logical(primitive: Primitive) -> Option<LogicalType> {
    let stored = |unit| match unit {
        TimeUnit::Milliseconds => basic::TimeUnit::MILLIS,
        TimeUnit::Microseconds => basic::TimeUnit::MICROS,
    };
    Some(match primitive {
        Primitive::String => LogicalType::String,
        Primitive::Uuid => LogicalType::Uuid,
        Primitive::Decimal { precision, scale } => {
            LogicalType::decimal(scale as i32, precision as i32)
        }
        Primitive::Date => LogicalType::Date,
        Primitive::Time { unit, is_utc } => LogicalType::time(is_utc, stored(unit)),
        Primitive::Timestamp { unit, is_utc } => LogicalType::timestamp(is_utc, stored(unit)),
        _ => return None,
    })
}

/// Converts a file's schema. Fails if it uses types that this crate does not write.
pub(super) fn schema(message: &Stored) -> Result<Schema, Error> {
    let Stored::GroupType { fields, .. } = message else { return Err(unsupported(message)) };
    let fields = fields.iter().map(|field| from_parquet(field, 0)).collect::<Result<_, _>>()?;
    let schema = Schema { name: message.name().to_owned(), fields };
    schema.check().map_err(Error::unreadable)?;
    Ok(schema)
}

fn from_parquet(stored: &Stored, depth: usize) -> Result<Field, Error> {
    let info = stored.get_basic_info();
    if depth >= DEPTH_MAX || !info.has_repetition() || is_repeated(stored) {
        return Err(unsupported(stored));
    }
    let inner = |field: &TypePtr| from_parquet(field, depth + 1);
    let kind = match (stored, info.logical_type_ref(), repeated_fields(stored)) {
        (Stored::PrimitiveType { physical_type, type_length, .. }, logical, _) => {
            let primitive = primitive_from_parquet(*physical_type, *type_length as u32, logical);
            primitive.ok_or_else(|| unsupported(stored))?.into()
        }
        (Stored::GroupType { fields, .. }, None, _) => {
            Type::Struct(fields.iter().map(inner).collect::<Result<_, _>>()?)
        }
        (_, Some(LogicalType::List), [element]) => Type::List(Box::new(inner(element)?)),
        (_, Some(LogicalType::Map), [key, value]) => {
            Type::Map(Box::new(inner(key)?), Box::new(inner(value)?))
        }
        _ => return Err(unsupported(stored)),
    };
    let id = info.has_id().then(|| info.id());
    Ok(Field { name: stored.name().to_owned(), id, is_optional: stored.is_optional(), kind })
}

/// Returns the fields in a list's or map's repeated middle group.
fn repeated_fields(stored: &Stored) -> &[TypePtr] {
    let Stored::GroupType { fields, .. } = stored else { return &[] };
    match fields.as_slice() {
        [middle] if middle.is_group() && is_repeated(middle) => middle.get_fields(),
        _ => &[],
    }
}

fn is_repeated(stored: &Stored) -> bool {
    let info = stored.get_basic_info();
    info.has_repetition() && info.repetition() == Repetition::REPEATED
}

fn primitive_from_parquet(
    stored: Physical,
    length: u32,
    logical: Option<&LogicalType>,
) -> Option<Primitive> {
    let unit = |unit: &basic::TimeUnit| match unit {
        basic::TimeUnit::MILLIS => Some(TimeUnit::Milliseconds),
        basic::TimeUnit::MICROS => Some(TimeUnit::Microseconds),
        basic::TimeUnit::NANOS => None,
    };
    let primitive = match (logical, stored) {
        (None, Physical::BOOLEAN) => Primitive::Boolean,
        (None, Physical::INT32) => Primitive::Int,
        (None, Physical::INT64) => Primitive::Long,
        (None, Physical::FLOAT) => Primitive::Float,
        (None, Physical::DOUBLE) => Primitive::Double,
        (None, Physical::BYTE_ARRAY) => Primitive::Bytes,
        (None, Physical::FIXED_LEN_BYTE_ARRAY) => Primitive::Fixed(length),
        (Some(LogicalType::String), _) => Primitive::String,
        (Some(LogicalType::Uuid), _) => Primitive::Uuid,
        (Some(LogicalType::Date), _) => Primitive::Date,
        (Some(LogicalType::Decimal(decimal)), _) => {
            Primitive::Decimal { precision: decimal.precision as u32, scale: decimal.scale as u32 }
        }
        (Some(LogicalType::Time(time)), _) => {
            Primitive::Time { unit: unit(&time.unit)?, is_utc: time.is_adjusted_to_u_t_c }
        }
        (Some(LogicalType::Timestamp(time)), _) => {
            Primitive::Timestamp { unit: unit(&time.unit)?, is_utc: time.is_adjusted_to_u_t_c }
        }
        _ => return None,
    };
    Some(primitive)
}

fn unsupported(stored: &Stored) -> Error {
    Error::Unreadable(format!("the type of field {} is not supported", stored.name()))
}
