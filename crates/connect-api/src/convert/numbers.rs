//! Converters for a single number or boolean, in the format of Kafka's serializers.

use bytes::Bytes;

use super::Converter;
use crate::data::{Schema, SchemaAndValue, SchemaType, Value};
use crate::error::ConnectError;

/// Big-endian numbers of one type.
pub struct NumberConverter {
    name: &'static str,
    kind: SchemaType,
    len: usize,
}

impl NumberConverter {
    pub const SHORT: Self = Self { name: "short", kind: SchemaType::Int16, len: 2 };
    pub const INTEGER: Self = Self { name: "integer", kind: SchemaType::Int32, len: 4 };
    pub const LONG: Self = Self { name: "long", kind: SchemaType::Int64, len: 8 };
    pub const FLOAT: Self = Self { name: "float", kind: SchemaType::Float32, len: 4 };
    pub const DOUBLE: Self = Self { name: "double", kind: SchemaType::Float64, len: 8 };
}

impl Converter for NumberConverter {
    fn to_bytes(
        &self,
        _topic: &str,
        value: &SchemaAndValue,
    ) -> Result<Option<Bytes>, ConnectError> {
        let bytes = match &value.value {
            Value::Null => return Ok(None),
            other if other.kind() != Some(self.kind) => {
                let class = other.java_class();
                let message = format!("Failed to serialize to {} (was {class}): ", self.name);
                return Err(ConnectError::data(message));
            }
            Value::Int16(number) => Bytes::copy_from_slice(&number.to_be_bytes()),
            Value::Int32(number) => Bytes::copy_from_slice(&number.to_be_bytes()),
            Value::Int64(number) => Bytes::copy_from_slice(&number.to_be_bytes()),
            Value::Float32(number) => Bytes::copy_from_slice(&number.to_be_bytes()),
            Value::Float64(number) => Bytes::copy_from_slice(&number.to_be_bytes()),
            _ => return Ok(None),
        };
        Ok(Some(bytes))
    }

    fn to_value(
        &self,
        _topic: &str,
        bytes: Option<&Bytes>,
    ) -> Result<SchemaAndValue, ConnectError> {
        let schema = Schema::optional(self.kind);
        let Some(bytes) = bytes else { return Ok(SchemaAndValue::new(schema, Value::Null)) };
        if bytes.len() != self.len {
            let message = format!("Failed to deserialize {}: ", self.name);
            let length = format!("Size of data received by deserializer is not {}", self.len);
            return Err(ConnectError::data(message).caused_by(ConnectError::with_class(
                "org.apache.kafka.common.errors.SerializationException",
                length,
            )));
        }
        let bits = bytes.iter().fold(0u64, |bits, byte| bits << 8 | u64::from(*byte));
        let value = match self.kind {
            SchemaType::Int16 => Value::Int16(bits as i16),
            SchemaType::Int32 => Value::Int32(bits as i32),
            SchemaType::Float32 => Value::Float32(f32::from_bits(bits as u32)),
            SchemaType::Float64 => Value::Float64(f64::from_bits(bits)),
            _ => Value::Int64(bits as i64),
        };
        Ok(SchemaAndValue::new(schema, value))
    }
}

/// One byte, 0 or 1.
pub struct BooleanConverter;

impl Converter for BooleanConverter {
    fn to_bytes(
        &self,
        _topic: &str,
        value: &SchemaAndValue,
    ) -> Result<Option<Bytes>, ConnectError> {
        if let Some(schema) =
            value.schema.as_ref().filter(|schema| schema.kind != SchemaType::Boolean)
        {
            let kind = schema.kind.name();
            return Err(ConnectError::data(format!(
                "Invalid schema type for BooleanConverter: {kind}"
            )));
        }
        match &value.value {
            Value::Null => Ok(None),
            Value::Boolean(flag) => Ok(Some(Bytes::copy_from_slice(&[u8::from(*flag)]))),
            other => Err(ConnectError::data(format!(
                "BooleanConverter is not compatible with objects of type {}",
                other.java_class()
            ))),
        }
    }

    fn to_value(
        &self,
        _topic: &str,
        bytes: Option<&Bytes>,
    ) -> Result<SchemaAndValue, ConnectError> {
        let value = match bytes.map(|bytes| &bytes[..]) {
            None => Value::Null,
            Some([0]) => Value::Boolean(false),
            Some([1]) => Value::Boolean(true),
            Some(_) => return Err(ConnectError::data("Failed to deserialize boolean: ")),
        };
        Ok(SchemaAndValue::new(Schema::optional(SchemaType::Boolean), value))
    }
}
