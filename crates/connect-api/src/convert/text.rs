//! Converters for strings and raw bytes.

use std::sync::Arc;

use bytes::Bytes;

use super::{Converter, converter_type};
use crate::config::{ConfigDef, ConfigKey, ConfigType, Importance, Properties, Width};
use crate::data::{OPTIONAL_STRING, Schema, SchemaAndValue, SchemaType, Value};
use crate::error::ConnectError;

const ENCODING: &str = "converter.encoding";

pub fn config() -> ConfigDef {
    let encoding = ConfigKey::new(
        ENCODING,
        ConfigType::String,
        "Character encoding. Only UTF-8 is supported.",
    )
    .or("UTF-8")
    .importance(Importance::High);
    let encoding = ConfigKey { width: Width::Medium, display_name: "Encoding".into(), ..encoding };
    ConfigDef::new([converter_type(), encoding])
}

/// Converts UTF-8 strings. Other values are formatted as by Java's `toString`.
pub struct StringConverter;

impl StringConverter {
    pub fn new(properties: &Properties) -> Result<Self, ConnectError> {
        match properties.get(ENCODING).map(String::as_str) {
            None | Some("UTF-8" | "UTF8" | "utf-8" | "utf8" | "US-ASCII") => Ok(StringConverter),
            Some(other) => Err(ConnectError::config(format!(
                "{ENCODING}={other} is not supported, only UTF-8 is"
            ))),
        }
    }
}

impl Converter for StringConverter {
    fn to_bytes(
        &self,
        _topic: &str,
        value: &SchemaAndValue,
    ) -> Result<Option<Bytes>, ConnectError> {
        Ok(match &value.value {
            Value::Null => None,
            Value::String(text) => Some(Bytes::copy_from_slice(text.as_bytes())),
            other => Some(other.to_string().into()),
        })
    }

    fn to_value(
        &self,
        _topic: &str,
        bytes: Option<&Bytes>,
    ) -> Result<SchemaAndValue, ConnectError> {
        let text = |bytes: &Bytes| {
            Value::String(match std::str::from_utf8(bytes) {
                Ok(text) => text.to_owned(),
                Err(_) => String::from_utf8_lossy(bytes).into_owned(),
            })
        };
        let value = bytes.map_or(Value::Null, text);
        Ok(SchemaAndValue::new(Arc::clone(&OPTIONAL_STRING), value))
    }
}

/// Passes bytes through unchanged.
pub struct ByteArrayConverter;

impl Converter for ByteArrayConverter {
    fn to_bytes(
        &self,
        _topic: &str,
        value: &SchemaAndValue,
    ) -> Result<Option<Bytes>, ConnectError> {
        if let Some(schema) =
            value.schema.as_ref().filter(|schema| schema.kind != SchemaType::Bytes)
        {
            let kind = schema.kind.name();
            return Err(ConnectError::data(format!(
                "Invalid schema type for ByteArrayConverter: {kind}"
            )));
        }
        match &value.value {
            Value::Null => Ok(None),
            Value::Bytes(bytes) => Ok(Some(bytes.clone())),
            other => Err(ConnectError::data(format!(
                "ByteArrayConverter is not compatible with objects of type {}",
                other.java_class()
            ))),
        }
    }

    fn to_value(
        &self,
        _topic: &str,
        bytes: Option<&Bytes>,
    ) -> Result<SchemaAndValue, ConnectError> {
        let value = bytes.map_or(Value::Null, |bytes| Value::Bytes(bytes.clone()));
        Ok(SchemaAndValue::new(Schema::optional(SchemaType::Bytes), value))
    }
}
