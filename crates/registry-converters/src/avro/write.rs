//! Converts Connect values to the JSON that the Avro encoder accepts.

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::{Schema, SchemaType, Value, logical, long_number};
use ottla_java::number::float_text;
use ottla_java::order::sort_as_hash_map;
use ottla_registry::json::{Json, Members};
use serde_json::Number;

use super::from_connect::{element, is_fixed, key, parameter};
use super::{FIXED_SIZE, UNION};

const DAY_MS: i64 = 86_400_000;

/// Returns true if the map can be an Avro map, which requires non-null string keys.
pub fn has_text_keys(schema: &Schema) -> bool {
    schema.key.as_ref().is_some_and(|key| key.kind == SchemaType::String && !key.optional)
}

/// Encodes bytes as a string with one character per byte.
fn latin1(bytes: &[u8]) -> Json {
    Json::Text(bytes.iter().map(|byte| char::from(*byte)).collect())
}

fn object(name: &str, value: Json) -> Json {
    Json::Object([(name.to_owned(), value)].into_iter().collect())
}

/// Tags a value with its union branch if the schema is optional. Needed when the branch cannot be
/// inferred from the value.
fn named(schema: &Schema, branch: &str, value: Json) -> Json {
    if schema.optional { object(branch, value) } else { value }
}

fn float(schema: &Schema, branch: &str, value: f64) -> Json {
    match Number::from_f64(value) {
        Some(number) => Json::Number(number),
        None if value.is_nan() => named(schema, branch, "NaN".into()),
        None => named(schema, branch, if value > 0.0 { "Infinity" } else { "-Infinity" }.into()),
    }
}

/// Encodes bytes or an unscaled decimal. A decimal is sign-extended to the size of a `fixed` type.
fn bytes_of(schema: &Schema, bytes: &[u8]) -> Json {
    if !is_fixed(schema) {
        return named(schema, "bytes", latin1(bytes));
    }
    let size = parameter(schema, FIXED_SIZE).and_then(|size| size.parse().ok()).unwrap_or(0);
    let missing = if schema.is(logical::DECIMAL) { size.max(bytes.len()) - bytes.len() } else { 0 };
    let sign = if bytes.first().is_some_and(|byte| byte & 0x80 != 0) { 0xff } else { 0 };
    let whole = [vec![sign; missing], bytes.to_vec()].concat();
    named(schema, schema.name.as_deref().unwrap_or_default(), latin1(&whole))
}

fn mismatch(schema: &Schema, value: &Value) -> ConnectError {
    ConnectError::data(format!("Invalid type for {}: {}", schema.kind.name(), value.java_class()))
}

/// Converts a value with this schema. Null is replaced with the default, if there is one, unless
/// `keeps_nulls` is set.
pub fn value(schema: &Schema, input: &Value, keeps_nulls: bool) -> Result<Json, ConnectError> {
    let integer = |number: i64| Ok(Json::Number(number.into()));
    Ok(match (schema.kind, input) {
        (_, Value::Null) => match &schema.default {
            _ if schema.optional && keeps_nulls => Json::Null,
            Some(default) => return value(schema, default, keeps_nulls),
            None if schema.optional => Json::Null,
            None => return Err(ConnectError::data("Found null value for non-optional schema")),
        },
        (SchemaType::Int8, Value::Int8(number)) => return integer((*number).into()),
        (SchemaType::Int16, Value::Int16(number)) => return integer((*number).into()),
        (SchemaType::Int32, Value::Int32(number)) => return integer((*number).into()),
        (SchemaType::Int64, Value::Int64(number)) => return integer(*number),
        (SchemaType::Int32, Value::Date(ms)) if schema.is(logical::DATE) => {
            return integer(ms.div_euclid(DAY_MS));
        }
        (SchemaType::Int32 | SchemaType::Int64, Value::Date(ms)) => return integer(*ms),
        (SchemaType::Float32, Value::Float32(number)) => float(schema, "float", (*number).into()),
        (SchemaType::Float64, Value::Float64(number)) => float(schema, "double", *number),
        (SchemaType::Boolean, Value::Boolean(flag)) => Json::Bool(*flag),
        (SchemaType::String, Value::String(text)) => Json::Text(text.clone()),
        (SchemaType::Bytes, Value::Bytes(bytes)) => bytes_of(schema, bytes),
        (SchemaType::Bytes, Value::Decimal(decimal)) => {
            if schema.scale().is_some_and(|scale| scale != decimal.scale) {
                return Err(ConnectError::data("Decimal value has mismatching scale for schema"));
            }
            bytes_of(schema, &decimal.to_bytes())
        }
        (SchemaType::Array, Value::Array(items)) => {
            let element = element(schema)?;
            Json::Array(
                items
                    .iter()
                    .map(|item| value(element, item, keeps_nulls))
                    .collect::<Result<_, _>>()?,
            )
        }
        (SchemaType::Map, Value::Map(entries)) => map(schema, entries, keeps_nulls)?,
        (SchemaType::Struct, Value::Struct(record)) if schema.is(UNION) => {
            let chosen = record.fields().find(|(_, value)| !value.is_null());
            let Some((field, chosen)) = chosen else { return Ok(Json::Null) };
            let branch = field.schema.name.as_deref().unwrap_or(&field.name);
            let required = Schema { optional: false, ..(*field.schema).clone() };
            object(branch, value(&required, chosen, keeps_nulls)?)
        }
        (SchemaType::Struct, Value::Struct(record)) => {
            let mut members = Members::new();
            for (field, inner) in record.fields() {
                members.insert(field.name.clone(), value(&field.schema, inner, keeps_nulls)?);
            }
            Json::Object(members)
        }
        _ => return Err(mismatch(schema, input)),
    })
}

