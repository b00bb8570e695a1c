//! Converters, which translate between serialized bytes and Connect values.

mod headers;
mod json;
mod numbers;
mod text;

use bytes::Bytes;

use crate::BoxFuture;
use crate::config::{ConfigDef, ConfigKey, ConfigType, Importance, Properties, checks};
use crate::data::SchemaAndValue;
use crate::error::ConnectError;

pub(crate) use json::parse_keeping_digits;
pub use json::{JsonConverter, check_json_size, content_bytes, value_of_json};

/// A record header in serialized form.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicHeader {
    /// The name, UTF-8 by convention.
    pub key: Bytes,
    /// The serialized value; `None` is null.
    pub value: Option<Bytes>,
}

/// Converts record keys or values. The worker calls the `_with_headers` methods, which a converter
/// overrides if it stores information such as a schema ID in headers.
pub trait Converter: Send + Sync {
    /// Serializes a value for `topic`. `None` means null.
    ///
    /// # Errors
    /// Fails if the converter cannot represent the value.
    fn to_bytes(&self, topic: &str, value: &SchemaAndValue) -> Result<Option<Bytes>, ConnectError>;

    /// Fetches anything that [`to_bytes`](Self::to_bytes) needs for this value, such as a schema
    /// from a registry. Called before each conversion. Returns `None` if there is nothing to fetch.
    fn prepare_to_bytes<'a>(
        &'a self,
        topic: &'a str,
        value: &'a SchemaAndValue,
    ) -> Option<BoxFuture<'a, Result<(), ConnectError>>> {
        let _ = (topic, value);
        None
    }

    /// Fetches anything that [`to_value`](Self::to_value) needs for these bytes. Returns `None` if
    /// there is nothing to fetch.
    fn prepare_to_value<'a>(
        &'a self,
        topic: &'a str,
        bytes: Option<&'a Bytes>,
    ) -> Option<BoxFuture<'a, Result<(), ConnectError>>> {
        let _ = (topic, bytes);
        None
    }

    /// Deserializes bytes read from `topic`.
    ///
    /// # Errors
    /// Fails if the bytes are not in this converter's format.
    fn to_value(&self, topic: &str, bytes: Option<&Bytes>) -> Result<SchemaAndValue, ConnectError>;

    /// Like [`to_bytes`](Self::to_bytes), but may also modify the record's headers.
    ///
    /// # Errors
    /// Fails if the converter cannot represent the value.
    fn to_bytes_with_headers(
        &self,
        topic: &str,
        headers: &mut Vec<TopicHeader>,
        value: &SchemaAndValue,
    ) -> Result<Option<Bytes>, ConnectError> {
        let _ = headers;
        self.to_bytes(topic, value)
    }

    /// Like [`prepare_to_value`](Self::prepare_to_value), with access to the record's headers.
    fn prepare_to_value_with_headers<'a>(
        &'a self,
        topic: &'a str,
        headers: &'a [TopicHeader],
        bytes: Option<&'a Bytes>,
    ) -> Option<BoxFuture<'a, Result<(), ConnectError>>> {
        let _ = headers;
        self.prepare_to_value(topic, bytes)
    }

    /// Like [`to_value`](Self::to_value), with access to the record's headers.
    ///
    /// # Errors
    /// Fails if the bytes are not in this converter's format.
    fn to_value_with_headers(
        &self,
        topic: &str,
        headers: &[TopicHeader],
        bytes: Option<&Bytes>,
    ) -> Result<SchemaAndValue, ConnectError> {
        let _ = headers;
        self.to_value(topic, bytes)
    }
}

/// A converter that a configuration can select.
pub struct ConverterPlugin {
    /// The fully qualified class name by which configurations select the converter.
    pub class: &'static str,
    /// Whether the converter handles keys and values, rather than only headers.
    pub is_for_records: bool,
    /// Returns the definitions of the converter's settings.
    pub config: fn() -> ConfigDef,
    create: fn(&Properties) -> Result<Box<dyn Converter>, ConnectError>,
}

/// All converters, sorted by class.
pub const CONVERTERS: [ConverterPlugin; 10] = [
    plain("org.apache.kafka.connect.converters.BooleanConverter", |_| {
        Ok(Box::new(numbers::BooleanConverter))
    }),
    plain("org.apache.kafka.connect.converters.ByteArrayConverter", |_| {
        Ok(Box::new(text::ByteArrayConverter))
    }),
    plain("org.apache.kafka.connect.converters.DoubleConverter", |_| {
        Ok(Box::new(numbers::NumberConverter::DOUBLE))
    }),
    plain("org.apache.kafka.connect.converters.FloatConverter", |_| {
        Ok(Box::new(numbers::NumberConverter::FLOAT))
    }),
    plain("org.apache.kafka.connect.converters.IntegerConverter", |_| {
        Ok(Box::new(numbers::NumberConverter::INTEGER))
    }),
    plain("org.apache.kafka.connect.converters.LongConverter", |_| {
        Ok(Box::new(numbers::NumberConverter::LONG))
    }),
    plain("org.apache.kafka.connect.converters.ShortConverter", |_| {
        Ok(Box::new(numbers::NumberConverter::SHORT))
    }),
    ConverterPlugin {
        class: "org.apache.kafka.connect.json.JsonConverter",
        is_for_records: true,
        config: json::config,
        create: |properties| Ok(Box::new(JsonConverter::new(properties)?)),
    },
    ConverterPlugin {
        class: "org.apache.kafka.connect.storage.SimpleHeaderConverter",
        is_for_records: false,
        config: ConfigDef::default,
        create: |_| Ok(Box::new(headers::SimpleHeaderConverter)),
    },
    ConverterPlugin {
        class: "org.apache.kafka.connect.storage.StringConverter",
        is_for_records: true,
        config: text::config,
        create: |properties| Ok(Box::new(text::StringConverter::new(properties)?)),
    },
];

const fn plain(
    class: &'static str,
    create: fn(&Properties) -> Result<Box<dyn Converter>, ConnectError>,
) -> ConverterPlugin {
    ConverterPlugin { class, is_for_records: true, config: type_config, create }
}

/// Defines `converter.type`, which all of Kafka's converters have and the worker sets.
fn converter_type() -> ConfigKey {
    ConfigKey::new(
        "converter.type",
        ConfigType::String,
        "Which part of the record to convert: key, value or header.",
    )
    .importance(Importance::Low)
    .check(|name, value| checks::one_of(name, value, &["key", "value", "header"]))
}

fn type_config() -> ConfigDef {
    ConfigDef::new([converter_type()])
}

/// Looks up a converter by class name or alias.
pub fn find(class: &str) -> Option<&'static ConverterPlugin> {
    CONVERTERS.iter().find(|plugin| crate::names::matches(plugin.class, class))
}

impl ConverterPlugin {
    /// Defines a key and value converter that is not part of Apache Kafka.
    pub const fn new(
        class: &'static str,
        config: fn() -> ConfigDef,
        create: fn(&Properties) -> Result<Box<dyn Converter>, ConnectError>,
    ) -> ConverterPlugin {
        ConverterPlugin { class, is_for_records: true, config, create }
    }

    /// Creates a converter with the given settings.
    ///
    /// # Errors
    /// Fails if a setting is invalid.
    pub fn create(&self, properties: &Properties) -> Result<Box<dyn Converter>, ConnectError> {
        (self.create)(properties)
    }
}
