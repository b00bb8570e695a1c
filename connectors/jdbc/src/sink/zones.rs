//! Applies `db.timezone` to record values. Performs no I/O.
//!
//! Dialects write all time values as if they were in UTC. An instant bound for a column without a
//! time zone is therefore converted to local time first, and a local time bound for a column that
//! stores instants is converted to UTC.

use jiff::Timestamp;
use ottla_connect_api::data::{Schema, Value, logical};
use ottla_connectors_common::time::{self, DAY_US};
use ottla_connectors_common::zone::Zone;

use super::dialect::ColumnTimes;
use crate::times::{convert_ms, shift_time_of_day};

/// A `db.timezone` other than UTC, with the settings that depend on it.
#[derive(Clone, Debug)]
pub struct DatabaseZone {
    pub zone: Zone,
    /// `date.timezone=DB_TIMEZONE`
    pub applies_to_dates: bool,
    /// `timestamp.fields.list`: numeric fields that hold instants, although their schema declares a
    /// local time.
    pub instant_fields: Vec<String>,
}

impl DatabaseZone {
    /// Returns the converted value for a field, or `None` if it needs no conversion.
    pub fn convert(
        &self,
        field: &str,
        value: &Value,
        schema: &Schema,
        column: ColumnTimes,
    ) -> Option<Value> {
        if let (Value::Array(items), Some(element)) = (value, &schema.element) {
            let convert = |item: &Value| {
                self.convert(field, item, element, column).unwrap_or_else(|| item.clone())
            };
            return Some(Value::Array(items.iter().map(convert).collect()));
        }
        let is_instant =
            self.instant_fields.iter().any(|name| name == field) && number_of(value).is_some();
        match (column, value) {
            (ColumnTimes::Instants, _) if is_instant => None,
            (ColumnTimes::Instants, _) => self.local_to_utc(value, schema),
            (_, Value::Date(ms)) => self.connect_type_to_local(*ms, schema).map(Value::Date),
            (ColumnTimes::Local, _) if is_instant => {
                convert_number(value, schema, |us| self.zone.local_us(us))
            }
            (ColumnTimes::Local, Value::String(text))
                if schema.is("io.debezium.time.ZonedTimestamp") =>
            {
                let local_us = self.zone.local_us(text.parse::<Timestamp>().ok()?.as_microsecond());
                Some(Value::String(time::timestamp_text(local_us)))
            }
            _ => None,
        }
    }

    fn connect_type_to_local(&self, ms: i64, schema: &Schema) -> Option<i64> {
        if schema.is(logical::TIME) {
            return Some(shift_time_of_day(ms, self.zone.offset_us(0)));
        }
        (self.applies_to_dates || !schema.is(logical::DATE))
            .then(|| convert_ms(ms, |us| self.zone.local_us(us)))
    }

    fn local_to_utc(&self, value: &Value, schema: &Schema) -> Option<Value> {
        let local_us = match value {
            Value::Date(ms) if schema.is(logical::DATE) => {
                let ms = self.connect_type_to_local(*ms, schema).unwrap_or(*ms);
                ms.checked_mul(1000)?.div_euclid(DAY_US).checked_mul(DAY_US)?
            }
            Value::Int32(days) if schema.is("io.debezium.time.Date") => {
                i64::from(*days).checked_mul(DAY_US)?
            }
            Value::String(text) => time::local_timestamp_us(text)?,
            _ => return convert_number(value, schema, |us| self.zone.instant_us(us)),
        };
        Some(Value::String(time::timestamp_text(self.zone.instant_us(local_us))))
    }
}

fn number_of(value: &Value) -> Option<i64> {
    match value {
        Value::Int64(number) => Some(*number),
        Value::String(digits) => digits.trim().parse().ok(),
        _ => None,
    }
}

/// Converts a numeric Debezium timestamp, preserving its unit.
fn convert_number(
    value: &Value,
    schema: &Schema,
    convert_us: impl Fn(i64) -> i64,
) -> Option<Value> {
    let number = number_of(value)?;
    let converted = match schema.name.as_deref()?.strip_prefix("io.debezium.time.")? {
        "Timestamp" => convert_ms(number, convert_us),
        "MicroTimestamp" => convert_us(number),
        "NanoTimestamp" => convert_us(number.div_euclid(1000)).checked_mul(1000)?,
        _ => return None,
    };
    Some(Value::Int64(converted))
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::data::SchemaType;

    use super::*;

    const HOUR_MS: i64 = 3_600_000;

    #[test]
    fn instants_become_local_times_and_local_times_become_instants() {
        let zone = DatabaseZone {
            zone: Zone::from_name("America/New_York").unwrap(),
            applies_to_dates: false,
            instant_fields: vec!["listed".to_owned()],
        };
        let debezium =
            |name| Schema::new(SchemaType::Int64).named(&format!("io.debezium.time.{name}"));
        let connect = |name| Schema::logical(name, 0);
        let text = |text: &str| Value::String(text.to_owned());
        let plain = Schema::new(SchemaType::String);
        // Each case has a field, its schema and value, and the expected output for a local-time
        // column and an instant column.
        for (field, schema, value, local, instant) in [
            (
                "f",
                connect(logical::TIMESTAMP),
                Value::Date(0),
                Some(Value::Date(-5 * HOUR_MS)),
                None,
            ),
            ("f", connect(logical::TIME), Value::Date(0), Some(Value::Date(19 * HOUR_MS)), None),
            (
                "f",
                connect(logical::DATE),
                Value::Date(0),
                None,
                Some(text("1970-01-01 05:00:00.000000")),
            ),
            ("f", debezium("Timestamp"), Value::Int64(0), None, Some(Value::Int64(5 * HOUR_MS))),
            (
                "listed",
                debezium("MicroTimestamp"),
                Value::Int64(0),
                Some(Value::Int64(-5000 * HOUR_MS)),
                None,
            ),
            (
                "f",
                debezium("ZonedTimestamp"),
                text("2024-07-01T12:00:00Z"),
                Some(text("2024-07-01 08:00:00.000000")),
                None,
            ),
            (
                "f",
                plain.clone(),
                text("2024-07-01 12:00:00"),
                None,
                Some(text("2024-07-01 16:00:00.000000")),
            ),
            ("f", plain, text("2024-07-01 12:00:00+02"), None, None),
        ] {
            assert_eq!(zone.convert(field, &value, &schema, ColumnTimes::Local), local, "{value}");
            assert_eq!(
                zone.convert(field, &value, &schema, ColumnTimes::Instants),
                instant,
                "{value}"
            );
        }
        let dates = DatabaseZone { applies_to_dates: true, ..zone };
        let day = dates.convert("f", &Value::Date(0), &connect(logical::DATE), ColumnTimes::Local);
        assert_eq!(day, Some(Value::Date(-5 * HOUR_MS)));
    }
}
