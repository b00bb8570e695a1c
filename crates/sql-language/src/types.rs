//! SQL types and columns.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::names::shown;

/// Type of a column or an expression. Stored plans contain its serialized form.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum SqlType {
    /// True or false.
    Boolean,
    /// A 16-bit integer. Each value is an `INTEGER` in that range.
    Smallint,
    /// A 32-bit integer.
    Integer,
    /// A 64-bit integer.
    Bigint,
    /// A 32-bit floating-point number.
    Real,
    /// A 64-bit floating-point number.
    Double,
    /// An exact number, with its precision and scale.
    Decimal(u32, u32),
    /// An exact number of any size. Each value is a decimal with a scale that is not negative.
    Numeric,
    /// A string.
    String,
    /// A string that is padded with spaces to this length, or that has any length if it is 0.
    Char(u32),
    /// A UUID. Each value is a string in the lowercase form with hyphens, which sorts as its bytes.
    Uuid,
    /// The text of a JSON document.
    Json,
    /// A parsed JSON document.
    Jsonb,
    /// A byte string.
    Bytes,
    /// A calendar date.
    Date,
    /// ksqlDB's time of day, in milliseconds.
    Time,
    /// ksqlDB's instant, in milliseconds.
    Timestamp,
    /// PostgreSQL's time of day, in microseconds.
    LocalTime,
    /// PostgreSQL's date and time in no particular time zone, in microseconds.
    LocalTimestamp,
    /// PostgreSQL's instant, in microseconds.
    Timestamptz,
    /// A length of time.
    Interval,
    /// An array, with its element type.
    Array(Box<SqlType>),
    /// A map, with its key and value types.
    Map(Box<SqlType>, Box<SqlType>),
    /// Named fields in order.
    Struct(Vec<(String, SqlType)>),
}

