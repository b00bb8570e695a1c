//! The logical types of Avro, Protobuf, Kafka Connect and Debezium, in one table.

use protox::prost_reflect::{FieldDescriptor, MessageDescriptor};

use super::protobuf::field_parameter;
use crate::json::{Json, Members};
use crate::schema::protobuf::ProtobufSchema;

/// The precision that Confluent's Avro converter writes for a decimal whose precision is not declared.
const UNDECLARED_PRECISION: u32 = 64;

/// The Connect schema parameter that declares a decimal's precision.
const PRECISION_PARAMETER: &str = "connect.decimal.precision";

/// The Avro attribute that names the Connect type for Ottla's converter. `connect.name` cannot name a
/// type with another representation, because other converters do not convert the value.
pub const PREFERRED_CONNECT_NAME: &str = "ottla.connect.name";

/// The meaning that a schema assigns to a type's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogicalType {
    pub meaning: Meaning,
    pub vocabulary: Vocabulary,
}

/// The specification that defines a logical type. ksqlDB and Confluent's converters recognize only some of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Vocabulary {
    Avro,
    Protobuf,
    Connect,
    Debezium,
}

/// The meaning of a value. In Protobuf, the value is a message whose fields hold the parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// Days since 1970-01-01.
    Date,
    /// The time since midnight.
    Time(TimeUnit),
    /// The time since 1970-01-01T00:00:00 in no particular time zone.
    LocalTimestamp(TimeUnit),
    /// The time since 1970-01-01T00:00:00Z.
    Timestamp(TimeUnit),
    /// An ISO 8601 string with an offset.
    ZonedTimestamp,
    /// An unscaled number in big-endian two's complement. Without a `scale`, each value carries its own.
    Decimal { precision: Option<u32>, scale: Option<i32> },
    /// Any JSON value.
    Json,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeUnit {
    Milliseconds,
    Microseconds,
    Nanoseconds,
}

impl TimeUnit {
    /// Converts a value in this unit to microseconds, rounding down. Returns `None` on overflow.
    #[must_use]
    pub fn to_micros(self, number: i64) -> Option<i64> {
        match self {
            Self::Milliseconds => number.checked_mul(1000),
            Self::Microseconds => Some(number),
            Self::Nanoseconds => Some(number.div_euclid(1000)),
        }
    }
}

/// Looks up a logical type by name.
///
/// Debezium's `MicroTime` and `NanoTime` are plain numbers: MySQL's times are durations, which can exceed a day.
fn named(name: &str) -> Option<LogicalType> {
    use Meaning::{Date, LocalTimestamp, Time, Timestamp, ZonedTimestamp};
    use TimeUnit::{Microseconds, Milliseconds, Nanoseconds};
    use Vocabulary::{Avro, Connect, Debezium, Protobuf};
    const DECIMAL: Meaning = Meaning::Decimal { precision: None, scale: None };

    let (vocabulary, meaning) = match name {
        "date" => (Avro, Date),
        "time-millis" => (Avro, Time(Milliseconds)),
        "time-micros" => (Avro, Time(Microseconds)),
        "local-timestamp-millis" => (Avro, LocalTimestamp(Milliseconds)),
        "local-timestamp-micros" => (Avro, LocalTimestamp(Microseconds)),
        "local-timestamp-nanos" => (Avro, LocalTimestamp(Nanoseconds)),
        "timestamp-millis" => (Avro, Timestamp(Milliseconds)),
        "timestamp-micros" => (Avro, Timestamp(Microseconds)),
        "timestamp-nanos" => (Avro, Timestamp(Nanoseconds)),
        "decimal" => (Avro, DECIMAL),

        "google.type.Date" => (Protobuf, Date),
        "google.type.TimeOfDay" => (Protobuf, Time(Nanoseconds)),
        "google.protobuf.Timestamp" => (Protobuf, Timestamp(Nanoseconds)),
        "confluent.type.Decimal" => (Protobuf, DECIMAL),
        "google.protobuf.Struct" | "google.protobuf.Value" | "google.protobuf.ListValue" => {
            (Protobuf, Meaning::Json)
        }

        "org.apache.kafka.connect.data.Date" => (Connect, Date),
        "org.apache.kafka.connect.data.Time" => (Connect, Time(Milliseconds)),
        "org.apache.kafka.connect.data.Timestamp" => (Connect, Timestamp(Milliseconds)),
        "org.apache.kafka.connect.data.Decimal" => (Connect, DECIMAL),

        "io.debezium.time.Date" => (Debezium, Date),
        "io.debezium.time.Time" => (Debezium, Time(Milliseconds)),
        "io.debezium.time.Timestamp" => (Debezium, LocalTimestamp(Milliseconds)),
        "io.debezium.time.MicroTimestamp" => (Debezium, LocalTimestamp(Microseconds)),
        "io.debezium.time.NanoTimestamp" => (Debezium, LocalTimestamp(Nanoseconds)),
        "io.debezium.time.ZonedTimestamp" => (Debezium, ZonedTimestamp),
        "io.debezium.data.VariableScaleDecimal" => (Debezium, DECIMAL),
        _ => return None,
    };
    Some(LogicalType { meaning, vocabulary })
}

