//! PostgreSQL's `jsonb`, which is a parsed document, and its `json`, which is valid text.

pub mod edit;
pub mod text;

use std::cmp::Ordering;
use std::fmt::{self, Write as _};
use std::sync::Arc;

use ottla_java::decimal::Decimal;

use crate::datum::ELEMENT_BYTES;
use crate::json::Json;
use crate::numeric;

/// The deepest nesting that the parser reads. No function returns a deeper value.
pub const DEPTH_MAX: usize = 500;

/// A member of an object.
pub type Member = (Arc<str>, Jsonb);

/// A document. Equal numbers are equal even if their scales differ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Jsonb {
    Null,
    String(Arc<str>),
    Number(Decimal),
    Boolean(bool),
    Array(Arc<[Jsonb]>),
    /// The members have distinct keys, and are sorted by [`compare_keys`].
    Object(Arc<[Member]>),
}

/// Orders the keys of an object: shorter ones come first.
fn compare_keys(left: &str, right: &str) -> Ordering {
    (left.len(), left).cmp(&(right.len(), right))
}

impl Jsonb {
    pub fn parse(text: &str) -> Result<Self, String> {
        Self::from_json(&Json::parse_exact(text)?)
    }

    pub fn from_json(json: &Json) -> Result<Self, String> {
        Ok(match json {
            Json::Null => Self::Null,
            Json::Boolean(value) => Self::Boolean(*value),
            Json::String(text) => Self::String(text[..].into()),
            Json::Integer(_) | Json::Double(_) | Json::Number(_) => {
                // A short exponent must not stand for thousands of digits.
                let text = json.to_string();
                let number = numeric::parse(&text)
                    .filter(|number| number.unscaled.bits() <= 1100 + 4 * text.len() as u64)
                    .filter(|number| number.scale as usize <= 400 + text.len());
                Self::Number(number.ok_or_else(|| format!("the number {text:.50} is too large"))?)
            }
            Json::Array(elements) => {
                Self::Array(elements.iter().map(Self::from_json).collect::<Result<_, _>>()?)
            }
            Json::Object(members) => {
                let member = |(key, value): &(String, Json)| {
                    Ok::<_, String>((Arc::from(&key[..]), Self::from_json(value)?))
                };
                Self::object(members.iter().map(member).collect::<Result<_, _>>()?)
            }
        })
    }

    pub fn to_json(&self) -> Json {
        match self {
            Self::Null => Json::Null,
            Self::Boolean(value) => Json::Boolean(*value),
            Self::Number(number) => Json::Number(number.plain()),
            Self::String(text) => Json::from(&**text),
            Self::Array(elements) => Json::Array(elements.iter().map(Self::to_json).collect()),
            Self::Object(members) => {
                Json::object(members.iter().map(|(key, value)| (&**key, value.to_json())))
            }
        }
    }

    /// Creates an object. If a key occurs more than once, the last value wins.
    pub fn object(mut members: Vec<Member>) -> Self {
        members.reverse();
        members.sort_by(|left, right| compare_keys(&left.0, &right.0));
        members.dedup_by(|later, earlier| later.0 == earlier.0);
        Self::Object(members.into())
    }

