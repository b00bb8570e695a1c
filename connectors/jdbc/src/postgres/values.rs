//! Chooses the types of new columns and formats values for PostgreSQL. Performs no I/O.

use std::ops::Range;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::calendar::DAY_MS;
use ottla_connect_api::data::{Schema, SchemaType, Value, logical, long_decimal};
use ottla_connectors_common::hex::to_hex;
use ottla_connectors_common::time;

use super::{literals, semantic};
use crate::sink::ColumnTimes;

/// Magnitudes of milliseconds that overflow as microseconds. Sources use the numbers on both sides
/// of this range for infinity.
const OVERFLOWING_MS: Range<u64> = i64::MAX as u64 / 1000 + 2..9_223_372_036_825_200_000;

/// Returns the SQL type for a new column.
pub fn type_of(schema: &Schema) -> Option<String> {
    if let Some(name) = semantic::type_of(schema) {
        return Some(name.to_owned());
    }
    let name = match schema.name.as_deref() {
        Some(logical::DECIMAL) => "DECIMAL",
        Some(logical::DATE) => "DATE",
        Some(logical::TIME) => "TIME",
        Some(logical::TIMESTAMP) => "TIMESTAMP",
        _ => match schema.kind {
            SchemaType::Int8 | SchemaType::Int16 => "SMALLINT",
            SchemaType::Int32 => "INT",
            SchemaType::Int64 => "BIGINT",
            SchemaType::Float32 => "REAL",
            SchemaType::Float64 => "DOUBLE PRECISION",
            SchemaType::Boolean => "BOOLEAN",
            SchemaType::String => "TEXT",
            SchemaType::Bytes => "BYTEA",
            SchemaType::Array => return Some(format!("{}[]", type_of(schema.element.as_ref()?)?)),
            SchemaType::Map | SchemaType::Struct => return None,
        },
    };
    Some(name.to_owned())
}

/// Returns the kind of time values that a column stores, given its type name from the catalog or
/// from [`type_of`].
pub fn times_of(column: &str) -> ColumnTimes {
    match column.trim_end_matches("[]") {
        "timestamp with time zone" | "timestamptz" | "time with time zone" | "timetz" => {
            ColumnTimes::Instants
        }
        "timestamp without time zone"
        | "timestamp"
        | "time without time zone"
        | "time"
        | "date" => ColumnTimes::Local,
        _ => ColumnTimes::Other,
    }
}

/// Appends the UTC offset to a timestamp, date or time, which PostgreSQL would otherwise interpret
/// in the session's zone.
pub fn in_utc(text: &str) -> String {
    let (time, era) = text.strip_suffix(" BC").map_or((text, ""), |time| (time, " BC"));
    if time.ends_with("infinity") { text.to_owned() } else { format!("{time} +00{era}") }
}

/// Formats a value for a column of this type; `None` represents null.
///
/// # Errors
/// The value cannot be stored in a column.
pub fn text(value: &Value, schema: &Schema, column: &str) -> Result<Option<String>, ConnectError> {
    let Some(text) = plain_text(value, schema, column)? else { return Ok(None) };
    if times_of(column) != ColumnTimes::Instants {
        return Ok(Some(text));
    }
    let is_time_of_day = || text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b':' | b'.'));
    let lacks_offset = match value {
        Value::Array(_) => false,
        // Only a string that the user supplied may have an offset. A string converted from a number
        // never does.
        Value::String(input) if *input == text || schema.is("io.debezium.time.ZonedTimestamp") => {
            time::local_timestamp_us(&text).is_some() || is_time_of_day()
        }
        _ => true,
    };
    Ok(Some(if lacks_offset { in_utc(&text) } else { text }))
}

