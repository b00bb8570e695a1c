//! Schemas, modeled on Kafka's `org.apache.kafka.connect.data.Schema`.

use std::sync::{Arc, LazyLock};

use super::value::Value;

/// The shared schema for a required string, which most records use.
pub static STRING: LazyLock<Arc<Schema>> =
    LazyLock::new(|| Arc::new(Schema::new(SchemaType::String)));
/// The shared schema for an optional string.
pub static OPTIONAL_STRING: LazyLock<Arc<Schema>> =
    LazyLock::new(|| Arc::new(Schema::optional(SchemaType::String)));

/// Type of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SchemaType {
    /// An 8-bit signed integer.
    Int8,
    /// A 16-bit signed integer.
    Int16,
    /// A 32-bit signed integer.
    Int32,
    /// A 64-bit signed integer.
    Int64,
    /// A 32-bit IEEE 754 floating-point number.
    Float32,
    /// A 64-bit IEEE 754 floating-point number.
    Float64,
    /// A boolean.
    Boolean,
    /// A Unicode string.
    String,
    /// A sequence of bytes.
    Bytes,
    /// An ordered list whose elements have the schema [`Schema::element`].
    Array,
    /// A map from keys with the schema [`Schema::key`] to values with the schema [`Schema::element`].
    Map,
    /// A structure with the named fields in [`Schema::fields`].
    Struct,
}

/// All types, in Kafka's order.
pub const TYPES: [SchemaType; 12] = [
    SchemaType::Int8,
    SchemaType::Int16,
    SchemaType::Int32,
    SchemaType::Int64,
    SchemaType::Float32,
    SchemaType::Float64,
    SchemaType::Boolean,
    SchemaType::String,
    SchemaType::Bytes,
    SchemaType::Array,
    SchemaType::Map,
    SchemaType::Struct,
];

impl SchemaType {
    /// Returns the uppercase name used in messages.
    pub fn name(self) -> &'static str {
        match self {
            SchemaType::Int8 => "INT8",
            SchemaType::Int16 => "INT16",
            SchemaType::Int32 => "INT32",
            SchemaType::Int64 => "INT64",
            SchemaType::Float32 => "FLOAT32",
            SchemaType::Float64 => "FLOAT64",
            SchemaType::Boolean => "BOOLEAN",
            SchemaType::String => "STRING",
            SchemaType::Bytes => "BYTES",
            SchemaType::Array => "ARRAY",
            SchemaType::Map => "MAP",
            SchemaType::Struct => "STRUCT",
        }
    }

    /// Looks up a type by its uppercase name.
    pub fn from_name(name: &str) -> Option<SchemaType> {
        TYPES.into_iter().find(|one| one.name() == name)
    }
}

/// The schema names of the logical types.
pub mod logical {
    /// Exact decimals: bytes of the unscaled integer, with the parameter `scale`.
    pub const DECIMAL: &str = "org.apache.kafka.connect.data.Decimal";
    /// Days since 1970.
    pub const DATE: &str = "org.apache.kafka.connect.data.Date";
    /// Milliseconds since midnight.
    pub const TIME: &str = "org.apache.kafka.connect.data.Time";
    /// Milliseconds since 1970.
    pub const TIMESTAMP: &str = "org.apache.kafka.connect.data.Timestamp";
}

/// The schema parameter that holds a decimal's scale.
pub const SCALE: &str = "scale";
/// The schema parameter that marks the JSON text of a property that its record's JSON Schema does
/// not declare.
pub const UNDECLARED: &str = "ottla.connect.undeclared";
/// The schema parameter that marks a null or an empty array whose real type is unknown. Nothing may
/// derive a lasting type, such as a column's, from this schema.
pub const UNTYPED: &str = "ottla.connect.untyped";
/// The schema parameter that makes the Protobuf converter store the name of a 64-bit integer or a
/// string. Other fields lose their names, as in Confluent's converter.
pub const NAME_REQUIRED: &str = "ottla.connect.name.required";

