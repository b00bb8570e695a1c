//! Table definitions, with the type names used in DDL and in Debezium's schema history. Performs no
//! I/O.

use std::fmt;

/// A table's database and name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TableName {
    pub database: String,
    pub table: String,
}

impl TableName {
    pub fn new(database: &str, table: &str) -> TableName {
        TableName { database: database.to_owned(), table: table.to_owned() }
    }
}

impl fmt::Display for TableName {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}.{}", self.database, self.table)
    }
}

/// A table's columns and keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Definition {
    /// Default character set for new columns.
    pub charset: Option<String>,
    pub columns: Vec<Column>,
    /// The primary key and the unique keys.
    pub keys: Vec<Key>,
}

/// The name of the primary key index.
pub const PRIMARY: &str = "PRIMARY";

/// A unique index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Key {
    pub name: String,
    /// Empty for a functional index.
    pub columns: Vec<String>,
    /// Whether MariaDB may store a hash of the key in a hidden column, which appears at the end of
    /// binlog rows.
    pub is_hashed: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    pub name: String,
    /// For example, `INT UNSIGNED`.
    pub type_name: String,
    pub data_type: DataType,
    /// The type's code in `java.sql.Types`.
    pub jdbc_type: i32,
    pub charset: Option<String>,
    /// Length in characters, bytes, bits, digits or fractional-second digits, depending on the
    /// type.
    pub length: Option<u32>,
    pub scale: Option<u32>,
    pub is_optional: bool,
    pub is_auto_increment: bool,
    /// The default as an unquoted literal, or as binary digits for a `BIT` column.
    pub default: Option<String>,
    /// The allowed values of an `ENUM` or `SET`.
    pub labels: Vec<String>,
}

/// The column types that are represented differently in events or in the binlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataType {
    Boolean,
    /// An integer of the given size in bytes.
    Integer(u8),
    Float,
    Double,
    Decimal,
    Bit,
    Year,
    Date,
    Time,
    DateTime,
    Timestamp,
    Char,
    VarChar,
    Text,
    Binary,
    VarBinary,
    Blob,
    Enum,
    Set,
    Json,
    Point,
    Geometry,
    Vector,
    Uuid,
    Inet4,
    Inet6,
}

/// The `java.sql.Types` codes for `NCHAR` and `NVARCHAR`, and for types without a specific code.
const NATIONAL: [i32; 2] = [-15, -9];
const OTHER: i32 = 1111;

/// Type names and their `java.sql.Types` codes.
const TYPES: [(&str, DataType, i32); 36] = [
    ("BOOL,BOOLEAN", DataType::Boolean, 16),
    ("TINYINT,INT1", DataType::Integer(1), -6),
    ("SMALLINT,INT2", DataType::Integer(2), 5),
    ("MEDIUMINT,INT3,MIDDLEINT", DataType::Integer(3), 4),
    ("INT,INTEGER,INT4", DataType::Integer(4), 4),
    ("BIGINT,INT8,SERIAL", DataType::Integer(8), -5),
    ("FLOAT,FLOAT4", DataType::Float, 6),
    ("REAL", DataType::Double, 7),
    ("DOUBLE,DOUBLE PRECISION,FLOAT8", DataType::Double, 8),
    ("DECIMAL,DEC,FIXED", DataType::Decimal, 3),
    ("NUMERIC", DataType::Decimal, 2),
    ("BIT", DataType::Bit, -7),
    ("YEAR", DataType::Year, 4),
    ("DATE", DataType::Date, 91),
    ("TIME", DataType::Time, 92),
    ("DATETIME", DataType::DateTime, 93),
    ("TIMESTAMP", DataType::Timestamp, 2014),
    ("CHAR,CHARACTER", DataType::Char, 1),
    ("NCHAR,NATIONAL CHAR,NATIONAL CHARACTER", DataType::Char, NATIONAL[0]),
    ("VARCHAR,VARCHARACTER,CHAR VARYING,CHARACTER VARYING", DataType::VarChar, 12),
    ("NVARCHAR,NCHAR VARCHAR,NCHAR VARYING,NATIONAL VARCHAR", DataType::VarChar, NATIONAL[1]),
    ("NATIONAL CHAR VARYING,NATIONAL CHARACTER VARYING", DataType::VarChar, NATIONAL[1]),
    ("TEXT,TINYTEXT,MEDIUMTEXT,LONGTEXT,LONG,LONG VARCHAR", DataType::Text, 12),
    ("BINARY", DataType::Binary, -2),
    ("VARBINARY", DataType::VarBinary, -3),
    ("BLOB,TINYBLOB,MEDIUMBLOB,LONGBLOB,LONG VARBINARY", DataType::Blob, 2004),
    ("ENUM", DataType::Enum, 1),
    ("SET", DataType::Set, 1),
    ("JSON", DataType::Json, OTHER),
    ("POINT", DataType::Point, OTHER),
    ("GEOMETRY,LINESTRING,POLYGON,GEOMETRYCOLLECTION,GEOMCOLLECTION", DataType::Geometry, OTHER),
    ("MULTIPOINT,MULTILINESTRING,MULTIPOLYGON", DataType::Geometry, OTHER),
    ("VECTOR", DataType::Vector, OTHER),
    ("UUID", DataType::Uuid, OTHER),
    ("INET4", DataType::Inet4, OTHER),
    ("INET6", DataType::Inet6, OTHER),
];

