//! The SetSchemaMetadata transform, which sets a schema's name or version.

use std::sync::Arc;

use super::side::{NO_STRUCT, Side, field_value};
use super::{REPLACE_NULL, Transform, replace_null};
use crate::config::{ConfigDef, ConfigKey, ConfigType, Importance, Properties};
use crate::data::{Schema, SchemaAndValue, SchemaType, Struct, Value};
use crate::error::ConnectError;
use crate::record::ConnectRecord;

pub fn config() -> ConfigDef {
    let key = |name, kind, documentation| {
        ConfigKey::new(name, kind, documentation).or_null().importance(Importance::High)
    };
    ConfigDef::new([
        key("schema.name", ConfigType::String, "New name of the schema."),
        key("schema.version", ConfigType::Int, "New version of the schema."),
        replace_null(),
    ])
}

struct SetSchemaMetadata {
    side: Side,
    name: Option<String>,
    version: Option<i32>,
    replace_null: bool,
}

pub fn create(side: Side, properties: &Properties) -> Result<Box<dyn Transform>, ConnectError> {
    let settings = config().parse(properties)?;
    let name = settings.text("schema.name").map(str::to_owned);
    let version = settings.number("schema.version").map(|version| version as i32);
    if name.is_none() && version.is_none() {
        return Err(ConnectError::config("Neither schema name nor version configured"));
    }
    Ok(Box::new(SetSchemaMetadata {
        side,
        name,
        version,
        replace_null: settings.flag(REPLACE_NULL),
    }))
}

impl Transform for SetSchemaMetadata {
    fn apply(&self, record: ConnectRecord) -> Result<Option<ConnectRecord>, ConnectError> {
        let SchemaAndValue { schema, value } = self.side.of(&record);
        let Some(schema) = schema else {
            if value.is_null() {
                return Ok(Some(record));
            }
            return Err(ConnectError::data("Schema required for [updating schema metadata]"));
        };
        if schema.kind != SchemaType::Struct {
            return Err(ConnectError::data(NO_STRUCT));
        }
        let schema = Arc::new(Schema {
            name: self.name.clone().or_else(|| schema.name.clone()),
            version: self.version.or(schema.version),
            ..Schema::clone(schema)
        });
        let value = match value {
            Value::Struct(old) => {
                let values = old
                    .fields()
                    .map(|(field, value)| field_value(&field.schema, value, self.replace_null));
                Value::Struct(Struct { schema: Arc::clone(&schema), values: values.collect() })
            }
            other => other.clone(),
        };
        Ok(Some(self.side.replace(record, SchemaAndValue { schema: Some(schema), value })))
    }
}
