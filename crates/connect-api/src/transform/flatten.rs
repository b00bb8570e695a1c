//! The Flatten transform, which lifts the fields of nested structs and maps to the top level.

use super::Transform;
use super::side::{Side, copy_basics, put, require_map, struct_value};
use crate::config::{ConfigDef, ConfigKey, ConfigType, Properties};
use crate::data::{Field, Schema, SchemaAndValue, SchemaType, Struct, Value, long_number};
use crate::error::ConnectError;
use crate::record::ConnectRecord;

pub fn config() -> ConfigDef {
    ConfigDef::new([ConfigKey::new(
        "delimiter",
        ConfigType::String,
        "Delimiter between the names of nested fields.",
    )
    .or(".")])
}

struct Flatten {
    side: Side,
    delimiter: String,
}

pub fn create(side: Side, properties: &Properties) -> Result<Box<dyn Transform>, ConnectError> {
    let delimiter = config().parse(properties)?.string("delimiter");
    Ok(Box::new(Flatten { side, delimiter }))
}

const FLATTENING: &str = "flattening";

impl Flatten {
    fn name(&self, prefix: &str, name: &str) -> String {
        if prefix.is_empty() {
            name.to_owned()
        } else {
            format!("{prefix}{}{name}", self.delimiter)
        }
    }

    fn entries(
        &self,
        prefix: &str,
        entries: &[(Value, Value)],
        flat: &mut Vec<(Value, Value)>,
    ) -> Result<(), ConnectError> {
        for (key, value) in entries {
            let name = self.name(prefix, &key.to_string());
            match value {
                Value::Map(inner) => self.entries(&name, inner, flat)?,
                Value::Struct(_) if long_number::text(value).is_none() => {
                    return Err(ConnectError::data(format!(
                        "Flatten transformation does not support STRUCT for record without schemas (for field {name})."
                    )));
                }
                Value::Date(_) => {
                    let class = value.java_class();
                    return Err(ConnectError::data(format!(
                        "Flatten transformation was passed a value of type {class} which is not supported by Connect's data API"
                    )));
                }
                other => put(flat, &name, other.clone()),
            }
        }
        Ok(())
    }

    /// Adds a struct's fields. `record` is `None` if the struct itself is null.
    fn fields(
        &self,
        prefix: &str,
        at: &Nested<'_>,
        flat: &mut Flattened,
    ) -> Result<(), ConnectError> {
        for (index, field) in at.schema.fields.iter().enumerate() {
            let name = self.name(prefix, &field.name);
            let is_optional = at.is_optional || field.schema.optional;
            let parent_default = at.default.and_then(|default| default.get(&field.name));
            let default = field
                .schema
                .default
                .as_ref()
                .or(parent_default)
                .filter(|default| !default.is_null());
            let value = at.record.map(|record| &record.values[index]);
            match field.schema.kind {
                SchemaType::Struct if field.schema.repeats().is_some() => {
                    return Err(ConnectError::data(format!(
                        "Flatten transformation does not support recursive structs (for field \
                         {name})."
                    )));
                }
                SchemaType::Struct => {
                    let nested = Nested {
                        schema: &field.schema,
                        record: value.and_then(as_struct),
                        is_optional,
                        default: default.and_then(as_struct),
                    };
                    self.fields(&name, &nested, flat)?;
                }
                SchemaType::Map => {
                    return Err(ConnectError::data(format!(
                        "Flatten transformation does not support MAP for record with schemas (for field {name})."
                    )));
                }
                _ => {
                    let schema = Schema {
                        optional: is_optional,
                        default: default.cloned(),
                        ..Schema::clone(&field.schema)
                    };
                    // Field defaults do not apply if the enclosing struct is null.
                    let value = match value {
                        Some(Value::Null) if !field.schema.optional => default,
                        other => other,
                    };
                    flat.values.push(value.cloned().unwrap_or(Value::Null));
                    flat.fields.push(Field::new(name, schema));
                }
            }
        }
        Ok(())
    }
}

struct Nested<'a> {
    schema: &'a Schema,
    record: Option<&'a Struct>,
    is_optional: bool,
    default: Option<&'a Struct>,
}

#[derive(Default)]
struct Flattened {
    fields: Vec<Field>,
    values: Vec<Value>,
}

fn as_struct(value: &Value) -> Option<&Struct> {
    match value {
        Value::Struct(inner) => Some(inner),
        _ => None,
    }
}

impl Transform for Flatten {
    fn apply(&self, record: ConnectRecord) -> Result<Option<ConnectRecord>, ConnectError> {
        let SchemaAndValue { schema, value } = self.side.of(&record);
        let flat = match schema {
            _ if value.is_null() => return Ok(Some(record)),
            None => {
                let mut flat = Vec::new();
                self.entries("", require_map(value, FLATTENING)?, &mut flat)?;
                SchemaAndValue { schema: None, value: Value::Map(flat) }
            }
            Some(schema) => {
                let record = super::side::require_struct(value, FLATTENING)?;
                let mut flat = Flattened::default();
                let nested = Nested {
                    schema,
                    record: Some(record),
                    is_optional: schema.optional,
                    default: schema.default.as_ref().and_then(as_struct),
                };
                self.fields("", &nested, &mut flat)?;
                let schema =
                    Schema { fields: flat.fields, ..copy_basics(schema, SchemaType::Struct) };
                struct_value(schema, flat.values)?
            }
        };
        Ok(Some(self.side.replace(record, flat)))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::super::cast;
    use super::*;
    use crate::convert::{Converter as _, JsonConverter};

    #[test]
    fn exact_numbers_without_a_schema_are_flattened_and_cast() {
        let json = JsonConverter::without_schemas(false);
        for number in ["0.10000000000000000001".to_owned(), format!("0.1{}1", "0".repeat(40))] {
            let nested = Bytes::from(format!(r#"{{"a":{{"b":{number}}}}}"#));
            let record = ConnectRecord::new("t", json.to_value("t", Some(&nested)).unwrap());
            let flatten = create(Side::Value, &Properties::new()).unwrap();
            let flat = flatten.apply(record).unwrap().unwrap();
            assert_eq!(flat.value.value.to_string(), format!("{{a.b={number}}}"));
            for (kind, expected) in [("float64", Value::Float64(0.1)), ("int32", Value::Int32(0))] {
                let spec = Properties::from([("spec".to_owned(), format!("a.b:{kind}"))]);
                let cast = cast::create(Side::Value, &spec).unwrap().apply(flat.clone());
                assert_eq!(cast.unwrap().unwrap().value.value.entry("a.b"), Some(&expected));
            }
        }
    }
}
