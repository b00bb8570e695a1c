//! Converts Connect values to JSON that matches their JSON Schema.

use ottla_connect_api::ConnectError;
use ottla_connect_api::convert::JsonConverter;
use ottla_connect_api::data::{Schema, SchemaType as Kind, Struct, Value};
use ottla_connect_api::json::Json;
use ottla_registry::model::merge_branch;

use super::{KEY, ONE_OF, VALUE};

/// Returns true if the map is written as an object. Other maps are written as arrays of entries.
pub fn has_text_keys(schema: &Schema) -> bool {
    schema.key.as_ref().is_some_and(|key| key.kind == Kind::String && !key.optional)
}

/// Writes values according to their schemas.
pub struct Writer {
    pub decimals_as_numbers: bool,
    pub keeps_nulls: bool,
    /// Writes scalar values.
    pub plain: JsonConverter,
}

impl Writer {
    /// Converts a value. Returns `None` if a required value is missing.
    pub fn value(
        &self,
        schema: Option<&Schema>,
        value: &Value,
    ) -> Result<Option<Json>, ConnectError> {
        let inner = |schema: Option<&Schema>, value: &Value| {
            self.value(schema, value).map(|json| json.unwrap_or(Json::Null))
        };
        let element = schema.and_then(|schema| schema.element.as_deref());
        Ok(Some(match (value, schema) {
            (Value::Null, None) => Json::Null,
            (Value::Null, Some(schema)) => match &schema.default {
                Some(default) if !(default.is_null() || schema.optional && self.keeps_nulls) => {
                    return self.value(Some(schema), default);
                }
                _ => return Ok(schema.optional.then_some(Json::Null)),
            },
            (Value::Array(items), _) if schema.is_none_or(|schema| schema.kind == Kind::Array) => {
                let items = items.iter().map(|item| inner(element, item));
                Json::Array(items.collect::<Result<_, _>>()?)
            }
            (Value::Map(entries), _) if schema.is_none_or(|schema| schema.kind == Kind::Map) => {
                let key = schema.and_then(|schema| schema.key.as_deref());
                let is_object = match schema {
                    Some(schema) => has_text_keys(schema),
                    None => entries.iter().all(|(key, _)| key.as_str().is_some()),
                };
                if is_object {
                    let member = |(name, value): &(Value, Value)| {
                        let text = name.as_str().ok_or_else(|| {
                            ConnectError::data(format!(
                                "Invalid type for STRING: {}",
                                name.java_class()
                            ))
                        })?;
                        Ok((text.to_owned(), inner(element, value)?))
                    };
                    let members: Result<_, ConnectError> = entries.iter().map(member).collect();
                    return Ok(Some(Json::Object(members?)));
                }
                let pair = |(name, value): &(Value, Value)| {
                    Ok(Json::object([(KEY, inner(key, name)?), (VALUE, inner(element, value)?)]))
                };
                Json::Array(entries.iter().map(pair).collect::<Result<_, ConnectError>>()?)
            }
            (Value::Struct(record), Some(schema)) if schema.takes(&record.schema) => {
                return self.structure(schema, record);
            }
            (value, schema) => self.plain.to_json(schema, value)?,
        }))
    }

    /// Converts a struct to an object, or a union to the value of its branch.
    fn structure(&self, schema: &Schema, record: &Struct) -> Result<Option<Json>, ConnectError> {
        if record.schema.is(ONE_OF) {
            let mut merged = Json::Null;
            for (branch, value) in record.fields().filter(|(_, value)| !value.is_null()) {
                let json = self.value(Some(&branch.schema), value)?;
                merge_branch(&mut merged, json.unwrap_or(Json::Null));
            }
            if merged.is_null() {
                return self.value(Some(schema), &Value::Null);
            }
            return Ok(Some(merged));
        }
        let mut members = Vec::with_capacity(record.values.len());
        for (field, value) in record.fields() {
            let json = self.value(Some(&field.schema), value)?;
            members.extend(json.map(|json| (field.name.clone(), json)));
        }
        Ok(Some(Json::Object(members)))
    }
}
