//! Field paths in a filter condition, and their SQL values. Performs no I/O.

use ottla_cluster_view::records::{Content, Record};
use ottla_java::decimal::Decimal;
use ottla_java::json::Json;
use ottla_sql_language::datum::Datum;
use ottla_sql_language::types::SqlType;

/// The single type used for all fractional numbers, which keeps the number of type combinations
/// small.
const DECIMAL: SqlType = SqlType::Decimal(60, 20);
/// Length of the longest number that is compared exactly.
const DIGITS_MAX: usize = 40;

/// A top-level component of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Root {
    Value,
    Key,
    Headers,
    Partition,
    Offset,
    Timestamp,
}

/// A part of a record, or a field inside it: `value.items[1].price`.
#[derive(Clone, Debug)]
pub(crate) struct Path {
    /// The path as the user wrote it.
    pub(crate) text: String,
    root: Root,
    /// Field names and 1-based array indexes.
    segments: Vec<String>,
}

impl Root {
    fn from_name(name: &str) -> Option<Self> {
        Some(match name.to_ascii_lowercase().as_str() {
            "value" => Self::Value,
            "key" => Self::Key,
            "headers" => Self::Headers,
            "partition" => Self::Partition,
            "offset" => Self::Offset,
            "timestamp" => Self::Timestamp,
            _ => return None,
        })
    }
}

impl Path {
    /// Parses the path at the start of `text`.
    pub(crate) fn parse_prefix(text: &str) -> Option<Self> {
        let (name, mut rest) = split_identifier(text)?;
        let root = Root::from_name(name)?;
        let mut segments = Vec::new();
        while let Some((name, remainder)) = split_segment(rest) {
            segments.push(name.to_owned());
            rest = remainder;
        }
        Some(Self { text: text[..text.len() - rest.len()].to_owned(), root, segments })
    }

    pub(crate) fn has_segments(&self) -> bool {
        !self.segments.is_empty()
    }

    /// Returns the path's value in a record, or `None` if the field is absent. An object is
    /// returned as a JSON string.
    pub(crate) fn find(&self, record: &Record) -> Option<Datum> {
        match (self.root, &self.segments[..]) {
            (Root::Value, segments) => find_in_content(&record.value.content, segments),
            (Root::Key, segments) => find_in_content(&record.key.content, segments),
            (Root::Headers, []) => {
                let headers =
                    record.headers.iter().map(|header| (&header.name, header.value.text()));
                let headers = Json::object(headers.map(|(name, text)| (name, Json::from(&*text))));
                Some(if record.headers.is_empty() { Datum::Null } else { datum(&headers) })
            }
            (Root::Headers, segments) => {
                let headers =
                    record.headers.iter().rev().map(|header| (header.name.as_str(), &header.value));
                find_in_content(find_by_name(headers, &segments.join("."))?, &[])
            }
            (Root::Partition, []) => Some(Datum::Integer(record.partition)),
            (Root::Offset, []) => Some(Datum::Bigint(record.offset)),
            (Root::Timestamp, []) => Some(Datum::Timestamp(record.timestamp_ms)),
            _ => None,
        }
    }
}

/// Returns the type of a value from [`Path::find`] or [`converted`], or `None` for null.
pub(crate) fn type_of(value: &Datum) -> Option<SqlType> {
    Some(match value {
        Datum::Null => return None,
        Datum::Boolean(_) => SqlType::Boolean,
        Datum::Integer(_) => SqlType::Integer,
        Datum::Bigint(_) => SqlType::Bigint,
        Datum::Double(_) => SqlType::Double,
        Datum::Decimal(_) => DECIMAL,
        Datum::Timestamp(_) => SqlType::Timestamp,
        Datum::Array(items) => {
            SqlType::array(items.iter().find_map(type_of).unwrap_or(SqlType::String))
        }
        _ => SqlType::String,
    })
}