impl LogicalType {
    /// Returns the logical type named by an Avro type's `logicalType` attribute.
    #[must_use]
    pub fn from_avro(attributes: &Members) -> Option<Self> {
        let name = attributes.get("logicalType")?.as_text()?;
        let logical = named(name).filter(|logical| logical.vocabulary == Vocabulary::Avro)?;
        Some(logical.with_digits(|| {
            let precision = integer(attributes.get("precision"));
            let is_undeclared = precision == Some(UNDECLARED_PRECISION)
                && attributes.contains_key("connect.name")
                && connect_parameter(attributes, PRECISION_PARAMETER).is_none();
            let scale = integer(attributes.get("scale")).unwrap_or(0);
            (precision.filter(|_| !is_undeclared), Some(scale))
        }))
    }

    /// Returns the logical type that Connect's converter recorded in an Avro type's attributes.
    #[must_use]
    pub fn from_avro_connect_name(attributes: &Members) -> Option<Self> {
        let name = attributes.get("connect.name")?.as_text()?;
        Self::from_connect(name, |name| connect_parameter(attributes, name))
    }

    /// Returns the logical type of a Connect schema with this name and these parameters.
    pub(super) fn from_connect<'a>(
        name: &str,
        parameter: impl Fn(&str) -> Option<&'a str>,
    ) -> Option<Self> {
        let logical = named(name)?;
        match logical.vocabulary {
            Vocabulary::Connect => Some(logical.with_digits(|| {
                let precision = parameter(PRECISION_PARAMETER).and_then(|text| text.parse().ok());
                let scale = parameter("scale").and_then(|text| text.parse().ok());
                (precision, Some(scale.unwrap_or(0)))
            })),
            Vocabulary::Debezium => Some(logical),
            Vocabulary::Avro | Vocabulary::Protobuf => None,
        }
    }

    /// Returns the logical type of a message.
    #[must_use]
    pub fn from_message(message: &MessageDescriptor) -> Option<Self> {
        // Connect's converter keeps names only for structs, and drops their namespace.
        if message.name() == "VariableScaleDecimal" {
            return named("io.debezium.data.VariableScaleDecimal");
        }
        named(message.full_name()).filter(|logical| logical.vocabulary == Vocabulary::Protobuf)
    }

    /// Returns the logical type of a field's message. The field's options give a decimal its
    /// precision and scale, and can make a timestamp local.
    #[must_use]
    pub fn from_field(field: &FieldDescriptor, schema: Option<&ProtobufSchema>) -> Option<Self> {
        let logical = Self::from_message(field.kind().as_message()?)?;
        let parameter = |name| field_parameter(field, schema, name);
        if let Meaning::Timestamp(unit) = logical.meaning
            && parameter("connect.name").as_deref() == Some("io.debezium.time.MicroTimestamp")
        {
            return Some(Self { meaning: Meaning::LocalTimestamp(unit), ..logical });
        }
        Some(logical.with_digits(|| {
            let precision = parameter("precision").and_then(|text| text.parse().ok());
            (precision, parameter("scale").and_then(|text| text.parse().ok()))
        }))
    }

    /// Sets the precision and scale if this is a decimal.
    fn with_digits(mut self, digits: impl FnOnce() -> (Option<u32>, Option<i32>)) -> Self {
        if let Meaning::Decimal { precision, scale } = &mut self.meaning {
            (*precision, *scale) = digits();
        }
        self
    }
}

fn connect_parameter<'a>(attributes: &'a Members, name: &str) -> Option<&'a str> {
    attributes.get("connect.parameters")?.as_object()?.get(name)?.as_text()
}

/// Reads an integer, which some producers write as a string.
fn integer<T: TryFrom<i64>>(json: Option<&Json>) -> Option<T> {
    let number = match json? {
        Json::Number(number) => number.as_i64()?,
        Json::Text(text) => text.parse().ok()?,
        _ => return None,
    };
    number.try_into().ok()
}
