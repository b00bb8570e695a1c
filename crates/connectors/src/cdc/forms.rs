//! Forms that numbers, times, bytes and shapes have in Debezium's events, and the settings that choose between them. Pure.

use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE};
use bytes::Bytes;
use ottla_connect_api::config::Settings;
use ottla_connect_api::data::calendar::DAY_MS;
use ottla_connect_api::data::{Field, Schema, SchemaType, Value, logical};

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
    /// Kafka Connect's own types.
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
    /// Kafka Connect's own types.
    Connect,
}

impl DecimalMode {
    /// The mode that settings name.
    pub fn of(settings: &Settings) -> DecimalMode {
        match settings.text("decimal.handling.mode") {
            Some("double") => DecimalMode::Double,
            Some("string") => DecimalMode::String,
            _ => DecimalMode::Precise,
        }
    }
}

impl TimeMode {
    /// The mode that settings name.
    pub fn of(settings: &Settings) -> TimeMode {
        match settings.text("time.precision.mode") {
            Some("adaptive_time_microseconds") => TimeMode::AdaptiveTimeMicroseconds,
            Some("microseconds") => TimeMode::Microseconds,
            Some("connect") => TimeMode::Connect,
            _ => TimeMode::Adaptive,
        }
    }

    /// Form of dates.
    pub fn date(self) -> (Schema, Unit) {
        match self {
            TimeMode::Connect => (Schema::logical(logical::DATE, 0), Unit::Connect),
            _ => (named(SchemaType::Int32, "io.debezium.time.Date"), Unit::Millis),
        }
    }

    /// Form of times with so many digits behind the second.
    pub fn time(self, digits: i32) -> (Schema, Unit) {
        match self {
            TimeMode::Connect => (Schema::logical(logical::TIME, 0), Unit::Connect),
            TimeMode::Adaptive if digits <= 3 => {
                (named(SchemaType::Int32, "io.debezium.time.Time"), Unit::Millis)
            }
            _ => (named(SchemaType::Int64, "io.debezium.time.MicroTime"), Unit::Micros),
        }
    }

    /// Form of timestamps without a zone, with so many digits behind the second.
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
    /// Value of a date, from days since 1970.
    pub fn date(self, days: i64) -> Option<Value> {
        Some(match self {
            Unit::Connect => Value::Date(days.checked_mul(DAY_MS)?),
            _ => Value::Int32(i32::try_from(days).ok()?),
        })
    }

    /// Value of a time, from microseconds.
    pub fn time(self, us: i64) -> Option<Value> {
        Some(match self {
            Unit::Millis => Value::Int32(i32::try_from(us / 1000).ok()?),
            Unit::Micros => Value::Int64(us),
            Unit::Connect => Value::Date(us / 1000),
        })
    }

    /// Value of a timestamp, from microseconds since 1970.
    pub fn timestamp(self, us: i64) -> Value {
        match self {
            Unit::Millis => Value::Int64(us.div_euclid(1000)),
            Unit::Micros => Value::Int64(us),
            Unit::Connect => Value::Date(us.div_euclid(1000)),
        }
    }
}

impl BinaryMode {
    /// The mode that settings name.
    pub fn of(settings: &Settings) -> BinaryMode {
        match settings.text("binary.handling.mode") {
            Some("base64") => BinaryMode::Base64,
            Some("base64-url-safe") => BinaryMode::Base64UrlSafe,
            Some("hex") => BinaryMode::Hex,
            _ => BinaryMode::Bytes,
        }
    }

    /// Type of its values.
    pub fn kind(self) -> SchemaType {
        if self == BinaryMode::Bytes { SchemaType::Bytes } else { SchemaType::String }
    }

    /// Value of these bytes.
    pub fn value(self, bytes: &[u8]) -> Value {
        match self {
            BinaryMode::Bytes => Value::Bytes(Bytes::copy_from_slice(bytes)),
            BinaryMode::Base64 => Value::String(BASE64_STANDARD.encode(bytes)),
            BinaryMode::Base64UrlSafe => Value::String(BASE64_URL_SAFE.encode(bytes)),
            BinaryMode::Hex => {
                Value::String(bytes.iter().map(|byte| format!("{byte:02x}")).collect())
            }
        }
    }
}

/// Bytes of their hexadecimal digits.
pub fn from_hex(text: &str) -> Option<Vec<u8>> {
    let digit = |digit: &u8| (*digit as char).to_digit(16);
    let pair = |pair: &[u8]| Some((digit(pair.first()?)? << 4 | digit(pair.get(1)?)?) as u8);
    text.as_bytes().chunks(2).map(pair).collect()
}

/// A field that is never null.
pub fn required(name: &str, kind: SchemaType) -> Field {
    Field::new(name, Schema::new(kind))
}

/// A field that may be null.
pub fn optional(name: &str, kind: SchemaType) -> Field {
    Field::new(name, Schema::optional(kind))
}

/// Schema of one of Debezium's own types.
pub fn named(kind: SchemaType, name: &str) -> Schema {
    Schema { version: Some(1), ..Schema::new(kind).named(name) }
}

/// Schema of exact decimals.
pub fn decimal_schema(scale: i32, precision: Option<i32>) -> Schema {
    let mut schema = Schema::logical(logical::DECIMAL, scale);
    if let Some(precision) = precision {
        schema.parameters.push(("connect.decimal.precision".to_owned(), precision.to_string()));
    }
    schema
}

/// Schema of so many bits, in little-endian bytes.
pub fn bits_schema(len: i32) -> Schema {
    let mut schema = named(SchemaType::Bytes, "io.debezium.data.Bits");
    schema.parameters.push(("length".to_owned(), len.to_string()));
    schema
}

/// Schema of one of Debezium's geometric types.
pub fn shape_schema(fields: Vec<Field>, name: &str, version: i32, doc: &str) -> Schema {
    Schema {
        version: Some(version),
        doc: Some(doc.to_owned()),
        ..Schema::structure(fields).named(&format!("io.debezium.data.geometry.{name}"))
    }
}

/// Schema of a point.
pub fn point_schema() -> Schema {
    let fields = vec![
        required("x", SchemaType::Float64),
        required("y", SchemaType::Float64),
        optional("wkb", SchemaType::Bytes),
        optional("srid", SchemaType::Int32),
    ];
    shape_schema(fields, "Point", 1, "Geometry (POINT)")
}

/// Schema of any shape, in well-known binary.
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
