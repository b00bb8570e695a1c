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
    Nullable(Box<ColumnType>),
    Integer(RangeInclusive<i128>),
    /// An integer of 128 or 256 bits, with its number of bits other than the sign.
    WideInteger(i32),
    /// An enum, with the range of its underlying integer.
    Enum(RangeInclusive<i128>),
    /// A decimal, with its scale.
    Decimal(i64),
    Float32,
    Text,
    Date,
    Date32,
    DateTime,
    /// A timestamp, with its number of fractional digits.
    DateTime64(u32),
    Array(Box<ColumnType>),
    /// A map, with its key and value types.
    Map(Box<ColumnType>, Box<ColumnType>),
    /// A tuple. Unnamed elements have empty names.
    Tuple(Vec<(String, ColumnType)>),
    /// A type that accepts null and values of several types, or a type that is not known.
    Any,
    /// A type whose values the server checks.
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
        let tuple =
            || ColumnType::Tuple(arguments.iter().map(|text| element(text, depth)).collect());
        match name {
            _ if depth > DEPTH_MAX => ColumnType::Any,
            "Variant" | "Dynamic" | "JSON" | "Object" => ColumnType::Any,
            "Nullable" => ColumnType::Nullable(Box::new(last())),
            "LowCardinality" | "SimpleAggregateFunction" => last(),
            "Array" => ColumnType::Array(Box::new(last())),
            "Map" => ColumnType::Map(
                Box::new(ColumnType::parse(arguments[0], depth + 1)),
                Box::new(last()),
            ),
            "Tuple" => tuple(),
            "Nested" => ColumnType::Array(Box::new(tuple())),
            "String" | "FixedString" => ColumnType::Text,
            "Enum8" => ColumnType::Enum(i8::MIN.into()..=i8::MAX.into()),
            "Enum16" => ColumnType::Enum(i16::MIN.into()..=i16::MAX.into()),
            "Decimal" => ColumnType::Decimal(
                arguments.get(1).and_then(|scale| scale.trim().parse().ok()).unwrap_or(0),
            ),
            "Float32" => ColumnType::Float32,
            "Date" => ColumnType::Date,
            "Date32" => ColumnType::Date32,
            "DateTime" => ColumnType::DateTime,
            "DateTime64" => ColumnType::DateTime64(arguments[0].trim().parse().unwrap_or(3).min(9)),
            _ => match name.split_once("Int").map(|(sign, bits)| (sign, bits.parse::<i32>())) {
                Some(("U", Ok(bits @ 8..=64))) => ColumnType::Integer(0..=(1 << bits) - 1),
                Some(("", Ok(bits @ 8..=64))) => {
                    ColumnType::Integer(-1 << (bits - 1)..=(1 << (bits - 1)) - 1)
                }
                Some(("U", Ok(bits @ (128 | 256)))) => ColumnType::WideInteger(bits),
                Some(("", Ok(bits @ (128 | 256)))) => ColumnType::WideInteger(bits - 1),
                _ => ColumnType::Other,
            },
        }
    }

    /// Returns the type without `Nullable`.
    pub fn non_null(&self) -> &ColumnType {
        if let ColumnType::Nullable(inner) = self { inner } else { self }
    }

    pub fn is_temporal(&self) -> bool {
        matches!(self, Self::Date | Self::Date32 | Self::DateTime | Self::DateTime64(_))
    }

    /// Returns whether the server stores null without inventing a value. Arrays and maps cannot be
    /// `Nullable`, and become empty.
    pub fn accepts_null(&self) -> bool {
        matches!(self, Self::Nullable(_) | Self::Any | Self::Array(_) | Self::Map(..))
    }

    /// Returns the type of the named map entry or tuple element, or `None` if a tuple lacks it.
    pub fn member(&self, name: &str) -> Option<&ColumnType> {
        match self {
            ColumnType::Map(_, values) => Some(values),
            ColumnType::Tuple(elements) => {
                elements.iter().find(|element| element.0 == name).map(|found| &found.1)
            }
            _ => Some(&ColumnType::Any),
        }
    }

    /// Returns the type of the array or tuple element at `index`.
    pub fn item(&self, index: usize) -> &ColumnType {
        match self {
            ColumnType::Array(element) => element,
            ColumnType::Tuple(elements) if index < elements.len() => &elements[index].1,
            _ => &ColumnType::Any,
        }
    }
}

/// Parses the name and type of a tuple element.
fn element(text: &str, depth: usize) -> (String, ColumnType) {
    let named = match text.trim().strip_prefix('`') {
        Some(quoted) => quoted.split_once('`'),
        None => text.trim().split_once(' ').filter(|(name, _)| !name.contains('(')),
    };
    let (name, kind) = named.unwrap_or(("", text));
    (name.to_owned(), ColumnType::parse(kind, depth + 1))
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
