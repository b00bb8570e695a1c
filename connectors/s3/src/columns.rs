//! Converts Connect data to Parquet, with the types that Confluent's conversion through Avro
//! produces. Performs no I/O.

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::{Schema, SchemaType, Value, logical};
use ottla_file_formats::parquet::{self, Field, Primitive, TimeUnit, Type};
use ottla_java::calendar::DAY_MS;

use crate::native::{DAYS, INSTANT_US, LOCAL_MS, LOCAL_US};

const PRECISION: &str = "connect.decimal.precision";
/// The precision of a decimal whose schema does not specify it.
const PRECISION_DEFAULT: u32 = 64;

pub fn schema(schema: Option<&Schema>) -> Result<parquet::Schema, ConnectError> {
    let Some(schema) = schema.filter(|schema| schema.kind == SchemaType::Struct) else {
        return Err(ConnectError::data(
            "Parquet requires structs with a schema, and the record has none",
        ));
    };
    let name = schema.name.as_deref().unwrap_or("io.confluent.connect.avro.ConnectDefault");
    let columns = parquet::Schema { name: name.to_owned(), fields: fields(schema)? };
    columns.check().map_err(|error| ConnectError::data(error.to_string()))?;
    Ok(columns)
}

fn fields(schema: &Schema) -> Result<Vec<Field>, ConnectError> {
    schema.fields.iter().map(|inner| field(&inner.name, Some(&inner.schema))).collect()
}

fn field(name: &str, schema: Option<&Schema>) -> Result<Field, ConnectError> {
    let to_error =
        |reason| ConnectError::data(format!("field {name} cannot be a Parquet column: {reason}"));
    let schema = schema.ok_or_else(|| to_error("it has no schema"))?;
    let unit = TimeUnit::Milliseconds;
    let is_utc = true;
    let kind = match (schema.kind, schema.name.as_deref()) {
        _ if schema.repeats().is_some() => return Err(to_error("its struct is recursive")),
        (SchemaType::Int32, Some(logical::DATE | DAYS)) => Primitive::Date.into(),
        (SchemaType::Int32, Some(logical::TIME)) => Primitive::Time { unit, is_utc }.into(),
        (SchemaType::Int64, Some(logical::TIMESTAMP)) => {
            Primitive::Timestamp { unit, is_utc }.into()
        }
        (SchemaType::Int64, Some(LOCAL_MS)) => Primitive::Timestamp { unit, is_utc: false }.into(),
        (SchemaType::Int64, Some(name @ (INSTANT_US | LOCAL_US))) => {
            Primitive::Timestamp { unit: TimeUnit::Microseconds, is_utc: name == INSTANT_US }.into()
        }
        (SchemaType::Bytes, Some(logical::DECIMAL)) => {
            let precision = schema
                .parameters
                .iter()
                .find(|(name, _)| name == PRECISION)
                .and_then(|(_, digits)| digits.parse().ok())
                .unwrap_or(PRECISION_DEFAULT);
            let scale = schema
                .scale()
                .unwrap_or(0)
                .try_into()
                .map_err(|_| to_error("its scale is negative"))?;
            Primitive::Decimal { precision, scale }.into()
        }
        (SchemaType::Int8 | SchemaType::Int16 | SchemaType::Int32, _) => Primitive::Int.into(),
        (SchemaType::Int64, _) => Primitive::Long.into(),
        (SchemaType::Float32, _) => Primitive::Float.into(),
        (SchemaType::Float64, _) => Primitive::Double.into(),
        (SchemaType::Boolean, _) => Primitive::Boolean.into(),
        (SchemaType::String, _) => Primitive::String.into(),
        (SchemaType::Bytes, _) => Primitive::Bytes.into(),
        (SchemaType::Struct, _) => Type::Struct(fields(schema)?),
        (SchemaType::Array, _) => {
            Type::List(Box::new(field("element", schema.element.as_deref())?))
        }
        (SchemaType::Map, _) => {
            let key = field("key", schema.key.as_deref())?;
            let value = field("value", schema.element.as_deref())?;
            if has_text_keys(schema) {
                Type::Map(Box::new(key), Box::new(value))
            } else {
                Type::List(Box::new(Field::required("element", Type::Struct(vec![key, value]))))
            }
        }
    };
    Ok(Field { name: name.to_owned(), id: None, is_optional: schema.optional, kind })
}

