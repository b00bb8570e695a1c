//! A parsed JSON document that borrows its strings and takes 32 bytes per value, which is what the
//! decoding budget charges. Values are ordered, and are equal exactly when JSON Schema says so.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};

use crate::json::Json;

/// Whole numbers below this magnitude are represented as integers.
const INTEGER_LIMIT: f64 = 1e30;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Value<'a> {
    Null,
    Boolean(bool),
    Number(Number),
    String(Cow<'a, str>),
    Array(Box<[Value<'a>]>),
    /// Sorted by name. Of several properties with the same name, only the last is kept.
    Object(Box<[Property<'a>]>),
}

pub(super) type Property<'a> = (Cow<'a, str>, Value<'a>);

/// A name that the `type` keyword accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Type {
    Null,
    Boolean,
    Integer,
    Number,
    String,
    Array,
    Object,
}

impl Type {
    const ALL: [Self; 7] = [
        Self::Null,
        Self::Boolean,
        Self::Integer,
        Self::Number,
        Self::String,
        Self::Array,
        Self::Object,
    ];

    pub(super) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|known| known.name() == name)
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Integer => "integer",
            Self::Number => "number",
            Self::String => "string",
            Self::Array => "array",
            Self::Object => "object",
        }
    }

    /// Returns true if every value of type `other` also has this type.
    pub(super) fn includes(self, other: Self) -> bool {
        self == other || self == Self::Number && other == Self::Integer
    }
}

/// A finite number. Each number has only one representation, so `1.0` equals `1`.
#[derive(Clone, Copy, Debug)]
pub(super) enum Number {
    Integer(i128),
    Float(f64),
}

impl Number {
    pub(super) fn from_json(number: &serde_json::Number) -> Self {
        let float = || Self::from_float(number.as_f64().expect("every JSON number has an f64"));
        number.as_i128().map_or_else(float, Self::Integer)
    }

    fn from_float(float: f64) -> Self {
        if float.fract() == 0.0 && float.abs() < INTEGER_LIMIT {
            Self::Integer(float as i128)
        } else {
            Self::Float(float)
        }
    }

    fn to_float(self) -> f64 {
        match self {
            Self::Integer(integer) => integer as f64,
            Self::Float(float) => float,
        }
    }

    pub(super) fn is_multiple_of(self, divisor: Self) -> bool {
        if let (Self::Integer(number), Self::Integer(divisor)) = (self, divisor) {
            return number.checked_rem(divisor) == Some(0);
        }
        // Decimal fractions have no exact binary form, yet 19.99 is a multiple of 0.01.
        let quotient = self.to_float() / divisor.to_float();
        (quotient - quotient.round()).abs() <= quotient.abs() * 4.0 * f64::EPSILON
    }
}

impl Ord for Number {
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Integer(left), Self::Integer(right)) => left.cmp(right),
            // Rounding an integer cannot move it past a float, which is either small or huge.
            _ => self.to_float().total_cmp(&other.to_float()),
        }
    }
}

impl PartialOrd for Number {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Number {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Number {}

impl fmt::Display for Number {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Integer(integer) => write!(formatter, "{integer}"),
            Self::Float(float) => write!(formatter, "{float:?}"),
        }
    }
}

impl<'a> Value<'a> {
    /// Copies a constant from a schema.
    pub(super) fn from_json(json: &Json) -> Self {
        match json {
            Json::Null => Self::Null,
            Json::Bool(value) => Self::Boolean(*value),
            Json::Number(number) => Self::Number(Number::from_json(number)),
            Json::Text(text) => Self::String(text.clone().into()),
            Json::Array(items) => Self::Array(items.iter().map(Self::from_json).collect()),
            Json::Object(members) => {
                let copy =
                    |(name, value): (&String, _)| (name.clone().into(), Self::from_json(value));
                Self::object(members.iter().map(copy).collect())
            }
        }
    }

    fn object(mut properties: Vec<Property<'a>>) -> Self {
        // The sort is stable and the deduplication keeps the first, which is then the last.
        properties.reverse();
        properties.sort_by(|left, right| left.0.cmp(&right.0));
        properties.dedup_by(|left, right| left.0 == right.0);
        Self::Object(properties.into())
    }

    /// Returns the most specific type.
    pub(super) fn value_type(&self) -> Type {
        match self {
            Self::Null => Type::Null,
            Self::Boolean(_) => Type::Boolean,
            Self::Number(Number::Float(float)) if float.fract() != 0.0 => Type::Number,
            Self::Number(_) => Type::Integer,
            Self::String(_) => Type::String,
            Self::Array(_) => Type::Array,
            Self::Object(_) => Type::Object,
        }
    }

    /// Returns the number of items or properties.
    pub(super) fn child_count(&self) -> usize {
        match self {
            Self::Array(items) => items.len(),
            Self::Object(properties) => properties.len(),
            _ => 0,
        }
    }

    /// Returns the steps that it takes to read the whole value.
    pub(super) fn weight(&self) -> usize {
        1 + match self {
            Self::String(text) => text_weight(text),
            Self::Array(items) => items.iter().map(Self::weight).sum(),
            Self::Object(properties) => {
                properties.iter().map(|(name, value)| text_weight(name) + value.weight()).sum()
            }
            _ => 0,
        }
    }
}

/// Returns the steps that it takes to compare, hash or count the characters of a string.
pub(super) fn text_weight(text: &str) -> usize {
    text.len() / 32
}

impl<'de> Deserialize<'de> for Value<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ValueVisitor)
    }
}

struct ValueVisitor;

impl<'de> Visitor<'de> for ValueVisitor {
    type Value = Value<'de>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Self::Value, E> {
        Ok(Value::Boolean(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Self::Value, E> {
        Ok(Value::Number(Number::Integer(value.into())))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Self::Value, E> {
        Ok(Value::Number(Number::Integer(value.into())))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Self::Value, E> {
        Ok(Value::Number(Number::from_float(value)))
    }

    fn visit_borrowed_str<E>(self, value: &'de str) -> Result<Self::Value, E> {
        Ok(Value::String(value.into()))
    }

    fn visit_str<E>(self, value: &str) -> Result<Self::Value, E> {
        Ok(Value::String(value.to_owned().into()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Self::Value, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = access.next_element()? {
            items.push(item);
        }
        Ok(Value::Array(items.into()))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Self::Value, A::Error> {
        let mut properties = Vec::new();
        while let Some((name, value)) = access.next_entry()? {
            let Value::String(name) = name else { return Err(Error::custom("expected a name")) };
            properties.push((name, value));
        }
        Ok(Value::object(properties))
    }
}
