//! Converts Avro data to Connect values.

use std::sync::Arc;

use indexmap::IndexMap;
use ottla_connect_api::data::instants::ZONED_TIMESTAMP;
use ottla_connect_api::data::repeated::Around;
use ottla_connect_api::data::{Schema, SchemaType, Struct, Value, logical, long_decimal};
use ottla_registry::decoding::{Checked, Mismatch, VALUE_BYTES};
use ottla_registry::schema::avro::AvroSchema;
use ottla_registry::schema::avro::binary::{Branch, Node, Value as AvroValue};

use super::Avro;
use super::to_connect::branch_name;
use crate::zoned;

const DAY_MS: i64 = 86_400_000;

/// The mapping and the writer schema.
#[derive(Clone, Copy)]
pub struct Source<'a> {
    pub format: &'a Avro,
    pub avro: &'a AvroSchema,
}

fn mismatch(schema: &Schema) -> Box<Mismatch> {
    Mismatch::new(format_args!("Invalid type for {}", schema.kind.name()))
}

/// Converts a value to the Connect schema that was derived from its type. `scope` holds the structs
/// that enclose that schema.
pub fn value(
    source: Source<'_>,
    node: Node<'_, '_>,
    schema: &Arc<Schema>,
    scope: Option<&Around<'_>>,
) -> Checked<Value> {
    let (schema, scope) = Around::resolve(schema, scope).ok_or_else(|| mismatch(schema))?;
    let part = |part: Option<&Arc<Schema>>, node: Node<'_, '_>| {
        value(source, node, part.ok_or_else(|| mismatch(schema))?, scope)
    };
    let element = |node: Node<'_, '_>| part(schema.element.as_ref(), node);
    Ok(match node.read()? {
        AvroValue::Null => Value::Null,
        AvroValue::Union(branch) => union(source, branch, schema, scope)?,
        AvroValue::Array(items) if schema.kind == SchemaType::Map => {
            let key = |node: Node<'_, '_>| part(schema.key.as_ref(), node);
            Value::Map(items.collect(|node| entry(node, key, element))?)
        }
        AvroValue::Array(items) => Value::Array(items.collect(element)?),
        AvroValue::Map(entries) => {
            let entries = entries.collect(|key, node| Ok((key.to_str()?, element(node)?)))?;
            let unique = IndexMap::<_, _>::from_iter(entries).into_iter();
            Value::Map(unique.map(|(key, value)| (Value::String(key.to_owned()), value)).collect())
        }
        AvroValue::Record(fields) => {
            let inside = Around::fields_of(schema, scope);
            let values = fields.collect(|index, _, node| {
                let field = schema.fields.get(index).ok_or_else(|| mismatch(schema))?;
                value(source, node, &field.schema, Some(&inside))
            })?;
            Value::Struct(Struct { schema: Arc::clone(schema), values })
        }
        AvroValue::Int(number) => integer(schema, number.into()).ok_or_else(|| mismatch(schema))?,
        AvroValue::Long(number) => integer(schema, number).ok_or_else(|| mismatch(schema))?,
        AvroValue::Bytes(bytes) if schema.is(logical::DECIMAL) => {
            let decimal = schema.scale().and_then(|scale| long_decimal::from_bytes(bytes, scale));
            decimal.ok_or_else(|| mismatch(schema))?
        }
        other => scalar(other)?,
    })
}

/// Converts a union with several types besides null to a struct with a field for each branch.
fn union(
    source: Source<'_>,
    branch: Branch<'_, '_>,
    schema: &Arc<Schema>,
    scope: Option<&Around<'_>>,
) -> Checked<Value> {
    let Branch { branches, mut node, .. } = branch;
    let avro = source.avro;
    let kind = avro.kind(node.id());
    if kind.is_null() || branches.iter().filter(|id| !avro.kind(**id).is_null()).count() == 1 {
        return value(source, node, schema, scope);
    }
    let unknown = || Mismatch::new("Did not find matching union field for data");
    let (index, own) = schema.field(&branch_name(source.format, kind)).ok_or_else(unknown)?;
    node.spend(schema.fields.len() * VALUE_BYTES)?;
    let mut values = vec![Value::Null; schema.fields.len()];
    values[index] = value(source, node, own, scope)?;
    Ok(Value::Struct(Struct { schema: Arc::clone(schema), values }))
}

