//! Converts Avro data to Connect values.

use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::repeated::Around;
use ottla_connect_api::data::{Schema, SchemaType, Struct, Value, logical, long_decimal};
use ottla_registry::json::Json;
use ottla_registry::schema::avro::{AvroSchema, Kind, Primitive, TypeId};

use super::to_connect::{branch_name, is_map_entry};
use super::{Avro, tag};

const DAY_MS: i64 = 86_400_000;

/// Converts decoded data using both the Avro schema and the Connect schema.
pub struct Reader<'a> {
    pub format: &'a Avro,
    pub avro: &'a AvroSchema,
}

fn mismatch(schema: &Schema, json: &Json) -> ConnectError {
    ConnectError::data(format!("Invalid type for {}: {json}", schema.kind.name()))
}

fn float(json: &Json) -> Option<f64> {
    match json {
        Json::Number(number) => number.as_f64(),
        Json::Text(text) => match text.as_str() {
            "NaN" => Some(f64::NAN),
            "Infinity" | "INF" => Some(f64::INFINITY),
            "-Infinity" | "-INF" => Some(f64::NEG_INFINITY),
            _ => None,
        },
        _ => None,
    }
}

fn bytes(json: &Json) -> Option<Vec<u8>> {
    json.as_text()?.chars().map(|one| u8::try_from(u32::from(one)).ok()).collect()
}

impl Reader<'_> {
    /// Converts a value of type `id` from Avro's JSON encoding. `scope` holds the structs that
    /// enclose its schema.
    pub fn value(
        &self,
        id: TypeId,
        schema: &Arc<Schema>,
        json: Json,
        scope: Option<&Around<'_>>,
    ) -> Result<Value, ConnectError> {
        let failed = || mismatch(schema, &Json::Null);
        let (schema, scope) = Around::resolve(schema, scope).ok_or_else(failed)?;
        match (self.avro.kind(id), json) {
            (_, Json::Null) => Ok(Value::Null),
            (Kind::Union(branches), json) => self.union(branches, schema, json, scope),
            (Kind::Primitive(_) | Kind::Fixed(..) | Kind::Enum(..), json) => {
                plain(schema, &json).ok_or_else(|| mismatch(schema, &json))
            }
            (Kind::Array(items), Json::Array(values)) if is_map_entry(self.avro, *items) => {
                self.entries(*items, schema, values, scope)
            }
            (Kind::Array(items), Json::Array(values)) => {
                let element = schema.element.as_ref().ok_or_else(failed)?;
                let value = |value| self.value(*items, element, value, scope);
                let values = values.into_iter().map(value);
                Ok(Value::Array(values.collect::<Result<_, _>>()?))
            }
            (Kind::Map(items), Json::Object(members)) => {
                let element = schema.element.as_ref().ok_or_else(failed)?;
                let entry = |(name, value): (String, Json)| {
                    Ok((Value::String(name), self.value(*items, element, value, scope)?))
                };
                Ok(Value::Map(members.into_iter().map(entry).collect::<Result<_, ConnectError>>()?))
            }
            (Kind::Record(_, record), Json::Object(mut members)) => {
                let inside = Around::fields_of(schema, scope);
                let mut values = Vec::with_capacity(record.fields.len());
                for (field, own) in record.fields.iter().zip(&schema.fields) {
                    let value = members.swap_remove(&field.name).unwrap_or(Json::Null);
                    values.push(self.value(field.schema, &own.schema, value, Some(&inside))?);
                }
                Ok(Value::Struct(Struct { schema: Arc::clone(schema), values }))
            }
            (_, json) => Err(mismatch(schema, &json)),
        }
    }

    fn union(
        &self,
        branches: &[TypeId],
        schema: &Arc<Schema>,
        json: Json,
        scope: Option<&Around<'_>>,
    ) -> Result<Value, ConnectError> {
        let Json::Object(members) = json else { return Err(mismatch(schema, &json)) };
        let Some((name, value)) = members.into_iter().next() else { return Ok(Value::Null) };
        let is_named = |id: &&TypeId| tag(self.avro.kind(**id)) == name;
        let unknown = || ConnectError::data("Did not find matching union field for data");
        let branch = *branches.iter().find(is_named).ok_or_else(unknown)?;
        let is_null =
            |id: &&TypeId| matches!(self.avro.kind(**id), Kind::Primitive(Primitive::Null));
        if branches.iter().filter(|id| !is_null(id)).count() == 1 {
            return self.value(branch, schema, value, scope);
        }
        let field = branch_name(self.format, self.avro.kind(branch));
        let (index, own) = schema.field(&field).ok_or_else(unknown)?;
        let mut values = vec![Value::Null; schema.fields.len()];
        values[index] = self.value(branch, own, value, scope)?;
        Ok(Value::Struct(Struct { schema: Arc::clone(schema), values }))
    }

    fn entries(
        &self,
        id: TypeId,
        schema: &Arc<Schema>,
        entries: Vec<Json>,
        scope: Option<&Around<'_>>,
    ) -> Result<Value, ConnectError> {
        let (Kind::Record(_, record), Some(key), Some(element)) =
            (self.avro.kind(id), &schema.key, &schema.element)
        else {
            return Err(mismatch(schema, &Json::Null));
        };
        let [keys, values] = [0, 1].map(|index| record.fields[index].schema);
        let entry = |json: Json| {
            let Json::Object(mut members) = json else { return Err(mismatch(schema, &json)) };
            let mut part = |name: &str| members.swap_remove(name).unwrap_or(Json::Null);
            let own_key = part("key");
            let own_value = part("value");
            let key = self.value(keys, key, own_key, scope)?;
            Ok((key, self.value(values, element, own_value, scope)?))
        };
        Ok(Value::Map(entries.into_iter().map(entry).collect::<Result<_, _>>()?))
    }
}

