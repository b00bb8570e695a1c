//! Converts SQL values to Avro data. A value that does not fit its type is an error.

use std::sync::Arc;

use ottla_java::decimal::Decimal;
use ottla_registry::framing::write_number;
use ottla_registry::json::Json as SchemaJson;
use ottla_registry::model::{Meaning, TimeUnit};
use ottla_registry::schema::avro::binary::{TopLevelBytes, begin_block, write_count, write_sized};
use ottla_registry::schema::avro::{AvroSchema, Kind, Primitive, TypeId};

use super::super::exact;
use super::super::registered::{VARIABLE_DECIMAL, check_members, member, variable_decimal};
use super::super::text_encoding::TextEncoding;
use super::{decimal_scale, local_timestamp_meaning, meaning, unions};
use crate::datum::Datum;
use crate::time::DAY;

/// Serializes a key or value, without framing.
pub(super) fn encode_payload(
    schema: &AvroSchema,
    value: &Datum,
    top_level_bytes: TopLevelBytes,
    encoding: TextEncoding,
) -> std::result::Result<Vec<u8>, String> {
    let mut body = Vec::new();
    encode(schema, schema.root(), value, encoding, &mut body)?;
    top_level_bytes.apply(schema, &mut body, 0);
    Ok(body)
}

/// Serializes a value and appends it to `out`.
fn encode(
    schema: &AvroSchema,
    id: TypeId,
    value: &Datum,
    encoding: TextEncoding,
    out: &mut Vec<u8>,
) -> std::result::Result<(), String> {
    let invalid = || invalid_value(schema, id, value);
    match (schema.kind(id), value) {
        (Kind::Union(branches), _) => encode_union(schema, id, branches, value, encoding, out)?,
        (Kind::Primitive(Primitive::Null), Datum::Null) => {}
        (_, Datum::Null) => return Err(invalid()),
        (Kind::Primitive(Primitive::Boolean), Datum::Boolean(value)) => out.push(u8::from(*value)),
        (Kind::Primitive(Primitive::Int), _) => {
            let number = integer(schema, id, value).filter(|number| i32::try_from(*number).is_ok());
            write_number(number.ok_or_else(invalid)?, out);
        }
        (Kind::Primitive(Primitive::Long), _) => {
            write_number(integer(schema, id, value).ok_or_else(invalid)?, out);
        }
        (Kind::Primitive(Primitive::Float), _) => {
            out.extend(exact::to_f32(value).ok_or_else(invalid)?.to_le_bytes());
        }
        (Kind::Primitive(Primitive::Double), _) => {
            out.extend(exact::to_f64(value).ok_or_else(invalid)?.to_le_bytes());
        }
        (Kind::Primitive(Primitive::Bytes), _) if decimal_scale(schema, id).is_some() => {
            let number = match value {
                Datum::String(text) => Decimal::parse(text.trim()),
                other => other.as_decimal(),
            };
            let scale = decimal_scale(schema, id).unwrap_or(0);
            let fitted =
                number.and_then(|number| number.with_exact_scale(scale)).ok_or_else(invalid)?;
            if let Some(Meaning::Decimal { precision: Some(precision), .. }) = meaning(schema, id)
                && fitted.precision() > precision
            {
                return Err(invalid());
            }
            write_sized(&fitted.unscaled.to_signed_bytes_be(), out);
        }
        (Kind::Primitive(Primitive::Bytes), Datum::Bytes(bytes)) => write_sized(bytes, out),
        (Kind::Primitive(Primitive::Bytes), Datum::String(text)) => {
            write_sized(&encoding.to_bytes(text).ok_or_else(invalid)?, out);
        }
        (
            Kind::Primitive(Primitive::String),
            Datum::Array(_) | Datum::Map(_) | Datum::Struct(_),
        ) => return Err(invalid()),
        (Kind::Primitive(Primitive::String), _) => {
            write_sized(encoding.to_text(value)?.as_bytes(), out)
        }
        (Kind::Enum(_, symbols), Datum::String(text)) => {
            let index = symbols.symbols.iter().position(|symbol| **symbol == **text);
            write_count(index.ok_or_else(invalid)?, out);
        }
        (Kind::Array(element), Datum::Array(elements)) => {
            begin_block(elements.len(), out);
            elements.iter().try_for_each(|value| encode(schema, *element, value, encoding, out))?;
            out.push(0);
        }
        (Kind::Array(entry), Datum::Map(_) | Datum::Struct(_)) if schema.is_map_entry(*entry) => {
            let entries = map_entries(value);
            begin_block(entries.len(), out);
            for (key, value) in entries {
                let fields = [(Arc::from("key"), key), (Arc::from("value"), value)];
                encode(schema, *entry, &Datum::Struct(fields.into()), encoding, out)?;
            }
            out.push(0);
        }
        (Kind::Map(value_id), Datum::Map(_) | Datum::Struct(_)) => {
            let entries = map_entries(value);
            begin_block(entries.len(), out);
            for (key, value) in entries {
                write_sized(key.to_string().as_bytes(), out);
                encode(schema, *value_id, &value, encoding, out)?;
            }
            out.push(0);
        }
        (kind @ Kind::Record(..), Datum::Decimal(number))
            if kind.simple_name() == VARIABLE_DECIMAL =>
        {
            encode(schema, id, &variable_decimal(number), encoding, out)?;
        }
        (Kind::Record(_, record), Datum::Struct(fields)) => {
            let has_field = |name: &str| unions::has_field(schema, id, name);
            check_members(fields, schema.kind(id).simple_name(), has_field)?;
            for field in &record.fields {
                let default = || {
                    field
                        .default
                        .as_ref()
                        .map(|default| field_default(schema, field.schema, default, encoding))
                };
                let value =
                    member(fields, &field.name).cloned().or_else(default).unwrap_or_default();
                let start = out.len();
                let written =
                    encode(schema, field.schema, &value, encoding, out).or_else(|error| {
                        // Write the default value if the field does not allow null.
                        out.truncate(start);
                        let default = default().filter(|_| value.is_null()).ok_or(error)?;
                        encode(schema, field.schema, &default, encoding, out)
                    });
                written.map_err(|error| format!("{error} in field {}", field.name))?;
            }
        }
        _ => return Err(invalid()),
    }
    Ok(())
}

