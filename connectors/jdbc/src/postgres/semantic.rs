//! Formats Debezium's semantic types (times, decimals, geometries and vectors) for PostgreSQL.
//! Performs no I/O.

use ottla_connect_api::data::{Schema, Value, long_decimal};
use ottla_connectors_common::time;
use ottla_connectors_postgres::source::{geometry, vectors};

/// Column types for Debezium's semantic types.
const TYPES: [(&str, &str); 19] = [
    // The Protobuf converter omits the package by default.
    ("VariableScaleDecimal", "DECIMAL"),
    ("io.debezium.data.VariableScaleDecimal", "DECIMAL"),
    ("io.debezium.time.Date", "DATE"),
    ("io.debezium.time.Time", "TIME"),
    ("io.debezium.time.MicroTime", "TIME"),
    ("io.debezium.time.NanoTime", "TIME"),
    ("io.debezium.time.Timestamp", "TIMESTAMP"),
    ("io.debezium.time.MicroTimestamp", "TIMESTAMP"),
    ("io.debezium.time.NanoTimestamp", "TIMESTAMP"),
    ("io.debezium.time.ZonedTimestamp", "TIMESTAMPTZ"),
    ("io.debezium.time.ZonedTime", "TIMETZ"),
    ("io.debezium.data.geometry.Point", "POINT"),
    ("io.debezium.data.geometry.Line", "LINE"),
    ("io.debezium.data.geometry.Circle", "CIRCLE"),
    // These types require PostGIS or pgvector.
    ("io.debezium.data.geometry.Geometry", "GEOMETRY"),
    ("io.debezium.data.geometry.Geography", "GEOGRAPHY"),
    ("io.debezium.data.DoubleVector", "VECTOR"),
    ("io.debezium.data.FloatVector", "HALFVEC"),
    ("io.debezium.data.SparseDoubleVector", "SPARSEVEC"),
];

/// Column types that receive a temporal value as its raw number.
const NUMBERS: [&str; 8] = [
    "smallint",
    "integer",
    "bigint",
    "numeric",
    "real",
    "double precision",
    "text",
    "character varying",
];

/// Returns the type of a new column for values with this schema.
pub fn type_of(schema: &Schema) -> Option<&'static str> {
    let name = schema.name.as_deref()?;
    TYPES.iter().find(|(known, _)| *known == name).map(|(_, column)| *column)
}

/// Formats a value for a column of this type. Returns `None` if the value has no Debezium semantic
/// type or needs no conversion.
pub fn text(value: &Value, schema: &Schema, column: &str) -> Option<String> {
    if let Some((bytes, scale)) = long_decimal::variable(value) {
        return Some(long_decimal::text(bytes, scale));
    }
    let name = schema.name.as_deref()?.strip_prefix("io.debezium.")?;
    let number = match value {
        Value::Int32(number) => i64::from(*number),
        Value::Int64(number) => *number,
        Value::String(digits) if ["time.MicroTimestamp", "time.NanoTimestamp"].contains(&name) => {
            digits.trim().parse().ok()?
        }
        Value::Struct(shape) if name.starts_with("data.geometry.") => {
            return geometry::text(shape, column);
        }
        Value::String(text) if name == "time.ZonedTimestamp" && !NUMBERS.contains(&column) => {
            return Some(time::zoned_text(text));
        }
        // An array column receives a vector as a plain array.
        _ if name.ends_with("Vector") && !column.ends_with("[]") => return vectors::text(value),
        _ => return None,
    };
    if NUMBERS.contains(&column) {
        return None;
    }
    Some(match name {
        "time.Date" => time::date_text(number),
        "time.Time" => time::clock_text(number.checked_mul(1000)?),
        "time.MicroTime" => time::clock_text(number),
        "time.NanoTime" => time::clock_text(number / 1000),
        // The smallest and largest values represent infinity.
        "time.Timestamp" => time::timestamp_text(number.saturating_mul(1000)),
        "time.MicroTimestamp" => time::timestamp_text(number),
        "time.NanoTimestamp" => time::timestamp_text(number.div_euclid(1000)),
        "time.MicroDuration" => format!("{number} microseconds"),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::data::{Field, SchemaType, Struct};

    use super::*;

    #[test]
    fn times_are_formatted_for_the_column_type() {
        let text = |name: &str, number: i64, column: &str| {
            let schema = Schema::new(SchemaType::Int64).named(&format!("io.debezium.time.{name}"));
            text(&Value::Int64(number), &schema, column)
        };
        for (name, number, expected) in [
            ("Date", 19_782, "2024-02-29"),
            ("Date", -735_160, "0044-03-15 BC"),
            ("Date", 2_146_033_979, "infinity"),
            ("Date", 2_146_033_980, "-infinity"),
            ("MicroTime", 45_296_789_000, "12:34:56.789000"),
            ("Time", 86_400_000, "24:00:00.000000"),
            ("Timestamp", -1, "1969-12-31 23:59:59.999000"),
            ("MicroTimestamp", 1_709_210_096_123_456, "2024-02-29 12:34:56.123456"),
            ("MicroTimestamp", i64::MAX, "infinity"),
            ("Timestamp", i64::MIN.div_euclid(1000), "-infinity"),
            ("MicroDuration", 5, "5 microseconds"),
        ] {
            assert_eq!(text(name, number, "its own").as_deref(), Some(expected), "{name}");
            // A numeric column receives the number.
            assert_eq!(text(name, number, "bigint"), None);
        }
    }

    #[test]
    fn numeric_strings_are_accepted_as_timestamps() {
        let schema = Schema::new(SchemaType::String).named("io.debezium.time.MicroTimestamp");
        let text = |input: &str| text(&Value::String(input.to_owned()), &schema, "timestamp");
        assert_eq!(text("1709210096123456").as_deref(), Some("2024-02-29 12:34:56.123456"));
        assert_eq!(text("2024-02-29"), None, "parsing is left to the database");
    }

    #[test]
    fn times_with_a_zone_have_years_without_a_sign() {
        let schema = Schema::new(SchemaType::String).named("io.debezium.time.ZonedTimestamp");
        let text = |input: &str, column| text(&Value::String(input.to_owned()), &schema, column);
        let column = "timestamp with time zone";
        for (input, expected) in [
            ("2024-02-29T12:34:56.5Z", "2024-02-29T12:34:56.5Z"),
            ("-0043-03-15T00:00:00Z", "0044-03-15T00:00:00Z BC"),
            ("0000-01-01T00:00:00Z", "0001-01-01T00:00:00Z BC"),
            ("+10000-01-01T00:00:00Z", "10000-01-01T00:00:00Z"),
            ("infinity", "infinity"),
            ("-infinity", "-infinity"),
        ] {
            assert_eq!(text(input, column).as_deref(), Some(expected));
        }
        assert_eq!(text("-0043-03-15T00:00:00Z", "text"), None);
    }

    #[test]
    fn numbers_of_any_scale_are_plain() {
        let fields = [
            Field::new("scale", Schema::new(SchemaType::Int32)),
            Field::new("value", Schema::new(SchemaType::Bytes)),
        ];
        for name in ["io.debezium.data.VariableScaleDecimal", "VariableScaleDecimal"] {
            let schema = Schema::structure(fields.to_vec()).named(name);
            let values = vec![Value::Int32(2), Value::Bytes(vec![4, 210].into())];
            let value = Value::Struct(Struct { schema: schema.clone().into(), values });
            assert_eq!(text(&value, &schema, "numeric").as_deref(), Some("12.34"));
            assert_eq!(type_of(&schema), Some("DECIMAL"));
        }
    }
}
