//! Connect values and their Java-compatible string form.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use super::calendar::DateTime;
use super::decimal::Decimal;
use super::java_text::{double_text, float_text, hash_map_order};
use super::long_number;
use super::schema::{STRING, Schema, SchemaType};

/// A record value, which may or may not have a schema.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// The absence of a value.
    Null,
    /// An 8-bit signed integer.
    Int8(i8),
    /// A 16-bit signed integer.
    Int16(i16),
    /// A 32-bit signed integer.
    Int32(i32),
    /// A 64-bit signed integer.
    Int64(i64),
    /// A 32-bit IEEE 754 floating-point number.
    Float32(f32),
    /// A 64-bit IEEE 754 floating-point number.
    Float64(f64),
    /// A boolean.
    Boolean(bool),
    /// A Unicode string.
    String(String),
    /// A sequence of bytes.
    Bytes(Bytes),
    /// An ordered list of values.
    Array(Vec<Value>),
    /// The entries of a map, as key-value pairs.
    Map(Vec<(Value, Value)>),
    /// A structure with named fields.
    Struct(Struct),
    /// A `Decimal` logical value.
    Decimal(Decimal),
    /// A `Date`, `Time` or `Timestamp` logical value: milliseconds since 1970, UTC.
    Date(i64),
}

/// Values in the order of their schema's fields.
#[derive(Clone, Debug, PartialEq)]
pub struct Struct {
    /// The schema that names the fields.
    pub schema: Arc<Schema>,
    /// One value for each field of the schema, in the same order.
    pub values: Vec<Value>,
}

/// A value and its schema. Without a schema, the type is inferred from the value.
#[derive(Clone, Debug, PartialEq)]
pub struct SchemaAndValue {
    /// The schema; `None` for schemaless data.
    pub schema: Option<Arc<Schema>>,
    /// The value that the schema describes.
    pub value: Value,
}

impl SchemaAndValue {
    /// Null without a schema.
    pub const NULL: SchemaAndValue = SchemaAndValue { schema: None, value: Value::Null };

    /// Pairs a value with its schema.
    pub fn new(schema: impl Into<Arc<Schema>>, value: Value) -> SchemaAndValue {
        SchemaAndValue { schema: Some(schema.into()), value }
    }

    /// Creates a required string.
    pub fn string(text: impl Into<String>) -> SchemaAndValue {
        SchemaAndValue::new(Arc::clone(&STRING), Value::String(text.into()))
    }
}

impl Value {
    /// Returns whether the value is null.
    pub fn is_null(&self) -> bool {
        matches!(self, Value::Null)
    }

    /// Returns the string, or `None` for any other type.
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Value::String(text) => Some(text),
            _ => None,
        }
    }

    /// Infers the type of a schemaless value. Returns `None` for null and for the logical types.
    pub fn kind(&self) -> Option<SchemaType> {
        Some(match self {
            Value::Null | Value::Decimal(_) | Value::Date(_) => return None,
            Value::Int8(_) => SchemaType::Int8,
            Value::Int16(_) => SchemaType::Int16,
            Value::Int32(_) => SchemaType::Int32,
            Value::Int64(_) => SchemaType::Int64,
            Value::Float32(_) => SchemaType::Float32,
            Value::Float64(_) => SchemaType::Float64,
            Value::Boolean(_) => SchemaType::Boolean,
            Value::String(_) => SchemaType::String,
            Value::Bytes(_) => SchemaType::Bytes,
            Value::Array(_) => SchemaType::Array,
            Value::Map(_) => SchemaType::Map,
            Value::Struct(_) => SchemaType::Struct,
        })
    }

    /// Returns the value's Java class, for use in error messages.
    pub fn java_class(&self) -> &'static str {
        match self {
            Value::Null => "null",
            Value::Int8(_) => "class java.lang.Byte",
            Value::Int16(_) => "class java.lang.Short",
            Value::Int32(_) => "class java.lang.Integer",
            Value::Int64(_) => "class java.lang.Long",
            Value::Float32(_) => "class java.lang.Float",
            Value::Float64(_) => "class java.lang.Double",
            Value::Boolean(_) => "class java.lang.Boolean",
            Value::String(_) => "class java.lang.String",
            Value::Bytes(_) => "class [B",
            Value::Array(_) => "class java.util.ArrayList",
            Value::Map(_) => "class java.util.HashMap",
            Value::Struct(_) => "class org.apache.kafka.connect.data.Struct",
            Value::Decimal(_) => "class java.math.BigDecimal",
            Value::Date(_) => "class java.util.Date",
        }
    }

    /// Looks up a string key in a map. Returns `None` if the key is absent or this is not a map.
    pub fn entry(&self, name: &str) -> Option<&Value> {
        let Value::Map(entries) = self else { return None };
        let found = entries.iter().find(|(key, _)| key.as_str() == Some(name));
        found.map(|(_, value)| value)
    }
}

impl Struct {
    /// Returns the value of the named field, if the field exists.
    pub fn get(&self, name: &str) -> Option<&Value> {
        self.schema.field(name).and_then(|(index, _)| self.values.get(index))
    }

    /// Iterates over the fields and their values.
    pub fn fields(&self) -> impl Iterator<Item = (&super::schema::Field, &Value)> {
        self.schema.fields.iter().zip(&self.values)
    }
}

/// Formats the value like Java's `toString()`.
impl fmt::Display for Value {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Null => out.write_str("null"),
            Value::Int8(number) => write!(out, "{number}"),
            Value::Int16(number) => write!(out, "{number}"),
            Value::Int32(number) => write!(out, "{number}"),
            Value::Int64(number) => write!(out, "{number}"),
            Value::Float32(number) => out.write_str(&float_text(*number)),
            Value::Float64(number) => out.write_str(&double_text(*number)),
            Value::Boolean(flag) => write!(out, "{flag}"),
            Value::String(text) => out.write_str(text),
            // Java prints the type and a meaningless identity hash.
            Value::Bytes(bytes) => write!(out, "[B@{:x}", bytes.len()),
            Value::Array(items) => {
                out.write_str("[")?;
                for (index, item) in items.iter().enumerate() {
                    write!(out, "{}{item}", if index > 0 { ", " } else { "" })?;
                }
                out.write_str("]")
            }
            Value::Map(entries) => {
                out.write_str("{")?;
                for (index, (key, value)) in hash_map_order(entries).into_iter().enumerate() {
                    write!(out, "{}{key}={value}", if index > 0 { ", " } else { "" })?;
                }
                out.write_str("}")
            }
            Value::Struct(_) if let Some(text) = long_number::text(self) => out.write_str(text),
            Value::Struct(record) => {
                out.write_str("Struct{")?;
                let present = record.fields().filter(|(_, value)| !value.is_null());
                for (index, (field, value)) in present.enumerate() {
                    write!(out, "{}{}={value}", if index > 0 { "," } else { "" }, field.name)?;
                }
                out.write_str("}")
            }
            Value::Decimal(decimal) => write!(out, "{decimal}"),
            Value::Date(ms) => out.write_str(&DateTime::from_ms(*ms).java_date_text()),
        }
    }
}