    pub fn type_name(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::String(_) => "string",
            Self::Number(_) => "number",
            Self::Boolean(_) => "boolean",
            Self::Array(_) => "array",
            Self::Object(_) => "object",
        }
    }

    pub fn is_scalar(&self) -> bool {
        !matches!(self, Self::Array(_) | Self::Object(_))
    }

    pub fn member(&self, key: &str) -> Option<&Self> {
        let Self::Object(members) = self else { return None };
        let index = members.binary_search_by(|(other, _)| compare_keys(other, key)).ok()?;
        Some(&members[index].1)
    }

    /// Returns an array's element. A negative index counts from the end.
    pub fn element(&self, index: i64) -> Option<&Self> {
        let Self::Array(elements) = self else { return None };
        elements.get(position(index, elements.len())?)
    }

    /// Follows one step of a path, which is a key or an index.
    pub fn child(&self, step: &str) -> Option<&Self> {
        self.member(step).or_else(|| self.element(parse_index(step)?))
    }

    /// Returns the result of `->>`, in which a string has no quotes, or `None` for null.
    pub fn unquoted(&self) -> Option<Arc<str>> {
        match self {
            Self::Null => None,
            Self::String(text) => Some(Arc::clone(text)),
            other => Some(other.to_string().into()),
        }
    }

    /// Evaluates `?`, which looks for a key or a string element.
    pub fn has_key(&self, key: &str) -> bool {
        let is_key = |value: &Self| matches!(value, Self::String(text) if **text == *key);
        match self {
            Self::Array(elements) => elements.iter().any(is_key),
            other => is_key(other) || other.member(key).is_some(),
        }
    }

    /// Evaluates `@>`. Only an outermost array contains a scalar.
    pub fn contains(&self, other: &Self) -> bool {
        match self {
            Self::Array(elements) if other.is_scalar() => elements.contains(other),
            _ => self.has_part(other),
        }
    }

    fn has_part(&self, part: &Self) -> bool {
        match (self, part) {
            (Self::Object(_), Self::Object(members)) => members
                .iter()
                .all(|(key, value)| self.member(key).is_some_and(|own| own.has_part(value))),
            (Self::Array(own), Self::Array(elements)) => {
                elements.iter().all(|element| own.iter().any(|own| own.has_part(element)))
            }
            _ => self == part,
        }
    }

    /// Returns the same document for all equal documents.
    #[must_use]
    pub fn canonical(&self) -> Self {
        match self {
            Self::Number(number) => Self::Number(numeric::trimmed(number)),
            _ => self.map_children(Self::canonical),
        }
    }

    fn map_children(&self, map: impl Fn(&Self) -> Self) -> Self {
        match self {
            Self::Array(elements) => Self::Array(elements.iter().map(map).collect()),
            Self::Object(members) => Self::Object(
                members.iter().map(|(key, value)| (Arc::clone(key), map(value))).collect(),
            ),
            scalar => scalar.clone(),
        }
    }

    /// Returns the number of nested arrays and objects.
    pub fn depth(&self) -> usize {
        match self {
            Self::Array(elements) => 1 + elements.iter().map(Self::depth).max().unwrap_or(0),
            Self::Object(members) => {
                1 + members.iter().map(|(_, value)| value.depth()).max().unwrap_or(0)
            }
            _ => 0,
        }
    }

    /// Estimates the memory, which is also an upper bound on the length of the text.
    pub fn size(&self) -> usize {
        let escaped = |text: &str| {
            text.len()
                + 5 * text.bytes().filter(|byte| matches!(byte, ..b' ' | b'"' | b'\\')).count()
        };
        ELEMENT_BYTES
            + match self {
                Self::Null | Self::Boolean(_) => 0,
                Self::Number(number) => number.unscaled.bits() as usize / 3 + number.scale as usize,
                Self::String(text) => escaped(text),
                Self::Array(elements) => elements.iter().map(Self::size).sum(),
                Self::Object(members) => {
                    members.iter().map(|(key, value)| escaped(key) + value.size()).sum()
                }
            }
    }

    /// Returns the position of the value's type in the sort order. As in PostgreSQL, an outermost
    /// empty array sorts below everything else.
    pub fn rank(&self, is_outermost: bool) -> u8 {
        match self {
            Self::Array(elements) if is_outermost && elements.is_empty() => 0,
            Self::Null => 1,
            Self::String(_) => 2,
            Self::Number(_) => 3,
            Self::Boolean(_) => 4,
            Self::Array(_) => 5,
            Self::Object(_) => 6,
        }
    }

    /// Compares two documents. A longer array or object is greater, whatever its content.
    pub fn compare(&self, other: &Self) -> Ordering {
        self.rank(true).cmp(&other.rank(true)).then_with(|| self.compare_nested(other))
    }

    fn compare_nested(&self, other: &Self) -> Ordering {
        let first_difference = |orderings: &mut dyn Iterator<Item = Ordering>| {
            orderings.fold(Ordering::Equal, Ordering::then)
        };
        match (self, other) {
            (Self::String(left), Self::String(right)) => left.cmp(right),
            (Self::Number(left), Self::Number(right)) => left.cmp(right),
            (Self::Boolean(left), Self::Boolean(right)) => left.cmp(right),
            (Self::Array(left), Self::Array(right)) => {
                left.len().cmp(&right.len()).then_with(|| {
                    let pairs = left.iter().zip(right.iter());
                    first_difference(&mut pairs.map(|(left, right)| left.compare_nested(right)))
                })
            }
            (Self::Object(left), Self::Object(right)) => {
                left.len().cmp(&right.len()).then_with(|| {
                    first_difference(&mut left.iter().zip(right.iter()).map(|(left, right)| {
                        left.0.cmp(&right.0).then_with(|| left.1.compare_nested(&right.1))
                    }))
                })
            }
            _ => self.rank(false).cmp(&other.rank(false)),
        }
    }
}

