//! Numbers that stand for dates and times. Iceberg has days and microseconds.

use ottla_data_files::parquet::Value;
use ottla_java::calendar::DAY_MS;

use crate::metadata::Primitive;

/// The meaning of a number.
#[derive(Clone, Copy, Debug)]
pub enum Moment {
    Date,
    Time(Unit),
    /// Without a zone.
    Local(Unit),
    Instant(Unit),
}

#[derive(Clone, Copy, Debug)]
pub enum Unit {
    Milliseconds,
    Microseconds,
    Nanoseconds,
}

impl Moment {
    /// By the name of a logical type of Avro, Kafka Connect or Debezium.
    pub fn named(name: &str) -> Option<Self> {
        use Unit::{Microseconds, Milliseconds, Nanoseconds};
        Some(match name {
            "date" | "org.apache.kafka.connect.data.Date" | "io.debezium.time.Date" => Self::Date,
            "time-millis" | "org.apache.kafka.connect.data.Time" | "io.debezium.time.Time" => {
                Self::Time(Milliseconds)
            }
            // Debezium's MicroTime stays a number: MySQL's times are durations, which a day does not hold.
            "time-micros" => Self::Time(Microseconds),
            "local-timestamp-millis" | "io.debezium.time.Timestamp" => Self::Local(Milliseconds),
            "local-timestamp-micros" | "io.debezium.time.MicroTimestamp" => {
                Self::Local(Microseconds)
            }
            "local-timestamp-nanos" | "io.debezium.time.NanoTimestamp" => Self::Local(Nanoseconds),
            "timestamp-millis" | "org.apache.kafka.connect.data.Timestamp" => {
                Self::Instant(Milliseconds)
            }
            "timestamp-micros" => Self::Instant(Microseconds),
            "timestamp-nanos" => Self::Instant(Nanoseconds),
            _ => return None,
        })
    }

    pub fn primitive(self) -> Primitive {
        match self {
            Self::Date => Primitive::Date,
            Self::Time(_) => Primitive::Time,
            Self::Local(_) => Primitive::Timestamp,
            Self::Instant(_) => Primitive::Timestamptz,
        }
    }

    pub fn value(self, number: i64) -> Result<Value, String> {
        let is_in_day = |micros: &i64| (0..DAY_MS * 1000).contains(micros);
        let value = match self {
            Self::Date => i32::try_from(number).ok().map(Value::Int),
            Self::Time(unit) => unit.micros(number).filter(is_in_day).map(Value::Long),
            // PostgreSQL's infinity comes as the largest number of milliseconds, and stays the largest.
            Self::Local(unit) | Self::Instant(unit) => {
                let end = if number < 0 { -i64::MAX } else { i64::MAX };
                Some(Value::Long(unit.micros(number).unwrap_or(end)))
            }
        };
        value.ok_or_else(|| format!("{number} is out of the range of a {}", self.primitive()))
    }
}

impl Unit {
    fn micros(self, number: i64) -> Option<i64> {
        match self {
            Self::Milliseconds => number.checked_mul(1000),
            Self::Microseconds => Some(number),
            Self::Nanoseconds => Some(number.div_euclid(1000)),
        }
    }
}
