//! Representations of numbers, times, binary data and geometries in Debezium events, and the
//! settings that select them. Performs no I/O.

use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE};
use bytes::Bytes;
use ottla_connect_api::config::Settings;
use ottla_connect_api::data::calendar::DAY_MS;
use ottla_connect_api::data::{Field, Schema, SchemaType, Value, logical};
use ottla_connectors_common::hex::to_hex;

use crate::keys::mode;

/// `decimal.handling.mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecimalMode {
    Precise,
    Double,
    String,
}

/// `time.precision.mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeMode {
    Adaptive,
    AdaptiveTimeMicroseconds,
    Microseconds,
    /// Kafka Connect's built-in logical types.
    Connect,
}

/// `binary.handling.mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BinaryMode {
    Bytes,
    Base64,
    Base64UrlSafe,
    Hex,
}

/// Unit of a date or time in events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    Millis,
    Micros,
    /// Kafka Connect's built-in logical types.
    Connect,
}

impl DecimalMode {
    /// Returns the configured mode.
    pub fn from_settings(settings: &Settings) -> DecimalMode {
        match mode(settings, "decimal.handling.mode").as_str() {
            "double" => DecimalMode::Double,
            "string" => DecimalMode::String,
            _ => DecimalMode::Precise,
        }
    }
}

impl TimeMode {
    /// Returns the configured mode.
    pub fn from_settings(settings: &Settings) -> TimeMode {
        match mode(settings, "time.precision.mode").as_str() {
            "adaptive_time_microseconds" => TimeMode::AdaptiveTimeMicroseconds,
            "microseconds" => TimeMode::Microseconds,
            "connect" => TimeMode::Connect,
            _ => TimeMode::Adaptive,
        }
    }

    /// Returns the schema and unit for dates.
    pub fn date(self) -> (Schema, Unit) {
        match self {
            TimeMode::Connect => (Schema::logical(logical::DATE, 0), Unit::Connect),
            _ => (named(SchemaType::Int32, "io.debezium.time.Date"), Unit::Millis),
        }
    }

    /// Returns the schema and unit for times with `digits` fractional digits.
    pub fn time(self, digits: i32) -> (Schema, Unit) {
        match self {
            TimeMode::Connect => (Schema::logical(logical::TIME, 0), Unit::Connect),
            TimeMode::Adaptive if digits <= 3 => {
                (named(SchemaType::Int32, "io.debezium.time.Time"), Unit::Millis)
            }
            _ => (named(SchemaType::Int64, "io.debezium.time.MicroTime"), Unit::Micros),
        }
    }

    /// Returns the schema and unit for timestamps with `digits` fractional digits and no time zone.
    pub fn timestamp(self, digits: i32) -> (Schema, Unit) {
        match self {
            TimeMode::Connect => (Schema::logical(logical::TIMESTAMP, 0), Unit::Connect),
            TimeMode::Adaptive | TimeMode::AdaptiveTimeMicroseconds if digits <= 3 => {
                (named(SchemaType::Int64, "io.debezium.time.Timestamp"), Unit::Millis)
            }
            _ => (named(SchemaType::Int64, "io.debezium.time.MicroTimestamp"), Unit::Micros),
        }
    }
}

impl Unit {
    /// Converts a date given in days since the Unix epoch.
    pub fn date(self, days: i64) -> Option<Value> {
        Some(match self {
            Unit::Connect => Value::Date(days.checked_mul(DAY_MS)?),
            _ => Value::Int32(i32::try_from(days).ok()?),
        })
    }

    /// Converts a time given in microseconds.
    pub fn time(self, us: i64) -> Option<Value> {
        Some(match self {
            Unit::Millis => Value::Int32(i32::try_from(us / 1000).ok()?),
            Unit::Micros => Value::Int64(us),
            Unit::Connect => Value::Date(us / 1000),
        })
    }

    /// Converts a timestamp given in microseconds since the Unix epoch.
    pub fn timestamp(self, us: i64) -> Value {
        match self {
            Unit::Millis => Value::Int64(us.div_euclid(1000)),
            Unit::Micros => Value::Int64(us),
            Unit::Connect => Value::Date(us.div_euclid(1000)),
        }
    }
}

impl BinaryMode {
    /// Returns the configured mode.
    pub fn from_settings(settings: &Settings) -> BinaryMode {
        match mode(settings, "binary.handling.mode").as_str() {
            "base64" => BinaryMode::Base64,
            "base64-url-safe" => BinaryMode::Base64UrlSafe,
            "hex" => BinaryMode::Hex,
            _ => BinaryMode::Bytes,
        }
    }

    /// Returns the schema type of binary values in this mode.
    pub fn kind(self) -> SchemaType {
        if self == BinaryMode::Bytes { SchemaType::Bytes } else { SchemaType::String }
    }

    /// Encodes `bytes` according to this mode.
    pub fn value(self, bytes: &[u8]) -> Value {
        match self {
            BinaryMode::Bytes => Value::Bytes(Bytes::copy_from_slice(bytes)),
            BinaryMode::Base64 => Value::String(BASE64_STANDARD.encode(bytes)),
            BinaryMode::Base64UrlSafe => Value::String(BASE64_URL_SAFE.encode(bytes)),
            BinaryMode::Hex => Value::String(to_hex(bytes)),
        }
    }
}

/// Creates a non-nullable field.
pub fn required(name: &str, kind: SchemaType) -> Field {
    Field::new(name, Schema::new(kind))
}

/// Creates a nullable field.
pub fn optional(name: &str, kind: SchemaType) -> Field {
    Field::new(name, Schema::optional(kind))
}

/// Returns the schema for a Debezium semantic type.
pub fn named(kind: SchemaType, name: &str) -> Schema {
    Schema { version: Some(1), ..Schema::new(kind).named(name) }
}

/// Returns the schema for exact decimals.
pub fn decimal_schema(scale: i32, precision: Option<i32>) -> Schema {
    let mut schema = Schema::logical(logical::DECIMAL, scale);
    if let Some(precision) = precision {
        schema.parameters.push(("connect.decimal.precision".to_owned(), precision.to_string()));
    }
    schema
}

/// Returns the schema for a string of `len` bits, stored as little-endian bytes.
pub fn bits_schema(len: i32) -> Schema {
    let mut schema = named(SchemaType::Bytes, "io.debezium.data.Bits");
    schema.parameters.push(("length".to_owned(), len.to_string()));
    schema
}

/// Returns the schema for a Debezium geometry type.
pub fn shape_schema(fields: Vec<Field>, name: &str, version: i32, doc: &str) -> Schema {
    Schema {
        version: Some(version),
        doc: Some(doc.to_owned()),
        ..Schema::structure(fields).named(&format!("io.debezium.data.geometry.{name}"))
    }
}

/// Returns the schema for a point.
pub fn point_schema() -> Schema {
    let fields = vec![
        required("x", SchemaType::Float64),
        required("y", SchemaType::Float64),
        optional("wkb", SchemaType::Bytes),
        optional("srid", SchemaType::Int32),
    ];
    shape_schema(fields, "Point", 1, "Geometry (POINT)")
}

/// Returns the schema for an arbitrary geometry in well-known binary (WKB).
pub fn geometry_schema() -> Schema {
    let text = || Arc::new(Schema::new(SchemaType::String));
    let extensions = Schema { optional: true, ..Schema::map(text(), text()) };
    let fields = vec![
        required("wkb", SchemaType::Bytes),
        optional("srid", SchemaType::Int32),
        Field::new("extensions", extensions),
    ];
    shape_schema(fields, "Geometry", 2, "Geometry")
}