fn plain_text(
    value: &Value,
    schema: &Schema,
    column: &str,
) -> Result<Option<String>, ConnectError> {
    if overflows(value, schema, column) {
        return Err(ConnectError::data("the timestamp is out of range; hint: check its unit"));
    }
    if let Some(text) =
        literals::text(value, schema, column).or_else(|| semantic::text(value, schema, column))
    {
        return Ok(Some(text));
    }
    // Drop the microsecond digits, because the value has only millisecond precision.
    let in_ms = |text: String| text.strip_suffix("000").map(str::to_owned).unwrap_or(text);
    let float = |number: f64, text: String| match number {
        _ if number.is_nan() => "NaN".to_owned(),
        _ if number.is_infinite() => if number > 0.0 { "Infinity" } else { "-Infinity" }.to_owned(),
        _ => text,
    };
    Ok(Some(match value {
        Value::Null => return Ok(None),
        Value::Int8(number) => number.to_string(),
        Value::Int16(number) => number.to_string(),
        Value::Int32(number) => number.to_string(),
        Value::Int64(number) => number.to_string(),
        // Avoid an exponent, which integer columns do not accept.
        Value::Float32(number) => float(f64::from(*number), number.to_string()),
        Value::Float64(number) => float(*number, number.to_string()),
        Value::Boolean(flag) => flag.to_string(),
        Value::String(text) => text.clone(),
        Value::Bytes(bytes) if schema.is(logical::DECIMAL) => {
            long_decimal::text(bytes, schema.scale().unwrap_or(0))
        }
        Value::Bytes(bytes) => {
            let digits = to_hex(bytes);
            format!("\\x{digits}")
        }
        Value::Decimal(decimal) => decimal.to_string(),
        Value::Date(ms) if schema.is(logical::DATE) => time::date_text(ms.div_euclid(DAY_MS)),
        Value::Date(ms) if schema.is(logical::TIME) => {
            in_ms(time::clock_text(ms.saturating_mul(1000)))
        }
        Value::Date(ms) => in_ms(time::timestamp_text(ms.saturating_mul(1000))),
        Value::Array(items) => {
            let element = schema.element.as_deref();
            let unknown = Schema::optional(SchemaType::String);
            let item = |item: &Value| -> Result<String, ConnectError> {
                Ok(match text(item, element.unwrap_or(&unknown), column.trim_end_matches("[]"))? {
                    None => "NULL".to_owned(),
                    Some(inner) if matches!(item, Value::Array(_)) => inner,
                    Some(inner) => {
                        format!("\"{}\"", inner.replace('\\', "\\\\").replace('"', "\\\""))
                    }
                })
            };
            let items = items.iter().map(item).collect::<Result<Vec<String>, ConnectError>>()?;
            format!("{{{}}}", items.join(","))
        }
        Value::Map(_) | Value::Struct(_) => {
            return Err(ConnectError::connect(format!(
                "Unsupported source data type: {}",
                schema.kind.name()
            )));
        }
    }))
}

/// Returns true if a finite timestamp would be written as infinity.
fn overflows(value: &Value, schema: &Schema, column: &str) -> bool {
    match value {
        Value::Date(ms) => OVERFLOWING_MS.contains(&ms.unsigned_abs()),
        Value::Int64(ms) => {
            OVERFLOWING_MS.contains(&ms.unsigned_abs())
                && schema.is("io.debezium.time.Timestamp")
                && times_of(column) != ColumnTimes::Other
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn values_use_postgresql_text_format() {
        let read =
            |value: Value, schema: Schema| text(&value, &schema, "").expect("a valid column value");
        let some = |text: &str| Some(text.to_owned());
        let plain = || Schema::new(SchemaType::String);
        assert_eq!(read(Value::Float64(f64::NEG_INFINITY), plain()), some("-Infinity"));
        assert_eq!(read(Value::Bytes(vec![1, 255].into()), plain()), some("\\x01ff"));
        assert_eq!(read(Value::Date(0), Schema::logical(logical::DATE, 0)), some("1970-01-01"));
        assert_eq!(
            read(Value::Date(1_001), Schema::logical(logical::TIMESTAMP, 0)),
            some("1970-01-01 00:00:01.001")
        );
        assert_eq!(
            read(Value::Date(-735_160 * DAY_MS), Schema::logical(logical::DATE, 0)),
            some("0044-03-15 BC")
        );
        let items = vec![Value::String("a\"b".to_owned()), Value::Null];
        let list = Schema::array(Arc::new(Schema::optional(SchemaType::String)));
        assert_eq!(type_of(&list).as_deref(), Some("TEXT[]"));
        assert_eq!(read(Value::Array(items), list), some(r#"{"a\"b",NULL}"#));
        assert!(text(&Value::Map(Vec::new()), &plain(), "").is_err());
        assert_eq!(read(Value::Float64(2.0), plain()), some("2"));
    }

    #[test]
    fn a_timestamp_that_overflows_is_an_error_but_infinity_is_not() {
        let schema = Schema::logical(logical::TIMESTAMP, 0);
        let read = |ms| text(&Value::Date(ms), &schema, "timestamp").ok().flatten();
        assert_eq!(read(1_700_000_000_000_000_000), None);
        for ms in [i64::MAX / 1000, i64::MIN.div_euclid(1000), -9_223_372_036_832_400_000] {
            assert!(read(ms).is_some_and(|text| text.ends_with("infinity")), "{ms}");
        }
    }
}
