//! A draft-independent representation of JSON Schema constraints.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

/// The index of a node within its schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub(crate) usize);

/// A schema or one of its subschemas.
#[derive(Clone, Debug, Default)]
pub struct Node {
    /// The declared URI. It is not compared in drafts 2019-09 and later.
    pub id: Option<String>,
    pub title: Option<String>,
    pub description: Option<String>,
    pub has_default: bool,
    pub default: Option<Value>,
    /// True if the single value of [`Kind::Enum`] comes from `const`.
    pub is_constant: bool,
    /// True if Kafka Connect's converter marked the value as bytes, regardless of its JSON type.
    pub is_connect_bytes: bool,
    /// True if [`Kind::Combined`] results from mixing keywords of several kinds, rather than from
    /// an explicit list.
    pub is_mixed: bool,
    pub kind: Kind,
}

/// The constraints on a value.
#[derive(Clone, Debug, Default)]
pub enum Kind {
    /// No constraints: every value is valid.
    #[default]
    Empty,
    /// No value is valid.
    False,
    Reference(NodeId),
    Null,
    Boolean,
    Text(TextRules),
    Number(NumberRules),
    Object(Box<ObjectRules>),
    Array(Box<ArrayRules>),
    /// One of these values. A `const` is a list with a single value.
    Enum(Vec<Value>),
    Not(NodeId),
    /// A combination of subschemas. Constraints of different kinds in one schema are combined with
    /// [`Criterion::All`].
    Combined(Criterion, Vec<NodeId>),
    Conditional(Box<Conditional>),
}

/// How many of the combined subschemas a value must match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Criterion {
    All,
    Any,
    One,
}

impl Criterion {
    #[must_use]
    pub fn keyword(self) -> &'static str {
        match self {
            Self::All => "allOf",
            Self::Any => "anyOf",
            Self::One => "oneOf",
        }
    }
}

#[derive(Clone, Debug, Default)]
pub struct TextRules {
    pub min_length: Option<f64>,
    pub max_length: Option<f64>,
    pub pattern: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub struct NumberRules {
    pub integer: bool,
    pub minimum: Option<f64>,
    pub maximum: Option<f64>,
    pub exclusive_minimum: Option<f64>,
    pub exclusive_maximum: Option<f64>,
    pub multiple_of: Option<f64>,
}

/// The rule for additional properties or items.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Rest {
    #[default]
    Allowed,
    Denied,
    Schema(NodeId),
}

#[derive(Clone, Debug, Default)]
pub struct ObjectRules {
    pub properties: BTreeMap<String, NodeId>,
    pub pattern_properties: Vec<(String, NodeId)>,
    pub additional: Rest,
    /// `unevaluatedProperties`, in drafts 2019-09 and later.
    pub unevaluated: Option<NodeId>,
    pub required: BTreeSet<String>,
    pub min_properties: Option<f64>,
    pub max_properties: Option<f64>,
    pub property_names: Option<NodeId>,
    pub dependencies: Dependencies,
}

/// Constraints that apply if a given property is present.
#[derive(Clone, Debug, Default)]
pub struct Dependencies {
    pub members: BTreeMap<String, BTreeSet<String>>,
    pub schemas: BTreeMap<String, NodeId>,
}

#[derive(Clone, Debug, Default)]
pub struct ArrayRules {
    /// Schemas for the leading items, by position.
    pub first: Vec<NodeId>,
    /// The schema that every item has to match.
    pub all: Option<NodeId>,
    pub rest: Rest,
    /// `unevaluatedItems`, in drafts 2019-09 and later.
    pub unevaluated: Option<NodeId>,
    pub min_items: Option<f64>,
    pub max_items: Option<f64>,
    pub unique: bool,
    pub contains: Option<NodeId>,
    pub min_contains: Option<f64>,
    pub max_contains: Option<f64>,
}

/// `if`, `then` and `else`.
#[derive(Clone, Debug)]
pub struct Conditional {
    /// The raw `if` schema. Only identical conditions can be compared.
    pub condition: Value,
    pub then: Option<NodeId>,
    pub otherwise: Option<NodeId>,
}
