//! Converts Avro data to SQL values.

use std::sync::Arc;

use bytes::Bytes;
use num_bigint::BigInt;
use ottla_registry::decoding::Checked;
use ottla_registry::model::{Meaning, TimeUnit};
use ottla_registry::schema::avro::binary::{Node, Reader, Text, TopLevelBytes, Value};
use ottla_registry::schema::avro::{AvroSchema, Primitive, TypeId};

use super::super::exact;
use super::super::registered::{decimal, member};
use super::evolution::Substitute;
use super::unions::Resolution;
use super::{decimal_scale, local_timestamp_meaning, meaning};
use crate::datum::Datum;
use crate::types::SqlType;

/// Reads a key or value. The resolution determines which of its parts become structs with a field
/// per branch.
pub(super) fn decode(
    schema: &AvroSchema,
    resolution: Option<&Resolution>,
    data: &[u8],
    top_level_bytes: TopLevelBytes,
) -> Result<Datum, String> {
    let mut reader = Reader::new(schema.layout(), data, top_level_bytes);
    // Like Java's decoder, ignore what follows the value. After a top-level `bytes` value, however,
    // it is the rest of a value that was written without a length.
    let value = if schema.is_bytes() {
        reader.read_all(|node| datum(schema, node, resolution))
    } else {
        reader.read_prefix(|node| datum(schema, node, resolution))
    };
    value.map_err(|error| format!("invalid Avro data: {error}"))
}

fn datum(
    schema: &AvroSchema,
    mut node: Node<'_, '_>,
    resolution: Option<&Resolution>,
) -> Checked<Datum> {
    let Some(field) = resolution.and_then(|resolution| resolution.field.as_deref()) else {
        return content(schema, node, resolution);
    };
    node.spend(field.len())?;
    Ok(match content(schema, node, resolution)? {
        Datum::Null => Datum::Null,
        value => Datum::Struct(Arc::new([(Arc::from(field), value)])),
    })
}

fn content(
    schema: &AvroSchema,
    node: Node<'_, '_>,
    resolution: Option<&Resolution>,
) -> Checked<Datum> {
    let id = node.id();
    let part = |index: usize| resolution.and_then(|resolution| resolution.part(index));
    let promoted = || resolution.and_then(|resolution| resolution.decode_as);
    Ok(match node.read()? {
        Value::Null => Datum::Null,
        Value::Boolean(flag) => Datum::Boolean(flag),
        Value::Int(number) => int_datum(schema, id, number),
        Value::Long(number) => {
            let column = resolution.and_then(|resolution| resolution.time_column.as_ref());
            long_datum(schema, id, number, column)
        }
        Value::Float(number) => Datum::Double(number.into()),
        Value::Double(number) => Datum::Double(number),
        Value::Bytes(bytes) if promoted() == Some(Primitive::String) => string(Text(bytes))?,
        Value::Bytes(bytes) => bytes_datum(schema, id, bytes),
        Value::String(Text(bytes)) if promoted() == Some(Primitive::Bytes) => {
            Datum::Bytes(Bytes::copy_from_slice(bytes))
        }
        Value::String(text) => string(text)?,
        Value::Symbol(symbol) => Datum::string(symbol),
        Value::Union(branch) => datum(schema, branch.node, part(branch.index))?,
        Value::Array(items) => {
            let is_map = schema.is_map_entry(items.item_type());
            let elements = items.collect(|node| datum(schema, node, part(0)))?;
            if is_map {
                Datum::map(elements.iter().filter_map(map_entry))
            } else {
                Datum::array(elements)
            }
        }
        Value::Map(entries) => Datum::map(
            entries.collect(|key, node| Ok((string(key)?, datum(schema, node, part(0))?)))?,
        ),
        Value::Record(fields) => {
            let mut fields = fields.collect(|index, name, node| {
                Ok((Arc::from(name), datum(schema, node, part(index))?))
            })?;
            for (name, substitute) in resolution.iter().flat_map(|one| &one.substitutes) {
                let value = match substitute {
                    Substitute::Field(index) => &fields[*index].1,
                    Substitute::Default(value) => value,
                };
                fields.push((Arc::clone(name), value.clone()));
            }
            Datum::Struct(fields.into())
        }
    })
}

pub(super) fn int_datum(schema: &AvroSchema, id: TypeId, number: i32) -> Datum {
    match meaning(schema, id) {
        Some(Meaning::Date) => Datum::Date(number),
        Some(Meaning::Time(TimeUnit::Milliseconds)) => Datum::Time(number),
        _ => Datum::Integer(number),
    }
}

/// `column` is needed if it is a date or time.
pub(super) fn long_datum(
    schema: &AvroSchema,
    id: TypeId,
    number: i64,
    column: Option<&SqlType>,
) -> Datum {
    let is_temporal = column.is_some_and(SqlType::is_temporal);
    let declared = match column {
        Some(SqlType::LocalTimestamp) => local_timestamp_meaning(schema, id),
        _ => meaning(schema, id),
    };
    match declared {
        Some(Meaning::Timestamp(TimeUnit::Milliseconds)) => Datum::Timestamp(number),
        Some(meaning) if is_temporal => temporal(number, meaning).unwrap_or(Datum::Bigint(number)),
        _ => Datum::Bigint(number),
    }
}

pub(super) fn bytes_datum(schema: &AvroSchema, id: TypeId, bytes: &[u8]) -> Datum {
    match decimal_scale(schema, id) {
        Some(scale) => decimal(BigInt::from_signed_bytes_be(bytes), scale),
        None => Datum::Bytes(Bytes::copy_from_slice(bytes)),
    }
}

fn temporal(number: i64, meaning: Meaning) -> Option<Datum> {
    let (unit, kind) = match meaning {
        Meaning::Time(unit) => (unit, SqlType::LocalTime),
        Meaning::Timestamp(unit) | Meaning::LocalTimestamp(unit) => (unit, SqlType::Timestamptz),
        _ => return None,
    };
    exact::record_time(unit.to_micros(number)?, &kind)
}

fn string(text: Text<'_>) -> Checked<Datum> {
    text.to_str().map(Datum::string)
}

pub(super) fn map_entry(entry: &Datum) -> Option<(Datum, Datum)> {
    let Datum::Struct(fields) = entry else { return None };
    Some((member(fields, "key")?.clone(), member(fields, "value")?.clone()))
}
