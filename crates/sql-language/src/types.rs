//! SQL types and columns.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Type of a column or an expression. Stored plans contain its serialized form.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum SqlType {
    /// True or false.
    Boolean,
    /// A 32-bit integer.
    Integer,
    /// A 64-bit integer.
    Bigint,
    /// A 64-bit floating-point number.
    Double,
    /// An exact number, with its precision and scale.
    Decimal(u32, u32),
    /// A string.
    String,
    /// A byte string.
    Bytes,
    /// A calendar date.
    Date,
    /// A time of day.
    Time,
    /// Milliseconds since the Unix epoch.
    Timestamp,
    /// A length of time. No format has this type, so it exists only inside a query.
    #[serde(skip_deserializing)]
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
            Self::Integer => "INTEGER",
            Self::Bigint => "BIGINT",
            Self::Double => "DOUBLE",
            Self::Decimal(..) => "DECIMAL",
            Self::String => "STRING",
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
        matches!(self, Self::Integer | Self::Bigint | Self::Double | Self::Decimal(..))
    }

    /// Returns true for dates, times and timestamps.
    pub fn is_temporal(&self) -> bool {
        matches!(self, Self::Date | Self::Time | Self::Timestamp)
    }

    /// Returns true for arrays, maps and structs.
    pub fn is_nested(&self) -> bool {
        matches!(self, Self::Array(_) | Self::Map(..) | Self::Struct(_))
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

    /// Returns the type in which a client receives the values: intervals become strings.
    #[must_use]
    pub fn without_intervals(&self) -> Self {
        match self {
            Self::Interval => Self::String,
            Self::Array(element) => Self::array(element.without_intervals()),
            Self::Map(key, value) => Self::map(key.without_intervals(), value.without_intervals()),
            Self::Struct(fields) => {
                let field =
                    |(name, kind): &(String, Self)| (name.clone(), kind.without_intervals());
                Self::Struct(fields.iter().map(field).collect())
            }
            other => other.clone(),
        }
    }

    /// Returns the precision and scale of an exact numeric type.
    pub fn precision_and_scale(&self) -> Option<(u32, u32)> {
        match self {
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
