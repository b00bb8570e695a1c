//! Converts Avro data to column values.

use std::collections::BTreeMap;

use ottla_file_formats::parquet::Value;
use ottla_registry::decoding::{Checked, Mismatch, VALUE_BYTES};
use ottla_registry::json::Json;
use ottla_registry::model::Model;
use ottla_registry::schema::avro::AvroSchema;
use ottla_registry::schema::avro::binary::{Node, Value as Avro};
use serde_json::Number;

use super::error::SchemaError;
use super::legacy::LegacyColumns;
pub use super::plan::DecodeStep;
use super::plan::temporal_value;
use crate::metadata::Type;

/// Returns the column type and the decoding plan for a schema. Fails if the schema has too many
/// fields.
pub fn plan(schema: &AvroSchema) -> Result<(Type, DecodeStep), SchemaError> {
    super::plan::plan(&Model::from_avro(schema), LegacyColumns::default())
}

/// Converts a value, following the step that was planned for its type.
pub fn value(step: &DecodeStep, mut node: Node<'_, '_>) -> Checked<Value> {
    match step {
        DecodeStep::Wrapped(step) => return Ok(Value::Struct(vec![value(step, node)?])),
        DecodeStep::Conditional(step) | DecodeStep::Convertible(_, step) => {
            return value(step, node);
        }
        DecodeStep::Json => return Ok(Value::String(json(node)?.to_string())),
        DecodeStep::Union { width, .. } => node.spend(width * VALUE_BYTES)?,
        _ => {}
    }
    let temporal = |number| temporal_value(step, number).map_err(Mismatch::new);
    Ok(match (node.read()?, step) {
        (Avro::Null, _) => Value::Null,
        (Avro::Boolean(flag), _) => Value::Boolean(flag),
        (Avro::Int(number), DecodeStep::Int) => Value::Int(number),
        (Avro::Int(number), _) => temporal(number.into())?,
        (Avro::Long(number), DecodeStep::Long) => Value::Long(number),
        (Avro::Long(number), _) => temporal(number)?,
        (Avro::Float(number), _) => Value::Float(number),
        (Avro::Double(number), _) => Value::Double(number),
        (Avro::Bytes(bytes), DecodeStep::Decimal { precision }) => {
            let too_long = || Mismatch::new(format!("a decimal has more than {precision} digits"));
            Value::Decimal(unscaled(bytes, *precision).ok_or_else(too_long)?)
        }
        (Avro::Bytes(bytes), _) => Value::Bytes(bytes.to_vec()),
        (Avro::String(text), _) => Value::String(text.to_str()?.to_owned()),
        (Avro::Symbol(symbol), _) => Value::String(symbol.to_owned()),
        (Avro::Record(fields), DecodeStep::Record { fields: steps, .. }) => {
            Value::Struct(fields.collect(|index, _, node| value(&steps[index], node))?)
        }
        (Avro::Array(items), DecodeStep::Array(step)) => {
            Value::List(items.collect(|node| value(step, node))?)
        }
        (Avro::Map(entries), DecodeStep::Map(step)) => {
            let entries = entries.collect(|key, node| Ok((key.to_str()?, value(step, node)?)))?;
            // A duplicate key would make every query of the column fail.
            let unique = BTreeMap::from_iter(entries).into_iter();
            Value::Map(unique.map(|(key, value)| (Value::String(key.to_owned()), value)).collect())
        }
        (Avro::Union(branch), DecodeStep::Optional(steps)) => {
            value(&steps[branch.index], branch.node)?
        }
        (Avro::Union(branch), DecodeStep::Union { width, branches }) => {
            let Some((index, step)) = &branches[branch.index] else {
                return value(&DecodeStep::Null, branch.node);
            };
            let mut fields = vec![Value::Null; *width];
            fields[*index] = value(step, branch.node)?;
            Value::Struct(fields)
        }
        _ => return Err(Mismatch::new("the value does not have the type of its column")),
    })
}

/// Converts a value that has no column type, such as a recursive record. Bytes become a string with
/// one character per byte.
fn json(node: Node<'_, '_>) -> Checked<Json> {
    let float = |number: f64| {
        Number::from_f64(number).map_or_else(|| Json::Text(number.to_string()), Json::Number)
    };
    let member = |name: &str, node: Node<'_, '_>| Ok((name.to_owned(), json(node)?));
    let object = |members: Vec<_>| Json::Object(members.into_iter().collect());
    Ok(match node.read()? {
        Avro::Null => Json::Null,
        Avro::Boolean(flag) => Json::Bool(flag),
        Avro::Int(number) => Json::Number(number.into()),
        Avro::Long(number) => Json::Number(number.into()),
        Avro::Float(number) => float(number.into()),
        Avro::Double(number) => float(number),
        Avro::Bytes(bytes) => Json::Text(bytes.iter().copied().map(char::from).collect()),
        Avro::String(text) => Json::from(text.to_str()?),
        Avro::Symbol(symbol) => Json::from(symbol),
        Avro::Union(branch) => json(branch.node)?,
        Avro::Array(items) => Json::Array(items.collect(json)?),
        Avro::Map(entries) => object(entries.collect(|key, node| member(key.to_str()?, node))?),
        Avro::Record(fields) => object(fields.collect(|_, name, node| member(name, node))?),
    })
}

/// Decodes a big-endian two's complement integer. Returns `None` if it has more than `precision`
/// digits.
fn unscaled(bytes: &[u8], precision: u8) -> Option<i128> {
    let sign = -i128::from(bytes.first().is_some_and(|first| *first >= 0x80));
    let add = |sum: i128, byte: &u8| sum.checked_mul(256)?.checked_add((*byte).into());
    let number = bytes.iter().try_fold(sign, add)?;
    (number.unsigned_abs() < 10_u128.pow(precision.into())).then_some(number)
}
