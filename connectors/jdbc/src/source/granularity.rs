//! Represents times, which can have the microseconds that Kafka Connect's types lack. Performs no
//! I/O.
//!
//! A dialect reads a column with up to three fractional digits as Connect's `Time` or `Timestamp`,
//! and any other as Debezium's `MicroTime` or `MicroTimestamp`. This module applies
//! `timestamp.granularity` and `db.timezone` to both.

use std::sync::Arc;

use ottla_connect_api::data::instants::{MICRO_TIME, MICRO_TIMESTAMP, ZONED_TIMESTAMP};
use ottla_connect_api::data::{NAME_REQUIRED, Schema, SchemaType, Value, logical};
use ottla_connectors_common::time::zoned_timestamp_text;
use ottla_connectors_common::zone::Zone;

use crate::times::shift_time_of_day;

/// The setting that selects the representation.
pub const GRANULARITY: &str = "timestamp.granularity";

/// A representation of timestamps as the time since 1970.
#[derive(Clone, Copy, Debug)]
pub struct EpochFormat {
    units_per_us: i128,
    kind: SchemaType,
}

impl EpochFormat {
    /// Reads a validated setting. Returns `None` if it names no such format.
    pub fn from_setting(value: &str) -> Option<EpochFormat> {
        let (units_per_us, kind) = match value {
            "micros_long" => (1, SchemaType::Int64),
            "micros_string" => (1, SchemaType::String),
            "nanos_long" => (1000, SchemaType::Int64),
            "nanos_string" => (1000, SchemaType::String),
            _ => return None,
        };
        Some(EpochFormat { units_per_us, kind })
    }

    fn value(self, us: i64) -> Result<Value, String> {
        let units = i128::from(us) * self.units_per_us;
        if self.kind == SchemaType::String {
            return Ok(Value::String(units.to_string()));
        }
        i64::try_from(units).map(Value::Int64).map_err(|_| {
            format!(
                "the time is outside the years 1678 to 2261, which {GRANULARITY}=micros_long allows"
            )
        })
    }
}

/// The representation of a column's times.
#[derive(Clone, Debug)]
pub struct TimeFormat {
    /// Applies only to timestamps outside of arrays.
    pub epoch: Option<EpochFormat>,
    /// Whether other times are truncated to Kafka Connect's types.
    pub truncates: bool,
    /// Whether the column holds instants.
    pub is_instant: bool,
    /// The zone of a column that holds local times, unless it is UTC.
    pub zone: Option<Zone>,
}

impl TimeFormat {
    /// Returns the field's schema for a column that the dialect reads with the schema `read`.
    pub fn schema(&self, read: &Arc<Schema>) -> Arc<Schema> {
        let schema = match (self.epoch, &read.element) {
            (Some(epoch), _) if is_timestamp(read) => Schema::new(epoch.kind),
            (_, Some(element)) => {
                Schema { element: Some(self.item_schema(element)), ..Schema::clone(read) }
            }
            _ => return self.item_schema(read),
        };
        Arc::new(Schema { optional: read.optional, ..schema })
    }

    /// Converts a value with the schema `read`.
    pub fn value(&self, read: &Schema, value: Value) -> Result<Value, String> {
        if let Some(epoch) = self.epoch
            && let Some(us) = self.timestamp_us(read, &value)
        {
            return epoch.value(us);
        }
        Ok(match (value, &read.element) {
            (Value::Array(items), Some(element)) => {
                Value::Array(items.into_iter().map(|item| self.item(element, item)).collect())
            }
            (value, _) => self.item(read, value),
        })
    }

    fn item_schema(&self, read: &Arc<Schema>) -> Arc<Schema> {
        let mut schema = match read.name.as_deref() {
            Some(MICRO_TIME) if self.truncates => Schema::logical(logical::TIME, 0),
            Some(MICRO_TIMESTAMP) if self.truncates => Schema::logical(logical::TIMESTAMP, 0),
            Some(MICRO_TIMESTAMP) if self.is_zoned() => Schema {
                version: Some(1),
                ..Schema::new(SchemaType::String).named(ZONED_TIMESTAMP)
            },
            Some(MICRO_TIME | MICRO_TIMESTAMP) => Schema::clone(read),
            _ => return Arc::clone(read),
        };
        // Without its name, a sink would take one of Debezium's times for a number or a string.
        if !self.truncates {
            schema.parameters.push((NAME_REQUIRED.to_owned(), "true".to_owned()));
        }
        Arc::new(Schema { optional: read.optional, ..schema })
    }

    fn item(&self, read: &Schema, value: Value) -> Value {
        let time_of_day = |ms| {
            let offset_us = self.zone.as_ref().map_or(0, |zone| zone.offset_us(0));
            Value::Date(shift_time_of_day(ms, -offset_us))
        };
        match (self.timestamp_us(read, &value), value) {
            (Some(us), _) if self.truncates || read.is(logical::TIMESTAMP) => {
                Value::Date(us.div_euclid(1000))
            }
            (Some(us), _) if self.is_zoned() => Value::String(zoned_timestamp_text(us, 6)),
            (_, Value::Date(ms)) if read.is(logical::TIME) => time_of_day(ms),
            // A `MicroTime` is not shifted, because sinks write it unchanged.
            (_, Value::Int64(us)) if self.truncates && read.is(MICRO_TIME) => {
                time_of_day(us / 1000)
            }
            (_, value) => value,
        }
    }