fn map(
    schema: &Schema,
    entries: &[(Value, Value)],
    keeps_nulls: bool,
) -> Result<Json, ConnectError> {
    let keys = key(schema)?;
    let values = element(schema)?;
    if has_text_keys(schema) {
        let mut members = Members::new();
        for (key, inner) in entries {
            let name = key.as_str().ok_or_else(|| mismatch(keys, key))?;
            members.insert(name.to_owned(), value(values, inner, keeps_nulls)?);
        }
        return Ok(Json::Object(members));
    }
    let entry = |(key, inner): &(Value, Value)| {
        let members = [
            ("key", value(keys, key, keeps_nulls)?),
            ("value", value(values, inner, keeps_nulls)?),
        ];
        Ok(Json::Object(members.map(|(name, value)| (name.to_owned(), value)).into()))
    };
    Ok(Json::Array(entries.iter().map(entry).collect::<Result<_, ConnectError>>()?))
}

/// Converts a value for a schema's `default` attribute, with map entries in Java `HashMap` order.
pub fn default_value(schema: &Schema, default: &Value) -> Result<Json, ConnectError> {
    // Use the float's own digits, because widening it to a double would add more.
    if let Value::Float32(number) = default
        && let Some(number) = float_text(*number).parse().ok().and_then(Number::from_f64)
    {
        return Ok(Json::Number(number));
    }
    let json = value(&Schema { optional: false, ..schema.clone() }, default, false)?;
    Ok(match (json, schema.kind) {
        (Json::Object(members), SchemaType::Map) => {
            let mut members: Vec<_> = members.into_iter().collect();
            sort_as_hash_map(&mut members, |(name, _)| name);
            Json::Object(members.into_iter().collect())
        }
        (json, _) => json,
    })
}

/// Converts a schemaless value, storing it in the field named after its type.
pub fn anything(input: &Value) -> Result<Json, ConnectError> {
    let integer = |name, number: i64| (name, Json::Number(number.into()));
    let plain = |kind| Schema::new(kind);
    let (name, json) = match input {
        Value::Null => return Ok(Json::Object(Members::new())),
        Value::Int8(number) => integer("int", (*number).into()),
        Value::Int16(number) => integer("int", (*number).into()),
        Value::Int32(number) => integer("int", (*number).into()),
        Value::Int64(number) => integer("long", *number),
        Value::Float32(_) => ("float", value(&plain(SchemaType::Float32), input, false)?),
        Value::Float64(_) => ("double", value(&plain(SchemaType::Float64), input, false)?),
        Value::Boolean(flag) => ("boolean", Json::Bool(*flag)),
        Value::String(text) => ("string", Json::Text(text.clone())),
        Value::Bytes(bytes) => ("bytes", object("bytes", latin1(bytes))),
        Value::Array(items) => {
            ("array", Json::Array(items.iter().map(anything).collect::<Result<_, _>>()?))
        }
        Value::Map(entries) => {
            let entry = |(key, inner): &(Value, Value)| {
                let members = [("key", anything(key)?), ("value", anything(inner)?)];
                Ok(Json::Object(members.map(|(name, value)| (name.to_owned(), value)).into()))
            };
            ("map", Json::Array(entries.iter().map(entry).collect::<Result<_, ConnectError>>()?))
        }
        // No numeric field keeps the digits.
        Value::Decimal(number) => ("string", Json::Text(number.to_string())),
        Value::Struct(_) if let Some(text) = long_number::text(input) => ("string", text.into()),
        Value::Struct(_) | Value::Date(_) => {
            let class = input.java_class();
            return Err(ConnectError::data(format!(
                "Unknown Java type for schemaless data: {class}"
            )));
        }
    };
    Ok(object(name, json))
}
