//! Represents timestamps with their microseconds, which Kafka Connect's types lack. Performs no I/O.

use ottla_connect_api::data::{Schema, SchemaType, Value, logical};

/// The setting that selects the representation.
pub const GRANULARITY: &str = "timestamp.granularity";

/// A representation of timestamps as the time since 1970.
#[derive(Clone, Copy, Debug)]
pub struct EpochFormat {
    units_per_us: i128,
    pub kind: SchemaType,
}

impl EpochFormat {
    /// Reads a validated setting. Returns `None` for Kafka Connect's `Timestamp`.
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

    /// Converts a timestamp that was read from `raw` and rounded down to `ms`.
    pub fn value(self, ms: i64, raw: &[u8]) -> Result<Value, String> {
        // The smallest and largest numbers of microseconds represent infinity.
        let us = ms.saturating_mul(1000).saturating_add(dropped_us(raw).sum());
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

/// Returns true if a field holds times with only milliseconds, or an array of them.
pub fn has_milliseconds(schema: &Schema) -> bool {
    let schema = schema.element.as_deref().unwrap_or(schema);
    schema.is(logical::TIMESTAMP) || schema.is(logical::TIME)
}

/// Returns the microseconds after the last whole millisecond, for each fraction in a time or an
/// array of times.
pub fn dropped_us(raw: &[u8]) -> impl Iterator<Item = i64> {
    raw.split(|byte| *byte == b'.').skip(1).map(|fraction| {
        let digits = fraction.iter().take_while(|byte| byte.is_ascii_digit()).skip(3);
        digits.zip([100, 10, 1]).map(|(digit, us)| i64::from(digit - b'0') * us).sum()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn microseconds_are_restored_from_the_text() {
        let value = |setting, ms, raw: &str| {
            EpochFormat::from_setting(setting).unwrap().value(ms, raw.as_bytes()).ok()
        };
        assert_eq!(value("micros_long", -1, "23:59:59.99995+00"), Some(Value::Int64(-50)));
        assert_eq!(value("nanos_string", 1500, "1.5"), Some(Value::String("1500000000".into())));
        assert_eq!(value("nanos_long", i64::MAX / 1000, "infinity"), None);
        assert!(dropped_us(b"{00:00:00.1,00:00:00.000012}").eq([0, 12]));
    }
}
