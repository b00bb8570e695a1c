//! Decodes Avro binary data to JSON.

use ottla_registry::decoding::{Checked, VALUE_BYTES};
use ottla_registry::json::Json;
use ottla_registry::schema::avro::AvroSchema;
use ottla_registry::schema::avro::binary::{Node, Reader, Value};
use serde_json::Number;

use super::{Form, TopLevelBytes};
use crate::error::Error;

/// Decodes a single value that is encoded as in Avro's specification, and that must consume all of
/// `bytes`. For a record's key or value, use [`decode_payload`].
///
/// # Errors
/// Fails if the bytes are not valid for `schema`.
pub fn decode(schema: &AvroSchema, bytes: &[u8], form: Form) -> Result<Json, Error> {
    decode_payload(schema, bytes, form, TopLevelBytes::LengthPrefixed)
}

/// Decodes the part of a record's key or value that follows the schema ID.
///
/// # Errors
/// Fails if the bytes are not valid for `schema`.
pub fn decode_payload(
    schema: &AvroSchema,
    bytes: &[u8],
    form: Form,
    top_level_bytes: TopLevelBytes,
) -> Result<Json, Error> {
    let mut reader = Reader::new(schema.layout(), bytes, top_level_bytes);
    let value = reader.read_all(|node| json(schema, node, form));
    value.map_err(|error| Error::data(format!("invalid Avro data: {error}")))
}

fn json(schema: &AvroSchema, node: Node<'_, '_>, form: Form) -> Checked<Json> {
    Ok(match node.read()? {
        Value::Null => Json::Null,
        Value::Boolean(flag) => Json::Bool(flag),
        Value::Int(number) => Json::Number(number.into()),
        Value::Long(number) => Json::Number(number.into()),
        // Use the shortest decimal form of the `f32`. Widening it to `f64` would add spurious
        // digits.
        Value::Float(number) => float(number.to_string().parse().unwrap_or(f64::from(number))),
        Value::Double(number) => float(number),
        Value::Bytes(bytes) => match form {
            Form::Tagged => Json::Text(bytes.iter().copied().map(char::from).collect()),
            Form::Plain => {
                Json::Array(bytes.iter().map(|byte| Json::Number((*byte).into())).collect())
            }
        },
        Value::String(text) => Json::from(text.to_str()?),
        Value::Symbol(symbol) => Json::from(symbol),
        Value::Union(branch) if form == Form::Tagged => tagged(schema, branch.node)?,
        Value::Union(branch) => json(schema, branch.node, form)?,
        Value::Array(items) => Json::Array(items.collect(|node| json(schema, node, form))?),
        Value::Map(entries) => {
            object(entries.collect(|key, node| Ok((key.to_str()?, json(schema, node, form)?)))?)
        }
        Value::Record(fields) => {
            object(fields.collect(|_, name, node| Ok((name, json(schema, node, form)?)))?)
        }
    })
}

/// Converts a union's branch to an object whose only member names its type. Null has no tag.
fn tagged(schema: &AvroSchema, mut node: Node<'_, '_>) -> Checked<Json> {
    let kind = schema.kind(node.id());
    if kind.is_null() {
        return json(schema, node, Form::Tagged);
    }
    let tag = kind.full_name();
    node.spend(VALUE_BYTES + tag.len())?;
    Ok(Json::Object([(tag, json(schema, node, Form::Tagged)?)].into()))
}

fn object(members: Vec<(&str, Json)>) -> Json {
    Json::Object(members.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
}

fn float(number: f64) -> Json {
    let text = if number.is_nan() {
        "NaN"
    } else if number > 0.0 {
        "Infinity"
    } else {
        "-Infinity"
    };
    Number::from_f64(number).map_or_else(|| Json::from(text), Json::Number)
}