fn invalid_value(schema: &AvroSchema, id: TypeId, value: &Datum) -> String {
    format!("Invalid value for type {}: {value}", schema.kind(id).word())
}

/// Serializes a value with the branch that it selects, or else with the first one that it fits.
fn encode_union(
    schema: &AvroSchema,
    id: TypeId,
    branches: &[TypeId],
    value: &Datum,
    encoding: TextEncoding,
    out: &mut Vec<u8>,
) -> std::result::Result<(), String> {
    if let Some((index, value)) = unions::selected_branch(schema, branches, value) {
        write_count(index, out);
        return encode(schema, branches[index], value, encoding, out);
    }
    let mut reason = None;
    for (number, branch) in branches.iter().enumerate() {
        if encoding == TextEncoding::Utf8 && has_closer_branch(schema, branches, *branch, value) {
            continue;
        }
        let start = out.len();
        write_count(number, out);
        match encode(schema, *branch, value, encoding, out) {
            Ok(()) => return Ok(()),
            Err(error) if matches!(schema.kind(*branch), Kind::Record(..)) => {
                reason.get_or_insert(error);
            }
            Err(_) => {}
        }
        out.truncate(start);
    }
    // A record's error names the field that does not fit.
    Err(reason.unwrap_or_else(|| invalid_value(schema, id, value)))
}

/// Returns true if `branch` would convert between a string and bytes, although the union has a
/// branch of the value's own type.
fn has_closer_branch(
    schema: &AvroSchema,
    branches: &[TypeId],
    branch: TypeId,
    value: &Datum,
) -> bool {
    let own = match (schema.kind(branch), value) {
        (Kind::Primitive(Primitive::Bytes), Datum::String(_)) => Primitive::String,
        (Kind::Primitive(Primitive::String), Datum::Bytes(_)) => Primitive::Bytes,
        _ => return false,
    };
    branches.iter().any(|id| matches!(schema.kind(*id), Kind::Primitive(other) if *other == own))
}

