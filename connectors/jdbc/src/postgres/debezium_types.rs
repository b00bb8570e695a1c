//! The column types that Debezium's sink creates where they differ from Confluent's. Performs no
//! I/O.

use ottla_connect_api::data::{Schema, SchemaType, logical};

use super::values;
use crate::sink::debezium::schemas;

/// Maximum declared precision of a `numeric` column.
const PRECISION_MAX: i32 = 1000;

/// Propagated source types that are created as they are.
const SOURCE_TYPES: [&str; 15] = [
    "JSONB",
    "HSTORE",
    "CITEXT",
    "INET",
    "CIDR",
    "MACADDR",
    "MACADDR8",
    "OID",
    "XML",
    "INT4RANGE",
    "INT8RANGE",
    "NUMRANGE",
    "TSRANGE",
    "TSTZRANGE",
    "DATERANGE",
];

/// Returns the SQL type for a new column.
pub fn type_of(schema: &Schema) -> Option<String> {
    let source_type = schemas::source_type(schema);
    let name = match (schema.name.as_deref().unwrap_or_default(), schema.kind) {
        _ if SOURCE_TYPES.contains(&source_type) => source_type,
        ("io.debezium.data.Json", _) => "JSON",
        ("io.debezium.data.Uuid", _) => "UUID",
        ("io.debezium.data.Xml", _) => "XML",
        ("io.debezium.data.Ltree", _) => "LTREE",
        ("io.debezium.data.Tsvector", _) => "TSVECTOR",
        ("io.debezium.time.MicroDuration", _) => "INTERVAL",
        ("io.debezium.data.Bits", _) => match schemas::size(schema, "length") {
            Some(length) if source_type == "VARBIT" => return Some(format!("VARBIT({length})")),
            Some(length) => return Some(format!("BIT({length})")),
            None => "VARBIT",
        },
        (logical::DECIMAL, _) => return schemas::decimal_type(schema, PRECISION_MAX),
        ("", SchemaType::String) => return schemas::bounded_string_type(schema),
        ("", SchemaType::Array) => return Some(type_of(schema.element.as_ref()?)? + "[]"),
        (_, SchemaType::Map) => "HSTORE",
        _ => {
            let time = values::type_of(schema)
                .filter(|name| name.starts_with("TIME") && !name.ends_with("[]"))?;
            return Some(time + "(6)");
        }
    };
    Some(name.to_owned())
}