/// Converts an index that may count from the end. The result can be beyond the end.
fn position(index: i64, length: usize) -> Option<usize> {
    usize::try_from(if index < 0 { index + length as i64 } else { index }).ok()
}

fn parse_index(step: &str) -> Option<i64> {
    step.trim_start().parse::<i32>().ok().map(i64::from)
}

/// Returns a string in quotes, with PostgreSQL's escapes.
pub fn quoted(text: &str) -> impl fmt::Display {
    fmt::from_fn(move |f| {
        f.write_char('"')?;
        for character in text.chars() {
            match character {
                '"' | '\\' => write!(f, "\\{character}"),
                '\n' => f.write_str("\\n"),
                '\r' => f.write_str("\\r"),
                '\t' => f.write_str("\\t"),
                '\u{8}' => f.write_str("\\b"),
                '\u{c}' => f.write_str("\\f"),
                ..' ' => write!(f, "\\u{:04x}", u32::from(character)),
                _ => f.write_char(character),
            }?;
        }
        f.write_char('"')
    })
}

impl Jsonb {
    /// Writes the text on one line, or else with one line for each value, at an indentation level.
    fn write(&self, f: &mut fmt::Formatter<'_>, level: Option<usize>) -> fmt::Result {
        let new_line = |f: &mut fmt::Formatter<'_>, level: Option<usize>| match level {
            Some(level) => write!(f, "\n{}", "    ".repeat(level)),
            None => Ok(()),
        };
        let inner = level.map(|level| level + 1);
        let separate = |f: &mut fmt::Formatter<'_>, index: usize| {
            if index > 0 {
                f.write_str(if level.is_some() { "," } else { ", " })?;
            }
            new_line(f, inner)
        };
        match self {
            Self::Null => f.write_str("null"),
            Self::Boolean(value) => write!(f, "{value}"),
            Self::Number(number) => f.write_str(&number.plain()),
            Self::String(text) => write!(f, "{}", quoted(text)),
            Self::Array(elements) => {
                f.write_char('[')?;
                for (index, element) in elements.iter().enumerate() {
                    separate(f, index)?;
                    element.write(f, inner)?;
                }
                new_line(f, level)?;
                f.write_char(']')
            }
            Self::Object(members) => {
                f.write_char('{')?;
                for (index, (key, value)) in members.iter().enumerate() {
                    separate(f, index)?;
                    write!(f, "{}: ", quoted(key))?;
                    value.write(f, inner)?;
                }
                new_line(f, level)?;
                f.write_char('}')
            }
        }
    }
}

/// Formats the document as PostgreSQL does. `{:#}` indents it, as `JSONB_PRETTY` does.
impl fmt::Display for Jsonb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, f.alternate().then_some(0))
    }
}