/// Returns whether a map is also a map in Avro. Other maps become lists of entries.
fn has_text_keys(schema: &Schema) -> bool {
    schema.key.as_ref().is_some_and(|key| key.kind == SchemaType::String && !key.optional)
}

/// Converts a struct to a row, without checking the values against their columns.
pub fn row(value: &Value, keeps_nulls: bool) -> Result<Vec<parquet::Value>, ConnectError> {
    let Value::Struct(fields) = value else {
        return Err(ConnectError::data(
            "Parquet requires structs with a schema, and the record has none",
        ));
    };
    fields.fields().map(|(field, value)| cell(Some(&field.schema), value, keeps_nulls)).collect()
}

fn cell(
    schema: Option<&Schema>,
    value: &Value,
    keeps_nulls: bool,
) -> Result<parquet::Value, ConnectError> {
    use parquet::Value as Cell;
    let schema =
        schema.ok_or_else(|| ConnectError::data("a list or map has no schema for its elements"))?;
    let int = |number: i64| {
        i32::try_from(number).map_err(|_| ConnectError::data("a date or time is out of range"))
    };
    Ok(match value {
        Value::Null => match &schema.default {
            _ if schema.optional && keeps_nulls => Cell::Null,
            Some(default) if !default.is_null() => cell(Some(schema), default, keeps_nulls)?,
            _ => Cell::Null,
        },
        Value::Int8(number) => Cell::Int((*number).into()),
        Value::Int16(number) => Cell::Int((*number).into()),
        Value::Int32(number) => Cell::Int(*number),
        Value::Int64(number) => Cell::Long(*number),
        Value::Float32(number) => Cell::Float(*number),
        Value::Float64(number) => Cell::Double(*number),
        Value::Boolean(flag) => Cell::Boolean(*flag),
        Value::String(text) => Cell::String(text.clone()),
        Value::Bytes(_) if schema.is(logical::DECIMAL) => {
            return Err(ConnectError::data("a decimal has more than 38 digits"));
        }
        Value::Bytes(bytes) => Cell::Bytes(bytes.to_vec()),
        Value::Decimal(decimal)
            if decimal.unscaled != 0 && schema.scale() != Some(decimal.scale) =>
        {
            return Err(ConnectError::data("a decimal's scale differs from its schema"));
        }
        Value::Decimal(decimal) => Cell::Decimal(decimal.unscaled),
        Value::Date(ms) if schema.is(logical::DATE) => Cell::Int(int(ms.div_euclid(DAY_MS))?),
        Value::Date(ms) if schema.is(logical::TIME) => Cell::Int(int(*ms)?),
        Value::Date(ms) => Cell::Long(*ms),
        Value::Struct(_) => Cell::Struct(row(value, keeps_nulls)?),
        Value::Array(items) => Cell::List(
            items
                .iter()
                .map(|item| cell(schema.element.as_deref(), item, keeps_nulls))
                .collect::<Result<_, _>>()?,
        ),
        Value::Map(entries) => {
            let entry = |(key, value): &(Value, Value)| {
                Ok((
                    cell(schema.key.as_deref(), key, keeps_nulls)?,
                    cell(schema.element.as_deref(), value, keeps_nulls)?,
                ))
            };
            let entries: Vec<_> = entries.iter().map(entry).collect::<Result<_, ConnectError>>()?;
            if has_text_keys(schema) {
                Cell::Map(entries)
            } else {
                Cell::List(
                    entries
                        .into_iter()
                        .map(|(key, value)| Cell::Struct(vec![key, value]))
                        .collect(),
                )
            }
        }
    })
}
