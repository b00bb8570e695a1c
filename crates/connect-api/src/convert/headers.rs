//! The default header converter. It writes values as strings and infers their types when reading.

use bytes::Bytes;

use super::Converter;
use crate::data::{SchemaAndValue, Value, text};
use crate::error::ConnectError;

pub struct SimpleHeaderConverter;

impl Converter for SimpleHeaderConverter {
    fn to_bytes(
        &self,
        _topic: &str,
        value: &SchemaAndValue,
    ) -> Result<Option<Bytes>, ConnectError> {
        Ok(match &value.value {
            Value::Null => None,
            other => Some(text::to_text(other).into()),
        })
    }

    fn to_value(
        &self,
        _topic: &str,
        bytes: Option<&Bytes>,
    ) -> Result<SchemaAndValue, ConnectError> {
        let Some(bytes) = bytes else { return Ok(SchemaAndValue::NULL) };
        Ok(text::parse(&String::from_utf8_lossy(bytes)))
    }
}
