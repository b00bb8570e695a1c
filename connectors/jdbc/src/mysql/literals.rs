//! Formats values as SQL literals for a given column type. Performs no I/O.

use std::ops::RangeInclusive;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::{Schema, SchemaType, Struct, Value, logical, long_decimal};
use ottla_connect_api::json::Json;
use ottla_connectors_common::time::{self, DAY_US};
use ottla_connectors_mysql::client::{push_bytes, quoted_text};

use super::types::{BITS, base};

/// The years 1 to 9999, in days since the Unix epoch.
const DAYS: RangeInclusive<i64> = -719_162..=2_932_896;
/// PostGIS flag in the geometry type indicating that an SRID follows.
const HAS_SRID: u32 = 0x2000_0000;

/// A value before it is quoted.
enum Plain {
    Number(String),
    Text(String),
    Bytes(Vec<u8>),
}

/// Formats a value for a column of type `kind`; `None` represents null.
///
/// # Errors
/// The value cannot be stored in a column.
pub fn literal(value: &Value, schema: &Schema, kind: &str) -> Result<Option<String>, ConnectError> {
    let kind = base(kind);
    Ok(plain(value, schema, kind)?.map(|plain| match plain {
        // When compared with a number, the strings `5` and `05` would match the same key, and an
        // ENUM would treat the number as an index.
        Plain::Number(number)
            if kind.ends_with("char") || kind.ends_with("text") || kind == "enum" =>
        {
            quoted_text(&number)
        }
        Plain::Number(number) => number,
        // The server interprets a TIMESTAMP in the session's time zone.
        Plain::Text(text) if kind == "timestamp" && time::local_timestamp_us(&text).is_some() => {
            format!("CONVERT_TZ({},'+00:00',@@time_zone)", quoted_text(&text))
        }
        Plain::Text(text) => quoted_text(&text),
        Plain::Bytes(bytes) => {
            let mut sql = String::new();
            push_bytes(&mut sql, &bytes);
            sql
        }
    }))
}

fn plain(value: &Value, schema: &Schema, kind: &str) -> Result<Option<Plain>, ConnectError> {
    if let Some(time) = time_text(value, schema, kind) {
        return Ok(Some(Plain::Text(time?)));
    }
    let unsupported =
        || ConnectError::connect(format!("Unsupported source data type: {}", schema.kind.name()));
    Ok(Some(match value {
        Value::Null => return Ok(None),
        Value::Int8(number) => Plain::Number(number.to_string()),
        Value::Int16(number) => Plain::Number(number.to_string()),
        Value::Int32(number) => Plain::Number(number.to_string()),
        Value::Int64(number) => Plain::Number(number.to_string()),
        // The server parses a double, and the shortest representation of the largest float would
        // then be out of range for FLOAT.
        Value::Float32(number) if kind == "float" => float(f64::from(*number))?,
        Value::Float32(number) => float(number.to_string().parse().unwrap_or(f64::NAN))?,
        Value::Float64(number) => float(*number)?,
        Value::Boolean(flag) => Plain::Number(u8::from(*flag).to_string()),
        Value::String(text) => Plain::Text(text.clone()),
        // Avoid an exponent, which would make the literal a double.
        Value::Decimal(number) => {
            Plain::Number(long_decimal::text(&number.to_bytes(), number.scale))
        }
        Value::Bytes(bytes) if schema.is(logical::DECIMAL) => {
            Plain::Number(long_decimal::text(bytes, schema.scale().unwrap_or(0)))
        }
        // Debezium stores the least significant bits first.
        Value::Bytes(bytes) if schema.is(BITS) && kind == "bit" && bytes.len() <= 8 => {
            let number =
                bytes.iter().rev().fold(0_u64, |number, byte| (number << 8) | u64::from(*byte));
            Plain::Number(number.to_string())
        }
        Value::Bytes(bytes) => Plain::Bytes(bytes.to_vec()),
        Value::Array(items) => Plain::Text(array(items, schema)?),
        Value::Struct(parts) => match long_decimal::variable(value) {
            Some((bytes, scale)) => Plain::Number(long_decimal::text(bytes, scale)),
            None => structure(parts, schema).ok_or_else(unsupported)?,
        },
        Value::Map(entries) => Plain::Text(object(entries).ok_or_else(unsupported)?),
        Value::Date(_) => return Err(unsupported()),
    }))
}