impl SqlType {
    /// Returns the type name without type parameters.
    pub fn base_type_name(&self) -> &'static str {
        match self {
            Self::Boolean => "BOOLEAN",
            Self::Smallint => "SMALLINT",
            Self::Real => "REAL",
            Self::Char(_) => "CHAR",
            Self::LocalTime => "TIME WITHOUT TIME ZONE",
            Self::LocalTimestamp => "TIMESTAMP WITHOUT TIME ZONE",
            Self::Timestamptz => "TIMESTAMPTZ",
            Self::Integer => "INTEGER",
            Self::Bigint => "BIGINT",
            Self::Double => "DOUBLE",
            Self::Decimal(..) | Self::Numeric => "DECIMAL",
            Self::String => "STRING",
            Self::Uuid => "UUID",
            Self::Json => "JSON",
            Self::Jsonb => "JSONB",
            Self::Bytes => "BYTES",
            Self::Date => "DATE",
            Self::Time => "TIME",
            Self::Timestamp => "TIMESTAMP",
            Self::Interval => "INTERVAL",
            Self::Array(_) => "ARRAY",
            Self::Map(..) => "MAP",
            Self::Struct(_) => "STRUCT",
        }
    }

    /// Creates an array type.
    pub fn array(element: Self) -> Self {
        Self::Array(Box::new(element))
    }

    /// Creates a map type.
    pub fn map(key: Self, value: Self) -> Self {
        Self::Map(Box::new(key), Box::new(value))
    }

    /// Returns true for numeric types.
    pub fn is_numeric(&self) -> bool {
        self.is_integer() || self.is_decimal() || self.is_floating()
    }

    /// Returns true for the integers of any size.
    pub fn is_integer(&self) -> bool {
        matches!(self, Self::Smallint | Self::Integer | Self::Bigint)
    }

    /// Returns true for `REAL` and `DOUBLE`.
    pub fn is_floating(&self) -> bool {
        matches!(self, Self::Real | Self::Double)
    }

    /// Returns true for strings with and without padding.
    pub fn is_string(&self) -> bool {
        matches!(self, Self::String | Self::Char(_))
    }

    /// Returns true for decimals with and without a fixed scale.
    pub fn is_decimal(&self) -> bool {
        matches!(self, Self::Decimal(..) | Self::Numeric)
    }

    /// Returns true for `JSON` and `JSONB`.
    pub fn is_json(&self) -> bool {
        matches!(self, Self::Json | Self::Jsonb)
    }

    /// Returns true for the scalar types that ksqlDB lacks, and that are text to its clients.
    pub fn is_text_in_ksqldb(&self) -> bool {
        self.is_json() || matches!(self, Self::Interval | Self::Uuid)
    }

    /// Returns true if equal values can be written differently, as 1.5 and 1.50 or 0 and -0 are.
    pub fn has_spellings(&self) -> bool {
        self.has_spellings_in_keys() || self.any(&Self::is_floating)
    }

    /// Like [`has_spellings`](Self::has_spellings), except that a topic's key can be a float.
    pub fn has_spellings_in_keys(&self) -> bool {
        self.any(&|kind| {
            kind.is_json() || matches!(kind, Self::Numeric | Self::Interval | Self::Char(0))
        })
    }

    /// Returns true for dates, times and timestamps.
    pub fn is_temporal(&self) -> bool {
        self.has_microseconds() || matches!(self, Self::Date | Self::Time | Self::Timestamp)
    }

    /// Returns true for PostgreSQL's times and timestamps.
    pub fn has_microseconds(&self) -> bool {
        matches!(self, Self::LocalTime | Self::LocalTimestamp | Self::Timestamptz)
    }

    /// Returns true for the types that have a date.
    pub fn has_date(&self) -> bool {
        matches!(self, Self::Date | Self::Timestamp | Self::LocalTimestamp | Self::Timestamptz)
    }

    /// Returns true if the text of a value depends on the time zone.
    pub fn has_zone(&self) -> bool {
        self.any(&|kind| *kind == Self::Timestamptz)
    }

    /// Returns true for arrays, maps and structs.
    pub fn is_nested(&self) -> bool {
        matches!(self, Self::Array(_) | Self::Map(..) | Self::Struct(_))
    }

    /// Returns the number of nested arrays, and the type of the innermost elements.
    pub fn dimensions(&self) -> (usize, &Self) {
        let mut dimensions = 0;
        let mut kind = self;
        while let Self::Array(element) = kind {
            dimensions += 1;
            kind = element;
        }
        (dimensions, kind)
    }

    /// Returns true if this type or any nested type satisfies `condition`.
    pub fn any(&self, condition: &dyn Fn(&Self) -> bool) -> bool {
        condition(self)
            || match self {
                Self::Array(element) => element.any(condition),
                Self::Map(key, value) => key.any(condition) || value.any(condition),
                Self::Struct(fields) => fields.iter().any(|(_, field)| field.any(condition)),
                _ => false,
            }
    }

    /// Returns true if the type is an interval or contains one.
    pub fn has_interval(&self) -> bool {
        self.any(&|kind| *kind == Self::Interval)
    }

    /// Returns the type in which ksqlDB's REST API sends the values.
    #[must_use]
    pub fn for_ksqldb_clients(&self) -> Self {
        self.map_scalars(&str::to_owned, &|kind| match kind {
            _ if kind.is_text_in_ksqldb() || kind.is_string() => Self::String,
            Self::Smallint => Self::Integer,
            Self::Real => Self::Double,
            Self::LocalTime => Self::Time,
            Self::LocalTimestamp | Self::Timestamptz => Self::Timestamp,
            other => other.clone(),
        })
    }

    /// Returns the type that PostgreSQL's language has for ksqlDB's times.
    #[must_use]
    pub fn with_microseconds(&self) -> Self {
        self.map_scalars(&str::to_owned, &|kind| match kind {
            Self::Time => Self::LocalTime,
            Self::Timestamp => Self::Timestamptz,
            other => other.clone(),
        })
    }

    /// Returns the type with its fields named as PostgreSQL's language shows them.
    #[must_use]
    pub fn with_shown_fields(&self) -> Self {
        let has_similar_fields = |kind: &Self| match kind {
            Self::Struct(fields) => {
                let names: BTreeSet<_> = fields.iter().map(|(name, _)| shown(name)).collect();
                names.len() < fields.len()
            }
            _ => false,
        };
        if self.any(&has_similar_fields) {
            self.clone()
        } else {
            self.map_scalars(&shown, &Self::clone)
        }
    }

    /// Returns the type with other names for its fields, and other types for its scalars.
    #[must_use]
    pub fn map_scalars(
        &self,
        name: &dyn Fn(&str) -> String,
        scalar: &dyn Fn(&Self) -> Self,
    ) -> Self {
        let part = |kind: &Self| kind.map_scalars(name, scalar);
        match self {
            Self::Array(element) => Self::array(part(element)),
            Self::Map(key, value) => Self::map(part(key), part(value)),
            Self::Struct(fields) => {
                Self::Struct(fields.iter().map(|(field, kind)| (name(field), part(kind))).collect())
            }
            other => scalar(other),
        }
    }

    /// Returns the precision and scale of an exact numeric type.
    pub fn precision_and_scale(&self) -> Option<(u32, u32)> {
        match self {
            Self::Smallint => Some((5, 0)),
            Self::Integer => Some((10, 0)),
            Self::Bigint => Some((19, 0)),
            Self::Decimal(precision, scale) => Some((*precision, *scale)),
            _ => None,
        }
    }

    /// Returns the narrowest decimal type that accommodates both (precision, scale) pairs.
    pub fn widest_decimal(left: (u32, u32), right: (u32, u32)) -> Self {
        let scale = left.1.max(right.1);
        let integer_digits = left.0.saturating_sub(left.1).max(right.0.saturating_sub(right.1));
        Self::Decimal(integer_digits + scale, scale)
    }
}

