//! Reads ISO 8601 timestamps, and Debezium's timestamps, which can be more precise than Connect's.

use ottla_java::date_pattern::Pattern;

use super::calendar::DAY_MS;
use super::schema::Schema;
use super::value::Value;

/// Name of a date in days since the Unix epoch.
pub const DATE: &str = "io.debezium.time.Date";
/// Name of a local timestamp in milliseconds since the Unix epoch.
pub const MILLI_TIMESTAMP: &str = "io.debezium.time.Timestamp";
/// Name of a local timestamp in microseconds since the Unix epoch.
pub const MICRO_TIMESTAMP: &str = "io.debezium.time.MicroTimestamp";
/// Name of a time in microseconds since midnight.
pub const MICRO_TIME: &str = "io.debezium.time.MicroTime";
/// Name of an ISO 8601 timestamp with an offset.
pub const ZONED_TIMESTAMP: &str = "io.debezium.time.ZonedTimestamp";
/// Nanoseconds per millisecond.
pub const MS_NS: i128 = 1_000_000;

/// Returns one of Debezium's dates or times in nanoseconds since the Unix epoch, or `None` for any
/// other value. A date or a local timestamp is read as UTC, and a time falls on the first day of 1970.
pub fn epoch_ns(schema: &Schema, value: &Value) -> Option<i128> {
    match (schema.name.as_deref()?.strip_prefix("io.debezium.time.")?, value) {
        ("Date", Value::Int32(days)) => Some(i128::from(*days) * i128::from(DAY_MS) * MS_NS),
        ("Time", Value::Int32(ms)) => Some(i128::from(*ms) * MS_NS),
        ("Timestamp", Value::Int64(ms)) => Some(i128::from(*ms) * MS_NS),
        ("MicroTimestamp" | "MicroTime", Value::Int64(us)) => Some(i128::from(*us) * 1000),
        ("NanoTimestamp" | "NanoTime", Value::Int64(ns)) => Some(i128::from(*ns)),
        ("ZonedTimestamp", Value::String(text)) => parse_ns(text),
        _ => None,
    }
}

/// Like [`epoch_ns`], but rounds down to milliseconds.
pub fn epoch_ms(schema: &Schema, value: &Value) -> Option<i64> {
    epoch_ns(schema, value)?.div_euclid(MS_NS).try_into().ok()
}

/// Parses an ISO 8601 timestamp to nanoseconds since the Unix epoch. The zone is required; the
/// fraction is optional and may have any length.
pub fn parse_ns(text: &str) -> Option<i128> {
    let (seconds, rest) = text.split_once('.').unwrap_or((text, ""));
    let zone = rest.trim_start_matches(|digit: char| digit.is_ascii_digit());
    let fraction_ns: i128 = format!("{:0<9.9}", &rest[..rest.len() - zone.len()]).parse().ok()?;
    let pattern = Pattern::new("uuuu-MM-dd'T'HH:mm:ssX").ok()?;
    let whole_ms = pattern.parse(&format!("{seconds}{zone}")).ok()?.utc_ms()?;
    Some(i128::from(whole_ms) * MS_NS + fraction_ns)
}