fn float(number: f64) -> Result<Plain, ConnectError> {
    if !number.is_finite() {
        return Err(ConnectError::data(format!("MySQL cannot store the number {number}")));
    }
    // Debug formatting uses an exponent for very large and very small numbers.
    Ok(Plain::Number(format!("{number:?}")))
}

/// Formats a date or time. Returns `None` for other values, and for Debezium's temporal types if
/// the column is numeric or textual.
fn time_text(value: &Value, schema: &Schema, kind: &str) -> Option<Result<String, ConnectError>> {
    if let Value::Date(ms) = value {
        let us = ms.saturating_mul(1000);
        let text = match schema.name.as_deref() {
            Some(logical::DATE) => return Some(date(us.div_euclid(DAY_US))),
            Some(logical::TIME) => Ok(clock(us)),
            _ => timestamp(us),
        };
        // Drop the microsecond digits, because the value has only millisecond precision.
        return Some(text.map(|text| text[..text.len() - 3].to_owned()));
    }
    let name = schema.name.as_deref()?.strip_prefix("io.debezium.time.")?;
    if !["date", "time", "datetime", "timestamp"].contains(&kind) {
        return None;
    }
    let number = match value {
        Value::Int32(number) => i64::from(*number),
        Value::Int64(number) => *number,
        // MariaDB does not accept time zones in literals.
        Value::String(text) if name.starts_with("Zoned") => {
            return Some(Ok(text.strip_suffix('Z')?.replace('T', " ")));
        }
        Value::String(digits) => digits.trim().parse().ok()?,
        _ => return None,
    };
    Some(match name {
        "Date" => date(number),
        "Time" => Ok(clock(number.saturating_mul(1000))),
        "MicroTime" | "MicroDuration" => Ok(clock(number)),
        "NanoTime" => Ok(clock(number / 1000)),
        "Timestamp" => timestamp(number.saturating_mul(1000)),
        "MicroTimestamp" => timestamp(number),
        "NanoTimestamp" => timestamp(number.div_euclid(1000)),
        _ => return None,
    })
}

fn date(days: i64) -> Result<String, ConnectError> {
    if DAYS.contains(&days) {
        Ok(time::date_text(days))
    } else {
        Err(ConnectError::data("MySQL cannot store dates outside the years 1 to 9999"))
    }
}

fn timestamp(us: i64) -> Result<String, ConnectError> {
    Ok(format!("{} {}", date(us.div_euclid(DAY_US))?, clock(us.rem_euclid(DAY_US))))
}

/// MySQL's times are durations: they may be negative, or longer than a day.
fn clock(us: i64) -> String {
    format!("{}{}", if us < 0 { "-" } else { "" }, time::clock_text(us.saturating_abs()))
}

/// Formats an array as JSON.
fn array(items: &[Value], schema: &Schema) -> Result<String, ConnectError> {
    let unknown = Schema::optional(SchemaType::String);
    let element = schema.element.as_deref().unwrap_or(&unknown);
    let item = |item: &Value| {
        Ok(match (item, plain(item, element, "datetime")?) {
            (_, None) => "null".to_owned(),
            (Value::Boolean(flag), _) => flag.to_string(),
            (_, Some(Plain::Number(text))) | (Value::Array(_), Some(Plain::Text(text))) => text,
            (_, Some(Plain::Text(text))) => Json::String(text).to_string(),
            (_, Some(Plain::Bytes(_))) => {
                return Err(ConnectError::connect("Unsupported source data type: ARRAY of BYTES"));
            }
        })
    };
    let items = items.iter().map(item).collect::<Result<Vec<String>, ConnectError>>()?;
    Ok(format!("[{}]", items.join(",")))
}

/// Formats a map of strings as JSON.
fn object(entries: &[(Value, Value)]) -> Option<String> {
    let member = |(key, value): &(Value, Value)| {
        let value = if value.is_null() { Json::Null } else { value.as_str()?.into() };
        Some((key.as_str()?.to_owned(), value))
    };
    Some(Json::Object(entries.iter().map(member).collect::<Option<_>>()?).to_string())
}

