//! Pure. Table columns, with their types parsed as far as needed to write values.

use std::ops::RangeInclusive;

use ottla_connect_api::json::Json;

/// The maximum nesting depth at which types are parsed.
const DEPTH_MAX: usize = 32;

/// A column that inserts may fill.
#[derive(Debug)]
pub struct Column {
    pub name: String,
    pub kind: Kind,
    /// Whether the column is not nullable and has no default, so the server would invent a value if
    /// it were omitted.
    pub is_required: bool,
}

/// The type of a column or nested element.
#[derive(Debug, PartialEq, Eq)]
pub enum Kind {
    Integer(RangeInclusive<i128>),
    Text,
    /// A date, with its valid range in days since 1970.
    Date(RangeInclusive<i64>),
    DateTime,
    /// A timestamp, with its number of fractional digits.
    DateTime64(u32),
    Array(Box<Kind>),
    /// A map, with its value type.
    Map(Box<Kind>),
    Tuple(Vec<(String, Kind)>),
    Other,
}

impl Column {
    /// Reads a row of `DESCRIBE TABLE`; `None` for a column that the server computes.
    pub fn described(row: &Json) -> Option<Column> {
        let name = row.get("name")?.as_str()?;
        let kind = row.get("type")?.as_str()?;
        let default = row.get("default_type")?.as_str()?;
        let may_be_empty =
            ["Nullable(", "Array(", "Map(", "Nested(", "Variant(", "Dynamic", "JSON"];
        let is_required =
            default.is_empty() && !may_be_empty.iter().any(|word| kind.contains(word));
        let column = Column { name: name.to_owned(), kind: Kind::parse(kind, 0), is_required };
        (!["MATERIALIZED", "ALIAS"].contains(&default)).then_some(column)
    }
}

impl Kind {
    fn parse(text: &str, depth: usize) -> Kind {
        let text = text.trim();
        let (name, rest) = text.split_once('(').unwrap_or((text, ""));
        let arguments = arguments(rest.strip_suffix(')').unwrap_or(rest));
        let last = || Kind::parse(arguments.last().unwrap_or(&""), depth + 1);
        let tuple =
            || Kind::Tuple(arguments.iter().filter_map(|text| element(text, depth)).collect());
        match name {
            _ if depth > DEPTH_MAX => Kind::Other,
            "Nullable" | "LowCardinality" | "SimpleAggregateFunction" => last(),
            "Array" => Kind::Array(Box::new(last())),
            "Map" => Kind::Map(Box::new(last())),
            "Tuple" => tuple(),
            "Nested" => Kind::Array(Box::new(tuple())),
            "String" | "FixedString" => Kind::Text,
            "Date" => Kind::Date(0..=u16::MAX.into()),
            "Date32" => Kind::Date(-25_567..=120_529),
            "DateTime" => Kind::DateTime,
            "DateTime64" => Kind::DateTime64(arguments[0].trim().parse().unwrap_or(3).min(9)),
            _ => match name.split_once("Int").map(|(sign, bits)| (sign, bits.parse::<u32>())) {
                Some(("U", Ok(bits @ 8..=64))) => Kind::Integer(0..=(1 << bits) - 1),
                Some(("", Ok(bits @ 8..=64))) => {
                    Kind::Integer(-1 << (bits - 1)..=(1 << (bits - 1)) - 1)
                }
                _ => Kind::Other,
            },
        }
    }

    /// Returns the type of the named map entry or tuple element.
    pub fn member(&self, name: &str) -> &Kind {
        match self {
            Kind::Map(values) => values,
            Kind::Tuple(elements) => elements
                .iter()
                .find(|element| element.0 == name)
                .map_or(&Kind::Other, |found| &found.1),
            _ => &Kind::Other,
        }
    }
}

/// Parses the name and type of a tuple element.
fn element(text: &str, depth: usize) -> Option<(String, Kind)> {
    let (name, kind) = match text.trim().strip_prefix('`') {
        Some(quoted) => quoted.split_once('`')?,
        None => text.trim().split_once(' ')?,
    };
    Some((name.to_owned(), Kind::parse(kind, depth + 1)))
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