/// Converts a value for an `int` or a `long`. A date or time is converted to the unit of the type.
fn integer(schema: &AvroSchema, id: TypeId, value: &Datum) -> Option<i64> {
    let number: i64 = exact::integer(value)?;
    if value.has_microseconds() {
        let declared = match value {
            Datum::LocalTimestamp(_) => local_timestamp_meaning(schema, id),
            _ => meaning(schema, id),
        };
        return match declared? {
            Meaning::Time(unit) | Meaning::Timestamp(unit) | Meaning::LocalTimestamp(unit) => {
                match unit {
                    TimeUnit::Milliseconds => (number % 1000 == 0).then_some(number / 1000),
                    TimeUnit::Microseconds => Some(number),
                    TimeUnit::Nanoseconds => i64::checked_mul(number, 1000),
                }
            }
            _ => None,
        };
    }
    if !matches!(value, Datum::Date(_) | Datum::Time(_) | Datum::Timestamp(_)) {
        return Some(number);
    }
    let (millis, unit): (i64, _) = match (meaning(schema, id), value) {
        (None, _) | (Some(Meaning::Date), Datum::Date(_)) => return Some(number),
        (Some(Meaning::Date), Datum::Timestamp(_)) => {
            return (number % DAY == 0).then_some(number / DAY);
        }
        (Some(Meaning::Time(unit)), Datum::Time(_))
        | (Some(Meaning::Timestamp(unit) | Meaning::LocalTimestamp(unit)), Datum::Timestamp(_)) => {
            (number, unit)
        }
        (Some(Meaning::Timestamp(unit) | Meaning::LocalTimestamp(unit)), Datum::Date(_)) => {
            (number * DAY, unit)
        }
        _ => return None,
    };
    millis.checked_mul(match unit {
        TimeUnit::Milliseconds => 1,
        TimeUnit::Microseconds => 1000,
        TimeUnit::Nanoseconds => 1_000_000,
    })
}

fn map_entries(value: &Datum) -> Vec<(Datum, Datum)> {
    match value {
        Datum::Map(entries) => {
            entries.iter().map(|(key, value)| (key.clone(), value.clone())).collect()
        }
        Datum::Struct(fields) => {
            fields.iter().map(|(key, value)| (Datum::string(key), value.clone())).collect()
        }
        _ => Vec::new(),
    }
}

/// Converts a field's default. The default of a `bytes` field has one character for each byte.
fn field_default(
    schema: &AvroSchema,
    id: TypeId,
    default: &SchemaJson,
    encoding: TextEncoding,
) -> Datum {
    match (schema.kind(id), default) {
        (Kind::Union(branches), _) if !branches.is_empty() => {
            field_default(schema, branches[0], default, encoding)
        }
        (Kind::Primitive(Primitive::Bytes), SchemaJson::Text(text))
            if encoding == TextEncoding::Utf8 && decimal_scale(schema, id).is_none() =>
        {
            let bytes: Result<_, _> = text.chars().map(u8::try_from).collect();
            bytes.map_or(Datum::Null, Datum::Bytes)
        }
        _ => default_value(default),
    }
}

fn default_value(default: &SchemaJson) -> Datum {
    match default {
        SchemaJson::Null => Datum::Null,
        SchemaJson::Bool(value) => Datum::Boolean(*value),
        SchemaJson::Number(number) => {
            Decimal::parse(&number.to_string()).map_or(Datum::Null, Datum::Decimal)
        }
        SchemaJson::Text(text) => Datum::string(text),
        SchemaJson::Array(elements) => Datum::array(elements.iter().map(default_value)),
        SchemaJson::Object(members) => {
            let fields =
                members.iter().map(|(name, value)| (Arc::from(&name[..]), default_value(value)));
            Datum::Struct(fields.collect())
        }
    }
}
