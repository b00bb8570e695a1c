//! Validates JSON documents against a JSON Schema, in drafts 4 to 2020-12.
//!
//! References are resolved exactly as for a registration, so `$dynamicRef` and `$recursiveRef`
//! behave like `$ref`. `format` and the `content*` keywords are annotations.

mod compile;
mod constants;
mod document;
mod evaluate;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::ops::RangeInclusive;

use self::document::{Number, Type, Value};
use super::Steps;
use crate::decoding::{Budget, Checked, Mismatch};
use crate::schema::json_schema::Patterns;

/// The index of a subschema.
type SchemaIndex = usize;

/// A schema as a list of subschemas that refer to each other by index. The first is the root.
pub struct JsonValidator {
    /// The keywords of each subschema, with any `unevaluated*` keywords last.
    schemas: Vec<Vec<Keyword>>,
    patterns: Patterns,
}

/// A constraint. One that concerns a single type accepts all values of other types.
enum Keyword {
    /// The schema `false`.
    Never,
    /// `$ref`, or an element of `allOf`.
    Also(SchemaIndex),
    AnyOf(Vec<SchemaIndex>),
    OneOf(Vec<SchemaIndex>),
    Not(SchemaIndex),
    If {
        condition: SchemaIndex,
        then: Option<SchemaIndex>,
        otherwise: Option<SchemaIndex>,
    },
    Type(Vec<Type>),
    /// The sorted values of `enum`, or the value of `const`.
    Enum(Vec<Value<'static>>),
    Minimum {
        limit: Number,
        is_exclusive: bool,
    },
    Maximum {
        limit: Number,
        is_exclusive: bool,
    },
    MultipleOf(Number),
    /// The bounds on the characters of a string, the items of an array, or the properties of an
    /// object.
    Size(Type, RangeInclusive<usize>),
    /// The index of a pattern.
    Pattern(usize),
    Items {
        prefix: Vec<SchemaIndex>,
        rest: Option<SchemaIndex>,
    },
    Contains {
        schema: SchemaIndex,
        count: RangeInclusive<usize>,
        evaluates_items: bool,
    },
    UniqueItems,
    Properties(Box<Properties>),
    PropertyNames(SchemaIndex),
    /// Properties that are required, either always or if another property is present.
    Required {
        if_present: Option<String>,
        names: Vec<String>,
    },
    DependentSchema {
        if_present: String,
        schema: SchemaIndex,
    },
    /// `unevaluatedItems` or `unevaluatedProperties`.
    Unevaluated(Type, SchemaIndex),
}

/// `properties`, `patternProperties` and `additionalProperties`.
struct Properties {
    named: HashMap<String, SchemaIndex, foldhash::fast::RandomState>,
    /// The index of each pattern, with its schema.
    patterns: Vec<(usize, SchemaIndex)>,
    additional: Option<SchemaIndex>,
}

impl JsonValidator {
    /// Returns the estimated memory of the schema's regular expressions.
    #[must_use]
    pub fn pattern_bytes(&self) -> usize {
        self.patterns.estimated_bytes()
    }

    /// Checks that `data` is exactly one JSON document, and that it satisfies the schema.
    ///
    /// # Errors
    /// Fails with the first violation, or if a limit is exceeded.
    pub fn validate(&self, data: &[u8], steps: &mut Steps) -> Checked {
        Budget::for_json(data).map_err(Mismatch::new)?;
        let document: Value<'_> = serde_json::from_slice(data)
            .map_err(|error| Mismatch::new(format_args!("the data is not JSON: {error}")))?;
        evaluate::evaluate(self, &document, steps)
    }
}
