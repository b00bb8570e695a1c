//! Converts documents to values of a given schema. Any value can be converted to a string, as JSON.
//! Performs no I/O.

use std::sync::Arc;

use ottla_connect_api::data::{Schema, SchemaType, Struct, Value, logical, long_decimal};

use crate::bson::{Bson, Document, Style};

/// How documents are converted.
#[derive(Clone, Copy)]
pub struct Conversion {
    pub style: Style,
    /// Whether an optional field becomes null if its value does not fit.
    pub skips_values: bool,
}

/// Converts a document to a struct.
///
/// # Errors
/// Names the field that is missing or has the wrong type. The message never includes data.
pub fn record(
    schema: &Arc<Schema>,
    document: &Document,
    conversion: Conversion,
) -> Result<Value, String> {
    let values = schema.fields.iter().map(|field| {
        let value = match (document.get_path(&field.name), &field.schema.default) {
            (None, Some(default)) => Ok(default.clone()),
            (None, None) if field.schema.optional => Ok(Value::Null),
            (None, None) => Err("is missing".to_owned()),
            (Some(found), _) => match value(&field.schema, found, conversion) {
                Err(_)
                    if conversion.skips_values && field.schema.optional && field.name != "_id" =>
                {
                    Ok(Value::Null)
                }
                converted => converted,
            },
        };
        value.map_err(|reason| format!("{} {reason}", field.name))
    });
    let values = values.collect::<Result<_, _>>()?;
    Ok(Value::Struct(Struct { schema: Arc::clone(schema), values }))
}

fn value(schema: &Arc<Schema>, found: &Bson, conversion: Conversion) -> Result<Value, String> {
    let value = match (schema.kind, found, &schema.element) {
        (_, Bson::Null, _) => schema.optional.then_some(Value::Null),
        (SchemaType::Struct, Bson::Document(document), _) => {
            Some(record(schema, document, conversion)?)
        }
        (SchemaType::Array, Bson::Array(items), Some(element)) => {
            let items = items.iter().map(|item| value(element, item, conversion));
            Some(Value::Array(items.collect::<Result<_, _>>()?))
        }
        (SchemaType::Map, Bson::Document(document), Some(element)) => {
            let entries = document.0.iter().map(|(name, item)| {
                value(element, item, conversion).map(|item| (Value::String(name.clone()), item))
            });
            Some(Value::Map(entries.collect::<Result<_, _>>()?))
        }
        (SchemaType::String, ..) => Some(Value::String(text(found, conversion.style))),
        (SchemaType::Boolean, Bson::Boolean(flag), _) => Some(Value::Boolean(*flag)),
        (SchemaType::Bytes, ..) => bytes(schema, found),
        _ => number(schema, found),
    };
    value.ok_or_else(|| format!("does not fit the type {}", schema.kind.name()))
}

fn text(found: &Bson, style: Style) -> String {
    found.as_str().map(str::to_owned).unwrap_or_else(|| {
        let json = found.to_json(style);
        json.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(&json).to_owned()
    })
}

fn bytes(schema: &Schema, found: &Bson) -> Option<Value> {
    Some(match found {
        Bson::Decimal(number) if schema.is(logical::DECIMAL) => {
            Value::Decimal(number.to_decimal()?)
        }
        Bson::String(text) => Value::Bytes(text.clone().into()),
        Bson::Binary(_, bytes) => Value::Bytes(bytes.clone().into()),
        Bson::Document(document) => Value::Bytes(document.encode()?.into()),
        _ => return None,
    })
}

/// Converts to a numeric type, with times in milliseconds. Returns `None` if digits would be lost,
/// except that a fraction is rounded to the precision of `float`.
fn number(schema: &Schema, found: &Bson) -> Option<Value> {
    let exact = |whole: i64| {
        (Some(whole), Some(whole as f64).filter(|real| *real as i128 == i128::from(whole)))
    };
    let (whole, real) = match found {
        Bson::Int32(number) => exact((*number).into()),
        Bson::Int64(number) | Bson::Date(number) => exact(*number),
        Bson::Timestamp(seconds, _) => exact(i64::from(*seconds) * 1000),
        Bson::Double(real) => {
            (found.as_i64().filter(|_| real.abs() < i64::MAX as f64), Some(*real))
        }
        Bson::Decimal(number) => {
            let number = number.to_decimal()?;
            let is_equal = |text: String| {
                long_decimal::value(&text, number.scale) == Some(Value::Decimal(number))
            };
            let whole = number.to_i64().filter(|whole| is_equal(whole.to_string()));
            (whole, Some(number.to_f64()).filter(|real| is_equal(real.to_string())))
        }
        _ => return None,
    };
    Some(match schema.kind {
        SchemaType::Int64 if schema.is(logical::TIMESTAMP) => Value::Date(whole?),
        SchemaType::Int64 => Value::Int64(whole?),
        SchemaType::Int32 => Value::Int32(whole?.try_into().ok()?),
        SchemaType::Float32 => {
            let single = real? as f32;
            let fits = single.is_finite() == real?.is_finite()
                && whole.is_none_or(|whole| single as i64 == whole);
            fits.then_some(Value::Float32(single))?
        }
        SchemaType::Float64 => Value::Float64(real?),
        _ => return None,
    })
}
