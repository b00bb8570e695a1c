//! The column types that Debezium's sink creates where they differ from Confluent's. Performs no
//! I/O.

use ottla_connect_api::data::{Schema, SchemaType, logical};

use crate::sink::SinkColumn;
use crate::sink::debezium::schemas;

/// Maximum precision of a `DECIMAL` column.
const PRECISION_MAX: i32 = 65;

/// Returns the SQL type for a new column.
pub fn type_of(column: &SinkColumn) -> Option<String> {
    let schema = &column.schema;
    let name = match (schema.name.as_deref().unwrap_or_default(), schema.kind) {
        (logical::TIME | "io.debezium.time.Time", _) => "TIME(6)",
        (logical::TIMESTAMP | "io.debezium.time.Timestamp", _) => "DATETIME(6)",
        (logical::DECIMAL, _) => return schemas::decimal_type(schema, PRECISION_MAX),
        ("io.debezium.data.Enum", _) => return with_labels("ENUM", schema),
        ("io.debezium.data.EnumSet", _) => return with_labels("SET", schema),
        ("", SchemaType::String) if !column.is_key => {
            return Some(schemas::bounded_string_type(schema)? + " CHARACTER SET utf8mb4");
        }
        (_, SchemaType::Boolean) => "BOOLEAN",
        (_, SchemaType::Map) => "JSON",
        _ => return None,
    };
    Some(name.to_owned())
}

/// Builds an `ENUM` or `SET` type. Labels with escapes are ambiguous, so they are stored as text.
fn with_labels(kind: &str, schema: &Schema) -> Option<String> {
    let labels =
        schemas::parameter(schema, "allowed").filter(|labels| !labels.contains(['\\', '\'']))?;
    Some(format!("{kind}('{}') CHARACTER SET utf8mb4", labels.replace(',', "','")))
}