impl fmt::Display for SqlType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Decimal(precision, scale) => write!(f, "DECIMAL({precision}, {scale})"),
            Self::Char(length @ 1..) => write!(f, "CHAR({length})"),
            Self::Array(element) => write!(f, "ARRAY<{element}>"),
            Self::Map(key, value) => write!(f, "MAP<{key}, {value}>"),
            Self::Struct(fields) => {
                let fields: Vec<_> = fields
                    .iter()
                    .map(|(name, field)| format!("{} {field}", quoted(name)))
                    .collect();
                write!(f, "STRUCT<{}>", fields.join(", "))
            }
            simple => f.write_str(simple.base_type_name()),
        }
    }
}

/// Encloses a name in backticks.
pub fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// A row's column names and types.
pub type Columns = Vec<(String, SqlType)>;

/// The part of a record that stores a column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ColumnRole {
    /// The record key.
    Key,
    /// The record value.
    Value,
    /// All headers, or the last header with the given key.
    Header(Option<String>),
}

/// A named column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// Unquoted column name.
    pub name: String,
    /// Column type.
    pub kind: SqlType,
    /// The part of the record that stores the column.
    pub role: ColumnRole,
}

impl Column {
    /// Creates a key column.
    pub fn key(name: impl Into<String>, kind: SqlType) -> Self {
        Self { name: name.into(), kind, role: ColumnRole::Key }
    }

    /// Creates a value column.
    pub fn value(name: impl Into<String>, kind: SqlType) -> Self {
        Self { name: name.into(), kind, role: ColumnRole::Value }
    }
}

impl fmt::Display for Column {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", quoted(&self.name), self.kind)?;
        match &self.role {
            ColumnRole::Key => f.write_str(" KEY"),
            ColumnRole::Value => Ok(()),
            ColumnRole::Header(None) => f.write_str(" HEADERS"),
            ColumnRole::Header(Some(key)) => write!(f, " HEADER('{key}')"),
        }
    }
}

/// Extracts the column names from a schema such as `` `K` STRING KEY, `N` BIGINT ``.
pub fn column_names(schema: &str) -> Vec<String> {
    let mut names = Vec::new();
    let mut depth = 0_i32;
    let mut rest = schema.chars().peekable();
    let mut begins = true;
    while let Some(character) = rest.next() {
        match character {
            '<' | '(' => depth += 1,
            '>' | ')' => depth -= 1,
            ',' if depth == 0 => begins = true,
            '`' => {
                let mut name = String::new();
                while let Some(character) = rest.next() {
                    match character {
                        '`' if rest.peek().is_some_and(|next| *next == '`') => {
                            name.push('`');
                            rest.next();
                        }
                        '`' => break,
                        other => name.push(other),
                    }
                }
                if begins && depth == 0 {
                    names.push(name);
                }
                begins = false;
            }
            _ => {}
        }
    }
    names
}

/// Formats columns as a comma-separated list for messages.
pub fn column_list<'a>(columns: impl IntoIterator<Item = &'a Column>) -> String {
    let columns: Vec<_> = columns.into_iter().map(Column::to_string).collect();
    columns.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_found_in_schemas() {
        let schema = "`K` STRING KEY, `S` STRUCT<`A` INTEGER, `B` STRING>, `x``,y` DECIMAL(4, 2)";
        assert_eq!(column_names(schema), ["K", "S", "x`,y"]);
        let nested = SqlType::Struct(vec![("c`".to_owned(), SqlType::Integer)]);
        let columns = [Column::value("a`b", nested), Column::value("d", SqlType::Integer)];
        assert_eq!(column_names(&column_list(&columns)), ["a`b", "d"]);
    }
}
