//! Converters: bytes of a record to a value and back.

mod headers;
mod json;
mod numbers;
mod text;

use bytes::Bytes;

use crate::BoxFuture;
use crate::config::{ConfigDef, ConfigKey, ConfigType, Importance, Properties, checks};
use crate::data::SchemaAndValue;
use crate::error::ConnectError;

pub use json::{JsonConverter, check_json_size, content_bytes, value_of_json};

/// A header of a record as it is in a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicHeader {
    /// The name, UTF-8 by convention.
    pub key: Bytes,
    /// The serialized value; `None` is null.
    pub value: Option<Bytes>,
}

/// Converts keys or values. Those that keep something in headers, such as the id of a schema, have the methods for it too,
/// which the worker calls.
pub trait Converter: Send + Sync {
    /// Bytes for a topic; `None` is null.
    ///
    /// # Errors
    /// The converter has no form for such a value.
    fn to_bytes(&self, topic: &str, value: &SchemaAndValue) -> Result<Option<Bytes>, ConnectError>;

    /// Fetches what [`to_bytes`](Self::to_bytes) needs for such a value from elsewhere, such as a schema from a registry.
    /// Asked before each conversion; `None` where nothing is missing.
    fn prepare_to_bytes<'a>(
        &'a self,
        topic: &'a str,
        value: &'a SchemaAndValue,
    ) -> Option<BoxFuture<'a, Result<(), ConnectError>>> {
        let _ = (topic, value);
        None
    }

    /// The same for [`to_value`](Self::to_value).
    fn prepare_to_value<'a>(
        &'a self,
        topic: &'a str,
        bytes: Option<&'a Bytes>,
    ) -> Option<BoxFuture<'a, Result<(), ConnectError>>> {
        let _ = (topic, bytes);
        None
    }

    /// Value of a topic's bytes.
    ///
    /// # Errors
    /// The bytes are none of this converter's.
    fn to_value(&self, topic: &str, bytes: Option<&Bytes>) -> Result<SchemaAndValue, ConnectError>;

    /// [`to_bytes`](Self::to_bytes) for a record with these headers, which the converter may change.
    ///
    /// # Errors
    /// The converter has no form for such a value.
    fn to_bytes_with_headers(
        &self,
        topic: &str,
        headers: &mut Vec<TopicHeader>,
        value: &SchemaAndValue,
    ) -> Result<Option<Bytes>, ConnectError> {
        let _ = headers;
        self.to_bytes(topic, value)
    }

    /// [`prepare_to_value`](Self::prepare_to_value) for a record with these headers.
    fn prepare_to_value_with_headers<'a>(
        &'a self,
        topic: &'a str,
        headers: &'a [TopicHeader],
        bytes: Option<&'a Bytes>,
    ) -> Option<BoxFuture<'a, Result<(), ConnectError>>> {
        let _ = headers;
        self.prepare_to_value(topic, bytes)
    }

    /// [`to_value`](Self::to_value) for a record with these headers.
    ///
    /// # Errors
    /// The bytes are none of this converter's.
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

/// A converter that configurations can name.
pub struct ConverterPlugin {
    /// The fully qualified class name by which configurations select the converter.
    pub class: &'static str,
    /// True if it converts keys and values; one converts headers alone.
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

/// The key that every converter of Kafka's has; the worker sets it.
fn converter_type() -> ConfigKey {
    ConfigKey::new(
        "converter.type",
        ConfigType::String,
        "Part of the record: key, value or header.",
    )
    .importance(Importance::Low)
    .check(|name, value| checks::one_of(name, value, &["key", "value", "header"]))
}

fn type_config() -> ConfigDef {
    ConfigDef::new([converter_type()])
}

/// The converter with this class or the short form of its name.
pub fn find(class: &str) -> Option<&'static ConverterPlugin> {
    CONVERTERS.iter().find(|plugin| crate::names::matches(plugin.class, class))
}

impl ConverterPlugin {
    /// A converter of keys and values that is not Kafka's own.
    pub const fn new(
        class: &'static str,
        config: fn() -> ConfigDef,
        create: fn(&Properties) -> Result<Box<dyn Converter>, ConnectError>,
    ) -> ConverterPlugin {
        ConverterPlugin { class, is_for_records: true, config, create }
    }

    /// A converter with these settings.
    ///
    /// # Errors
    /// A setting is invalid.
    pub fn create(&self, properties: &Properties) -> Result<Box<dyn Converter>, ConnectError> {
        (self.create)(properties)
    }
}