/// Largest precision for which `FLOAT(p)` takes four bytes.
const FLOAT_BITS_MAX: u32 = 24;

/// Returns all type names.
pub fn type_names() -> impl Iterator<Item = &'static str> {
    TYPES.iter().flat_map(|(names, ..)| names.split(','))
}

impl Column {
    /// Creates a nullable column. Returns `None` if the type is unknown.
    pub fn new(
        name: &str,
        type_name: &str,
        length: Option<u32>,
        scale: Option<u32>,
    ) -> Option<Column> {
        let type_name = type_name.to_ascii_uppercase();
        let suffixes = [" ZEROFILL", " UNSIGNED", " SIGNED", " BINARY"];
        let base = suffixes.iter().fold(type_name.as_str(), |name, end| name.trim_end_matches(end));
        let (_, data_type, jdbc_type) =
            *TYPES.iter().find(|(names, ..)| names.split(',').any(|known| known == base))?;
        let (data_type, length, scale) = match data_type {
            DataType::Float if scale.is_none() && length > Some(FLOAT_BITS_MAX) => {
                (DataType::Double, length, scale)
            }
            DataType::Decimal => {
                (data_type, length.filter(|digits| *digits > 0).or(Some(10)), scale.or(Some(0)))
            }
            DataType::Bit => (data_type, length.or(Some(1)), scale),
            _ => (data_type, length, scale),
        };
        Some(Column {
            name: name.to_owned(),
            type_name,
            data_type,
            jdbc_type,
            charset: NATIONAL.contains(&jdbc_type).then(|| "utf8".to_owned()),
            length,
            scale,
            is_optional: true,
            is_auto_increment: false,
            default: None,
            labels: Vec::new(),
        })
    }

    /// Returns true if the column has this name, ignoring case.
    pub fn is(&self, name: &str) -> bool {
        is_same(&self.name, name)
    }

    pub fn is_unsigned(&self) -> bool {
        self.type_name.ends_with("UNSIGNED") || self.type_name.ends_with("ZEROFILL")
    }

    /// Returns true if the column's type has a character set.
    pub fn has_characters(&self) -> bool {
        use DataType::{Char, Enum, Set, Text, VarChar};
        matches!(self.data_type, Char | VarChar | Text | Enum | Set)
    }

    /// Returns the type that the server actually stores: string types with the `binary` character
    /// set become binary types.
    pub fn stored_type(&self) -> DataType {
        match (self.data_type, self.charset.as_deref()) {
            (DataType::Char, Some("binary")) => DataType::Binary,
            (DataType::VarChar, Some("binary")) => DataType::VarBinary,
            (DataType::Text, Some("binary")) => DataType::Blob,
            (data_type, _) => data_type,
        }
    }
}

/// Compares two column or index names, ignoring case.
pub fn is_same(left: &str, right: &str) -> bool {
    left.chars().flat_map(char::to_lowercase).eq(right.chars().flat_map(char::to_lowercase))
}

impl Definition {
    pub fn column(&self, name: &str) -> Option<&Column> {
        self.columns.iter().find(|column| column.is(name))
    }

    /// Returns the record key columns: the primary key, or else a unique key, preferably without
    /// nullable columns.
    pub fn key(&self) -> &[String] {
        let is_optional = |name: &String| self.column(name).is_none_or(|found| found.is_optional);
        let keys = self.keys.iter().filter(|key| !key.columns.is_empty());
        let best =
            keys.min_by_key(|key| (key.name != PRIMARY, key.columns.iter().any(is_optional)));
        best.map_or(&[], |key| &key.columns)
    }
}