    /// Returns true if timestamps are known as instants. A `MicroTimestamp` means a local time.
    fn is_zoned(&self) -> bool {
        self.is_instant || self.zone.is_some()
    }

    /// Returns a timestamp in UTC, or `None` for any other value.
    fn timestamp_us(&self, read: &Schema, value: &Value) -> Option<i64> {
        let us = match value {
            Value::Date(ms) if read.is(logical::TIMESTAMP) => ms.saturating_mul(1000),
            Value::Int64(us) if read.is(MICRO_TIMESTAMP) => *us,
            _ => return None,
        };
        // The smallest and largest numbers represent infinity.
        let is_finite = us.unsigned_abs() / 1000 < i64::MAX.unsigned_abs() / 1000;
        Some(self.zone.as_ref().filter(|_| is_finite).map_or(us, |zone| zone.instant_us(us)))
    }
}

fn is_timestamp(schema: &Schema) -> bool {
    schema.is(logical::TIMESTAMP) || schema.is(MICRO_TIMESTAMP)
}

/// Returns true if a field holds times with only milliseconds, or an array of them.
pub fn has_milliseconds(schema: &Schema) -> bool {
    let schema = schema.element.as_deref().unwrap_or(schema);
    schema.is(logical::TIMESTAMP) || schema.is(logical::TIME)
}

/// Returns true if a field holds times with microseconds, or an array of them.
pub fn has_microseconds(schema: &Schema) -> bool {
    let schema = schema.element.as_deref().unwrap_or(schema);
    schema.is(MICRO_TIMESTAMP) || schema.is(MICRO_TIME)
}

/// Returns true if the text of a time, or of an array of times, has a fraction of a millisecond.
pub fn is_finer_than_milliseconds(raw: &[u8]) -> bool {
    raw.split(|byte| *byte == b'.').skip(1).any(|fraction| {
        fraction.iter().take_while(|byte| byte.is_ascii_digit()).skip(3).any(|digit| *digit != b'0')
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXACT: TimeFormat =
        TimeFormat { epoch: None, truncates: false, is_instant: false, zone: None };

    #[test]
    fn microseconds_are_kept_unless_the_format_truncates() {
        let zone = || Zone::from_name("+01:00");
        let epoch = |setting| TimeFormat { epoch: EpochFormat::from_setting(setting), ..EXACT };
        let instants = || TimeFormat { is_instant: true, ..EXACT };
        let zoned = || TimeFormat { zone: zone(), ..EXACT };
        let truncated = || TimeFormat { truncates: true, ..zoned() };
        let text = |text: &str| Value::String(text.to_owned());
        for (format, read, us, name, expected) in [
            (EXACT, MICRO_TIMESTAMP, -50, MICRO_TIMESTAMP, Value::Int64(-50)),
            (
                instants(),
                MICRO_TIMESTAMP,
                -50,
                ZONED_TIMESTAMP,
                text("1969-12-31T23:59:59.999950Z"),
            ),
            (zoned(), MICRO_TIMESTAMP, 1, ZONED_TIMESTAMP, text("1969-12-31T23:00:00.000001Z")),
            (zoned(), MICRO_TIMESTAMP, i64::MIN, ZONED_TIMESTAMP, text("-infinity")),
            (zoned(), MICRO_TIME, 1, MICRO_TIME, Value::Int64(1)),
            (truncated(), MICRO_TIMESTAMP, -50, logical::TIMESTAMP, Value::Date(-3_600_001)),
            (truncated(), MICRO_TIME, 1999, logical::TIME, Value::Date(23 * 3_600_000 + 1)),
            (epoch("nanos_string"), MICRO_TIMESTAMP, -50, "", text("-50000")),
        ] {
            let read = Arc::new(Schema::new(SchemaType::Int64).named(read));
            assert_eq!(format.schema(&read).name.as_deref().unwrap_or_default(), name);
            let schema = format.schema(&read);
            let is_required = schema.parameters.iter().any(|(name, _)| name == NAME_REQUIRED);
            assert_eq!(is_required, name.starts_with("io.debezium"), "{name}");
            assert_eq!(format.value(&read, Value::Int64(us)), Ok(expected));
        }
        let connect = Schema::logical(logical::TIMESTAMP, 0);
        assert_eq!(epoch("micros_long").value(&connect, Value::Date(2)), Ok(Value::Int64(2000)));
        assert!(epoch("nanos_long").value(&connect, Value::Date(i64::MAX / 1000)).is_err());
    }

    #[test]
    fn fractions_of_a_millisecond_are_found() {
        assert!(is_finer_than_milliseconds(b"{00:00:00.1,00:00:00.000012}"));
        assert!(!is_finer_than_milliseconds(b"2024-02-29 12:34:56.789000+01"));
    }
}