/// Converts a value to its alternative type. Keys and headers are strings even when they hold
/// numbers, and JSON IDs can be either strings or numbers.
pub(crate) fn converted(value: &Datum) -> Datum {
    match value {
        Datum::String(text) => match &**text {
            "true" | "false" => Datum::Boolean(&**text == "true"),
            text => number(text.trim()).unwrap_or_else(|| value.clone()),
        },
        Datum::Timestamp(epoch_ms) => Datum::Bigint(*epoch_ms),
        Datum::Bigint(_) | Datum::Decimal(_) | Datum::Boolean(_) => {
            Datum::string(value.to_string())
        }
        _ => value.clone(),
    }
}

/// Splits off a leading identifier.
pub(crate) fn split_identifier(text: &str) -> Option<(&str, &str)> {
    let length = text
        .find(|character: char| !character.is_alphanumeric() && !"_@".contains(character))
        .unwrap_or(text.len());
    (length > 0).then(|| text.split_at(length))
}

/// Splits off a leading string in single quotes, double quotes or backticks.
pub(crate) fn split_quoted(text: &str) -> Option<(&str, &str)> {
    let quote = text.chars().next().filter(|character| "'\"`".contains(*character))?;
    text[1..].split_once(quote)
}

/// Splits off a leading `.name`, `->name`, `['name']` or `[1]`.
fn split_segment(text: &str) -> Option<(&str, &str)> {
    if let Some(inner) = text.strip_prefix('[') {
        let (name, rest) = split_quoted(inner).or_else(|| split_identifier(inner))?;
        return Some((name, rest.strip_prefix(']')?));
    }
    let name = text.strip_prefix('.').or_else(|| text.strip_prefix("->"))?;
    split_quoted(name).or_else(|| split_identifier(name))
}

fn find_in_content(content: &Content, segments: &[String]) -> Option<Datum> {
    match content {
        Content::Json(json) => {
            segments.iter().try_fold(json, |json, segment| member(json, segment)).map(datum)
        }
        _ if !segments.is_empty() => None,
        Content::Null => Some(Datum::Null),
        other => Some(Datum::string(other.text())),
    }
}

fn member<'j>(json: &'j Json, segment: &str) -> Option<&'j Json> {
    match json {
        Json::Array(items) => items.get(segment.parse::<usize>().ok()?.checked_sub(1)?),
        _ => {
            find_by_name(json.members().iter().map(|(name, value)| (name.as_str(), value)), segment)
        }
    }
}

/// Finds an item by exact name, falling back to a case-insensitive match.
fn find_by_name<'n, T>(
    items: impl Iterator<Item = (&'n str, T)> + Clone,
    requested: &str,
) -> Option<T> {
    let is_alike = |name: &str| name.to_lowercase() == requested.to_lowercase();
    let exact = items.clone().find(|(name, _)| *name == requested);
    exact.or_else(|| items.clone().find(|(name, _)| is_alike(name))).map(|(_, item)| item)
}

fn datum(json: &Json) -> Datum {
    match json {
        Json::Array(items) => Datum::array(items.iter().map(scalar)),
        other => scalar(other),
    }
}

fn scalar(json: &Json) -> Datum {
    match json {
        Json::Null => Datum::Null,
        Json::Boolean(flag) => Datum::Boolean(*flag),
        Json::String(text) => Datum::string(text),
        Json::Number(digits) => {
            number(digits).unwrap_or_else(|| Datum::Double(digits.parse().unwrap_or(f64::NAN)))
        }
        other => Datum::string(format!("{other:#}")),
    }
}

/// Parses an exact number, unless it is very long or has an exponent.
fn number(digits: &str) -> Option<Datum> {
    if digits.len() > DIGITS_MAX || digits.contains(['e', 'E']) {
        return None;
    }
    digits.parse().map(Datum::Bigint).ok().or_else(|| Decimal::parse(digits).map(Datum::Decimal))
}
