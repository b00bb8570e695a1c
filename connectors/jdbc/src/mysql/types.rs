//! Types of the columns that the sink creates. Performs no I/O.

use ottla_connect_api::data::{Schema, SchemaType, logical};

use crate::precision::{Precision, type_argument};
use crate::sink::SinkColumn;

/// Maximum length of a string key column, in characters.
const KEY_LENGTH: usize = 255;
/// Maximum total length of the string key columns, in characters. InnoDB allows 3,072 bytes at four
/// bytes per character, and some room is left for numeric columns.
const KEYS_LENGTH: usize = 720;
/// Maximum length of a `BIT` column.
const BITS_MAX: u32 = 64;

/// Column types for Kafka Connect's and Debezium's logical types.
const NAMED: [(&str, &str); 19] = [
    (logical::DATE, "DATE"),
    (logical::TIME, "TIME(3)"),
    (logical::TIMESTAMP, "DATETIME(3)"),
    ("io.debezium.time.Date", "DATE"),
    ("io.debezium.time.Year", "YEAR"),
    ("io.debezium.time.Time", "TIME(3)"),
    ("io.debezium.time.MicroTime", "TIME(6)"),
    ("io.debezium.time.NanoTime", "TIME(6)"),
    ("io.debezium.time.ZonedTime", "TIME(6)"),
    ("io.debezium.time.Timestamp", "DATETIME(3)"),
    ("io.debezium.time.MicroTimestamp", "DATETIME(6)"),
    ("io.debezium.time.NanoTimestamp", "DATETIME(6)"),
    // The TIMESTAMP range ends in 2038.
    ("io.debezium.time.ZonedTimestamp", "DATETIME(6)"),
    ("io.debezium.data.VariableScaleDecimal", "DECIMAL(65,30)"),
    // The Protobuf converter omits the package by default.
    ("VariableScaleDecimal", "DECIMAL(65,30)"),
    ("io.debezium.data.Json", "JSON"),
    ("io.debezium.data.geometry.Point", "POINT"),
    ("io.debezium.data.geometry.Geometry", "GEOMETRY"),
    ("io.debezium.data.geometry.Geography", "GEOMETRY"),
];

/// Name of Debezium's bit string type.
pub const BITS: &str = "io.debezium.data.Bits";

/// Returns the SQL type for a new column. `all` lists every column of the table, and `collation`
/// applies to string key columns.
pub fn type_of(column: &SinkColumn, all: &[SinkColumn], collation: &str) -> Option<String> {
    let schema = &column.schema;
    if let Some(fixed) = fixed_type(schema) {
        return Some(fixed);
    }
    // TEXT and BLOB columns cannot be part of a key.
    let is_variable_length_key =
        |item: &&SinkColumn| item.is_key && fixed_type(&item.schema).is_none();
    let length =
        KEY_LENGTH.min(KEYS_LENGTH / all.iter().filter(is_variable_length_key).count().max(1));
    Some(match (schema.kind, column.is_key) {
        (SchemaType::String, true) => {
            format!("VARCHAR({length}) CHARACTER SET utf8mb4 COLLATE {collation}")
        }
        (SchemaType::Bytes, true) => format!("VARBINARY({})", 4 * length),
        (SchemaType::String, false) => "LONGTEXT CHARACTER SET utf8mb4".to_owned(),
        (SchemaType::Bytes, false) => "LONGBLOB".to_owned(),
        (SchemaType::Array, false) => "JSON".to_owned(),
        _ => return None,
    })
}

/// Returns the SQL type if it is the same for key and non-key columns.
fn fixed_type(schema: &Schema) -> Option<String> {
    if let Some((_, named)) = NAMED.iter().find(|(name, _)| schema.is(name)) {
        return Some((*named).to_owned());
    }
    if schema.is(logical::DECIMAL) {
        return Some(format!("DECIMAL(65,{})", schema.scale().unwrap_or(0).max(0)));
    }
    if schema.is(BITS) {
        let (_, length) = schema.parameters.iter().find(|(name, _)| name == "length")?;
        let length = length.parse::<u32>().ok().filter(|length| (1..=BITS_MAX).contains(length))?;
        return Some(format!("BIT({length})"));
    }
    let plain = match schema.kind {
        SchemaType::Int8 | SchemaType::Boolean => "TINYINT",
        SchemaType::Int16 => "SMALLINT",
        SchemaType::Int32 => "INT",
        SchemaType::Int64 => "BIGINT",
        SchemaType::Float32 => "FLOAT",
        SchemaType::Float64 => "DOUBLE",
        _ => return None,
    };
    Some(plain.to_owned())
}

/// Strips the length and attributes from a type: `int(10) unsigned` becomes `int`.
pub fn base(kind: &str) -> &str {
    kind.split(['(', ' ']).next().unwrap_or(kind)
}

/// Returns the precision to which a type rounds values, even in strict mode.
pub fn precision_of(kind: &str) -> Option<Precision> {
    let scale = |index| type_argument(kind, index).map(Precision::Scale);
    Some(match base(kind) {
        "tinyint" | "smallint" | "mediumint" | "int" | "bigint" => Precision::Scale(0),
        "decimal" => scale(1)?,
        "time" | "datetime" | "timestamp" => scale(0).unwrap_or(Precision::Scale(0)),
        "date" => Precision::Day,
        "float" => type_argument(kind, 1).map_or(Precision::Float, Precision::ScaledFloat),
        "double" => type_argument(kind, 1).map_or(Precision::Double, Precision::ScaledDouble),
        _ => return None,
    })
}

/// Returns true if MySQL accepts a default for this type only as an expression.
pub fn is_large(kind: &str) -> bool {
    ["longtext", "longblob", "json", "point", "geometry"].contains(&base(kind))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn string_key_columns_share_the_index_length_limit() {
        let text = |is_key| SinkColumn::example("c", Schema::new(SchemaType::String), is_key);
        let first = |all: &[SinkColumn]| type_of(&all[0], all, "exact").expect("a type");
        assert_eq!(
            first(&[text(true), text(false)]),
            "VARCHAR(255) CHARACTER SET utf8mb4 COLLATE exact"
        );
        assert!(first(&[true; 4].map(text)).starts_with("VARCHAR(180)"));
        assert_eq!(first(&[text(false)]), "LONGTEXT CHARACTER SET utf8mb4");
    }
}