/// Converts the record for an entry of a map that is encoded as an array.
fn entry(
    node: Node<'_, '_>,
    key: impl Fn(Node<'_, '_>) -> Checked<Value>,
    value: impl Fn(Node<'_, '_>) -> Checked<Value>,
) -> Checked<(Value, Value)> {
    let invalid = || Mismatch::new("a map entry must be a record with a key and a value");
    let AvroValue::Record(fields) = node.read()? else { return Err(invalid()) };
    let parts =
        fields.collect(|index, _, node| if index == 0 { key(node) } else { value(node) })?;
    let [key, value] = <[Value; 2]>::try_from(parts).map_err(|_| invalid())?;
    Ok((key, value))
}

/// Converts a schemaless value, which is stored in the field named after its type.
pub fn anything(node: Node<'_, '_>) -> Checked<Value> {
    let AvroValue::Record(fields) = node.read()? else { return Err(invalid_anything()) };
    let values = fields.collect(|_, name, node| anything_field(name, node))?;
    Ok(values.into_iter().find(|value| !value.is_null()).unwrap_or(Value::Null))
}

fn anything_field(name: &str, node: Node<'_, '_>) -> Checked<Value> {
    Ok(match node.read()? {
        AvroValue::Union(branch) => anything_field(name, branch.node)?,
        AvroValue::Array(items) if name == "array" => Value::Array(items.collect(anything)?),
        AvroValue::Array(items) => {
            Value::Map(items.collect(|node| entry(node, anything, anything))?)
        }
        other => scalar(other)?,
    })
}

fn invalid_anything() -> Box<Mismatch> {
    Mismatch::new("Invalid form of data without a schema")
}

/// Converts a value that has no logical type. Only schemaless data can have a container here.
fn scalar(value: AvroValue<'_, '_>) -> Checked<Value> {
    Ok(match value {
        AvroValue::Null => Value::Null,
        AvroValue::Boolean(flag) => Value::Boolean(flag),
        AvroValue::Int(number) => Value::Int32(number),
        AvroValue::Long(number) => Value::Int64(number),
        AvroValue::Float(number) => Value::Float32(number),
        AvroValue::Double(number) => Value::Float64(number),
        AvroValue::Bytes(bytes) => Value::Bytes(bytes.to_vec().into()),
        AvroValue::String(text) => Value::String(text.to_str()?.to_owned()),
        AvroValue::Symbol(symbol) => Value::String(symbol.to_owned()),
        AvroValue::Union(_) | AvroValue::Array(_) | AvroValue::Map(_) | AvroValue::Record(_) => {
            return Err(invalid_anything());
        }
    })
}

fn integer(schema: &Schema, number: i64) -> Option<Value> {
    Some(match schema.kind {
        SchemaType::Int8 => Value::Int8(number.try_into().ok()?),
        SchemaType::Int16 => Value::Int16(number.try_into().ok()?),
        SchemaType::Int32 if schema.is(logical::DATE) => Value::Date(number.checked_mul(DAY_MS)?),
        SchemaType::Int32 if schema.is(logical::TIME) => Value::Date(number),
        SchemaType::Int32 => Value::Int32(i32::try_from(number).ok()?),
        SchemaType::Int64 if schema.is(logical::TIMESTAMP) => Value::Date(number),
        SchemaType::Int64 => Value::Int64(number),
        SchemaType::String if schema.is(ZONED_TIMESTAMP) => zoned::value(number),
        _ => return None,
    })
}