/// The type and metadata of a value. Records share schemas by reference.
#[derive(Clone, Debug, PartialEq)]
pub struct Schema {
    /// The type of the values.
    pub kind: SchemaType,
    /// Whether a value may be null.
    pub optional: bool,
    /// The default value, if there is one.
    pub default: Option<Value>,
    /// The name of the schema, which also identifies the [`logical`] types.
    pub name: Option<String>,
    /// The version of the schema; newer versions have higher numbers.
    pub version: Option<i32>,
    /// A description of the schema for users.
    pub doc: Option<String>,
    /// Additional properties as name-value pairs, such as the [`SCALE`] of a decimal.
    pub parameters: Vec<(String, String)>,
    /// A struct's fields, in order.
    pub fields: Vec<Field>,
    /// The schema of a map's keys.
    pub key: Option<Arc<Schema>>,
    /// The schema of an array's elements or a map's values.
    pub element: Option<Arc<Schema>>,
}

/// A struct field.
#[derive(Clone, Debug, PartialEq)]
pub struct Field {
    /// The name of the field.
    pub name: String,
    /// The schema of the field's values.
    pub schema: Arc<Schema>,
}

impl Schema {
    /// Creates an unnamed schema for a required value.
    pub fn new(kind: SchemaType) -> Schema {
        Schema {
            kind,
            optional: false,
            default: None,
            name: None,
            version: None,
            doc: None,
            parameters: Vec::new(),
            fields: Vec::new(),
            key: None,
            element: None,
        }
    }

    /// Creates a schema for a value that may be null.
    pub fn optional(kind: SchemaType) -> Schema {
        Schema { optional: true, ..Schema::new(kind) }
    }

    /// Creates the schema for a [`logical`] type. `scale` applies only to decimals.
    pub fn logical(name: &str, scale: i32) -> Schema {
        let kind = match name {
            logical::DECIMAL => SchemaType::Bytes,
            logical::TIMESTAMP => SchemaType::Int64,
            _ => SchemaType::Int32,
        };
        let parameters = match name {
            logical::DECIMAL => vec![(SCALE.to_owned(), scale.to_string())],
            _ => Vec::new(),
        };
        Schema { name: Some(name.to_owned()), version: Some(1), parameters, ..Schema::new(kind) }
    }

    /// Creates an array schema.
    pub fn array(element: Arc<Schema>) -> Schema {
        Schema { element: Some(element), ..Schema::new(SchemaType::Array) }
    }

    /// Creates a map schema.
    pub fn map(key: Arc<Schema>, value: Arc<Schema>) -> Schema {
        Schema { key: Some(key), element: Some(value), ..Schema::new(SchemaType::Map) }
    }

    /// Creates a struct schema.
    pub fn structure(fields: Vec<Field>) -> Schema {
        Schema { fields, ..Schema::new(SchemaType::Struct) }
    }

    /// Sets the name of the schema.
    pub fn named(self, name: &str) -> Schema {
        Schema { name: Some(name.to_owned()), ..self }
    }

    /// Returns the index and schema of the named field, if it exists.
    pub fn field(&self, name: &str) -> Option<(usize, &Arc<Schema>)> {
        let index = self.fields.iter().position(|field| field.name == name)?;
        Some((index, &self.fields[index].schema))
    }

    /// Returns whether the schema has the given name.
    pub fn is(&self, name: &str) -> bool {
        self.name.as_deref() == Some(name)
    }

    /// Returns whether the schema has the parameter [`UNDECLARED`].
    pub fn is_undeclared(&self) -> bool {
        self.parameters.iter().any(|(name, _)| name == UNDECLARED)
    }

    /// Returns whether the schema has the parameter [`UNTYPED`].
    pub fn is_untyped(&self) -> bool {
        self.parameters.iter().any(|(name, _)| name == UNTYPED)
    }

    /// Returns a decimal's scale, or `None` if the parameter is missing or invalid.
    pub fn scale(&self) -> Option<i32> {
        let (_, scale) = self.parameters.iter().find(|(name, _)| name == SCALE)?;
        scale.parse().ok()
    }
}

impl Field {
    /// Creates a field.
    pub fn new(name: impl Into<String>, schema: impl Into<Arc<Schema>>) -> Field {
        Field { name: name.into(), schema: schema.into() }
    }
}
