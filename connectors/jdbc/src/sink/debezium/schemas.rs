//! Reads the schema parameters that describe a field's source column.

use ottla_connect_api::data::Schema;

/// Returns a schema parameter.
pub fn parameter<'a>(schema: &'a Schema, name: &str) -> Option<&'a str> {
    schema.parameters.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
}

/// Returns a schema parameter that is a positive number below Debezium's value for "unbounded".
pub fn size(schema: &Schema, name: &str) -> Option<i32> {
    parameter(schema, name)?.parse().ok().filter(|size| (1..i32::MAX).contains(size))
}

/// Returns the source column's type, or an empty string if the source does not propagate it.
pub fn source_type(schema: &Schema) -> &str {
    parameter(schema, "__debezium.source.column.type").unwrap_or_default()
}

/// Returns the SQL type of a string whose source column has a maximum length.
pub fn bounded_string_type(schema: &Schema) -> Option<String> {
    let length = size(schema, "__debezium.source.column.length")?;
    match source_type(schema) {
        "VARCHAR" | "CHARACTER VARYING" => Some(format!("VARCHAR({length})")),
        "CHAR" | "CHARACTER" | "BPCHAR" => Some(format!("CHAR({length})")),
        _ => None,
    }
}

/// Returns the SQL type of a decimal that declares a precision of at most `precision_max`.
pub fn decimal_type(schema: &Schema, precision_max: i32) -> Option<String> {
    let precision = size(schema, "connect.decimal.precision")?;
    let scale = schema.scale()?;
    (precision <= precision_max && (0..=precision).contains(&scale))
        .then(|| format!("DECIMAL({precision},{scale})"))
}