/// Converts a geometry.
fn structure(parts: &Struct, schema: &Schema) -> Option<Plain> {
    let name = schema.name.as_deref()?.strip_prefix("io.debezium.data.")?;
    match parts.get("wkb") {
        Some(Value::Bytes(binary)) if name.starts_with("geometry.") => {
            let srid = if let Some(Value::Int32(srid)) = parts.get("srid") { *srid } else { 0 };
            geometry(srid, binary).map(Plain::Bytes)
        }
        _ => None,
    }
}

/// Encodes a geometry in the server's internal format: the SRID followed by well-known binary.
/// Using a conversion function would make MySQL swap the axes.
fn geometry(srid: i32, binary: &[u8]) -> Option<Vec<u8>> {
    let (order, rest) = binary.split_first()?;
    let (kind, rest) = rest.split_first_chunk::<4>()?;
    let (kind, rest) = match u32::from_le_bytes(*kind) {
        number if *order == 1 && number & HAS_SRID != 0 => {
            ((number & !HAS_SRID).to_le_bytes(), rest.get(4..)?)
        }
        _ => (*kind, rest),
    };
    Some([&srid.to_le_bytes()[..], &[*order], &kind, rest].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_formatted_for_the_column_type() {
        let sql = |name: &str, value: Value, kind: &str| {
            let schema = Schema::new(SchemaType::Int64).named(&format!("io.debezium.time.{name}"));
            literal(&value, &schema, kind).ok().flatten().unwrap_or_default()
        };
        let text = |text: &str| Value::String(text.to_owned());
        for (name, value, kind, expected) in [
            ("Date", Value::Int32(-719_162), "date", "'0001-01-01'"),
            ("Date", Value::Int32(2_932_896), "date", "'9999-12-31'"),
            ("Date", Value::Int32(2_932_897), "date", ""),
            ("Date", Value::Int32(19_782), "int(11)", "19782"),
            ("MicroTime", Value::Int64(-3_020_399_000_001), "time(6)", "'-838:59:59.000001'"),
            ("Timestamp", Value::Int64(-1), "datetime(3)", "'1969-12-31 23:59:59.999000'"),
            ("MicroTimestamp", Value::Int64(i64::MAX), "datetime(6)", ""),
            ("ZonedTimestamp", text("2024-02-29T12:34:56Z"), "datetime", "'2024-02-29 12:34:56'"),
            ("ZonedTime", text("10:34:56.5Z"), "time(6)", "'10:34:56.5'"),
        ] {
            assert_eq!(sql(name, value, kind), expected, "{name}");
        }
    }

    #[test]
    fn numbers_keep_their_digits_and_arrays_are_json() {
        let any = Schema::new(SchemaType::Int32);
        let sql =
            |value: Value, kind| literal(&value, &any, kind).ok().flatten().unwrap_or_default();
        let small = format!("0.{}1", "0".repeat(29));
        assert_eq!(sql(long_decimal::value(&small, 30).expect("a number"), "decimal"), small);
        assert_eq!(sql(Value::Int32(5), "varchar(9)"), "'5'");
        assert_eq!(sql(Value::Float32(0.1), "double"), "0.1");
        assert_eq!(sql(Value::Float64(f64::NAN), "double"), "");
        let items = [
            Value::Boolean(true),
            Value::Null,
            Value::Array(vec![Value::Int32(1)]),
            Value::String("a".to_owned()),
        ];
        assert_eq!(array(&items, &any).as_deref(), Ok(r#"[true,null,[1],"a"]"#));
    }

    #[test]
    fn shapes_of_postgis_lose_their_second_system() {
        let stored = vec![0xe6, 0x10, 0, 0, 1, 1, 0, 0, 0, 7];
        assert_eq!(geometry(4326, &[1, 1, 0, 0, 0, 7]), Some(stored.clone()));
        assert_eq!(geometry(4326, &[1, 1, 0, 0, 0x20, 0xe6, 0x10, 0, 0, 7]), Some(stored));
        assert_eq!(geometry(0, &[1, 1]), None);
    }
}