/// Converts a schemaless value, which is stored in the field named after its type.
pub fn anything(json: Json) -> Result<Value, ConnectError> {
    let failed = || ConnectError::data("Invalid form of data without a schema");
    let Json::Object(members) = json else { return Err(failed()) };
    let Some((name, value)) = members.into_iter().find(|(_, value)| *value != Json::Null) else {
        return Ok(Value::Null);
    };
    // The field is a union, so its value is tagged with the type name again.
    let Json::Object(tagged) = value else { return Err(failed()) };
    let value = tagged.into_iter().next().map(|(_, value)| value).ok_or_else(failed)?;
    let kind = match name.as_str() {
        "boolean" => SchemaType::Boolean,
        "bytes" => SchemaType::Bytes,
        "double" => SchemaType::Float64,
        "float" => SchemaType::Float32,
        "int" => SchemaType::Int32,
        "long" => SchemaType::Int64,
        "string" => SchemaType::String,
        _ => {
            let Json::Array(items) = value else { return Err(failed()) };
            if name == "array" {
                let items = items.into_iter().map(anything);
                return Ok(Value::Array(items.collect::<Result<_, _>>()?));
            }
            let entry = |json: Json| {
                let Json::Object(mut members) = json else { return Err(failed()) };
                let mut part = |name: &str| members.swap_remove(name).unwrap_or(Json::Null);
                let key = part("key");
                let value = part("value");
                Ok((anything(key)?, anything(value)?))
            };
            return Ok(Value::Map(items.into_iter().map(entry).collect::<Result<_, _>>()?));
        }
    };
    plain(&Schema::new(kind), &value).ok_or_else(failed)
}

/// Converts a scalar value.
fn plain(schema: &Schema, json: &Json) -> Option<Value> {
    let integer = || match json {
        Json::Number(number) => number.as_i64(),
        _ => None,
    };
    Some(match schema.kind {
        SchemaType::Int8 => Value::Int8(integer()? as i8),
        SchemaType::Int16 => Value::Int16(integer()? as i16),
        SchemaType::Int32 if schema.is(logical::DATE) => {
            Value::Date(integer()?.checked_mul(DAY_MS)?)
        }
        SchemaType::Int32 if schema.is(logical::TIME) => Value::Date(integer()?),
        SchemaType::Int32 => Value::Int32(i32::try_from(integer()?).ok()?),
        SchemaType::Int64 if schema.is(logical::TIMESTAMP) => Value::Date(integer()?),
        SchemaType::Int64 => Value::Int64(integer()?),
        SchemaType::Float32 => Value::Float32(float(json)? as f32),
        SchemaType::Float64 => Value::Float64(float(json)?),
        SchemaType::Boolean => match json {
            Json::Bool(flag) => Value::Boolean(*flag),
            _ => return None,
        },
        SchemaType::String => Value::String(json.as_text()?.to_owned()),
        SchemaType::Bytes if schema.is(logical::DECIMAL) => {
            long_decimal::from_bytes(&bytes(json)?, schema.scale()?)?
        }
        SchemaType::Bytes => Value::Bytes(bytes(json)?.into()),
        _ => return None,
    })
}
