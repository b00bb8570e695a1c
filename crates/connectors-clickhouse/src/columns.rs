//! Table columns, with their types parsed as far as needed to write values. Performs no I/O.

use std::ops::RangeInclusive;

use ottla_connect_api::json::Json;

/// The maximum nesting depth at which types are parsed.
const DEPTH_MAX: usize = 32;

/// A column that inserts may fill.
#[derive(Debug)]
pub struct Column {
    pub name: String,
    pub kind: ColumnType,
    /// Whether the column is not nullable and has no default, so the server would invent a value if
    /// it were omitted.
    pub is_required: bool,
}

/// The type of a column or nested element.
#[derive(Debug, PartialEq, Eq)]
pub enum ColumnType {
    Integer(RangeInclusive<i128>),
    Text,
    /// A date, with its valid range in days since 1970.
    Date(RangeInclusive<i64>),
    DateTime,
    /// A timestamp, with its number of fractional digits.
    DateTime64(u32),
    Array(Box<ColumnType>),
    /// A map, with its value type.
    Map(Box<ColumnType>),
    Tuple(Vec<(String, ColumnType)>),
    Other,
}

impl Column {
    /// Reads a row of `DESCRIBE TABLE`; `None` for a column that the server computes.
    pub fn from_description(row: &Json) -> Option<Column> {
        let name = row.get("name")?.as_str()?;
        let kind = row.get("type")?.as_str()?;
        let default = row.get("default_type")?.as_str()?;
        let may_be_empty =
            ["Nullable(", "Array(", "Map(", "Nested(", "Variant(", "Dynamic", "JSON"];
        let is_required =
            default.is_empty() && !may_be_empty.iter().any(|word| kind.contains(word));
        let column =
            Column { name: name.to_owned(), kind: ColumnType::parse(kind, 0), is_required };
        (!["MATERIALIZED", "ALIAS"].contains(&default)).then_some(column)
    }
}

impl ColumnType {
    fn parse(text: &str, depth: usize) -> ColumnType {
        let text = text.trim();
        let (name, rest) = text.split_once('(').unwrap_or((text, ""));
        let arguments = arguments(rest.strip_suffix(')').unwrap_or(rest));
        let last = || ColumnType::parse(arguments.last().unwrap_or(&""), depth + 1);
        let tuple = || {
            ColumnType::Tuple(arguments.iter().filter_map(|text| element(text, depth)).collect())
        };
        match name {
            _ if depth > DEPTH_MAX => ColumnType::Other,
            "Nullable" | "LowCardinality" | "SimpleAggregateFunction" => last(),
            "Array" => ColumnType::Array(Box::new(last())),
            "Map" => ColumnType::Map(Box::new(last())),
            "Tuple" => tuple(),
            "Nested" => ColumnType::Array(Box::new(tuple())),
            "String" | "FixedString" => ColumnType::Text,
            "Date" => ColumnType::Date(0..=u16::MAX.into()),
            "Date32" => ColumnType::Date(-25_567..=120_529),
            "DateTime" => ColumnType::DateTime,
            "DateTime64" => ColumnType::DateTime64(arguments[0].trim().parse().unwrap_or(3).min(9)),
            _ => match name.split_once("Int").map(|(sign, bits)| (sign, bits.parse::<u32>())) {
                Some(("U", Ok(bits @ 8..=64))) => ColumnType::Integer(0..=(1 << bits) - 1),
                Some(("", Ok(bits @ 8..=64))) => {
                    ColumnType::Integer(-1 << (bits - 1)..=(1 << (bits - 1)) - 1)
                }
                _ => ColumnType::Other,
            },
        }
    }

    /// Returns the type of the named map entry or tuple element.
    pub fn member(&self, name: &str) -> &ColumnType {
        match self {
            ColumnType::Map(values) => values,
            ColumnType::Tuple(elements) => elements
                .iter()
                .find(|element| element.0 == name)
                .map_or(&ColumnType::Other, |found| &found.1),
            _ => &ColumnType::Other,
        }
    }
}

/// Parses the name and type of a tuple element.
fn element(text: &str, depth: usize) -> Option<(String, ColumnType)> {
    let (name, kind) = match text.trim().strip_prefix('`') {
        Some(quoted) => quoted.split_once('`')?,
        None => text.trim().split_once(' ')?,
    };
    Some((name.to_owned(), ColumnType::parse(kind, depth + 1)))
}

/// Splits at the commas outside parentheses and quotes.
fn arguments(text: &str) -> Vec<&str> {
    let mut depth = 0;
    let mut quote = None;
    let mut is_escaped = false;
    let is_separator = |character: char| {
        match (quote, character) {
            _ if std::mem::take(&mut is_escaped) => {}
            (Some(_), '\\') => is_escaped = true,
            (Some(open), _) => quote = Some(open).filter(|open| *open != character),
            (None, '\'' | '`') => quote = Some(character),
            (None, '(') => depth += 1,
            (None, ')') => depth -= 1,
            (None, _) => return character == ',' && depth == 0,
        }
        false
    };
    text.split(is_separator).collect()
}
