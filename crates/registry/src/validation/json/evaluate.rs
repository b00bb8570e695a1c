//! Applies a schema's keywords to a document.
//!
//! `unevaluatedItems` and `unevaluatedProperties` apply to the children of a value that no other
//! keyword has evaluated. Keywords therefore mark the children that they evaluate in a list with
//! one flag per child. The list is empty if no enclosing keyword needs it.

use std::fmt::{self, Display};
use std::ops::RangeInclusive;

use super::document::{Number, Property, Type, Value, text_weight};
use super::{JsonValidator, Keyword, Properties, SchemaIndex};
use crate::decoding::{Checked, Mismatch};
use crate::validation::Steps;

/// The maximum nesting of subschemas during an evaluation. It stops reference cycles.
const DEPTH_MAX: usize = 1_024;

/// The stack that one level may need, and the size of the segments that are added to the stack.
const STACK_RESERVE_BYTES: usize = 128 << 10;
const STACK_SEGMENT_BYTES: usize = 1 << 20;

pub(super) fn evaluate(schema: &JsonValidator, document: &Value<'_>, steps: &mut Steps) -> Checked {
    let mut evaluation = Evaluation { schema, steps, depth: 0, is_trying: false };
    evaluation.apply(0, document, &mut []).map_err(|failure| match failure {
        Failure::Invalid(Some(mismatch)) | Failure::Aborted(mismatch) => mismatch,
        Failure::Invalid(None) => unreachable!("a failure outside of a trial is explained"),
    })
}

enum Failure {
    /// The value does not satisfy the subschema. There is no explanation during a trial.
    Invalid(Option<Box<Mismatch>>),
    /// A limit is exceeded, which makes the document invalid even inside a `not`.
    Aborted(Box<Mismatch>),
}

impl Failure {
    fn within(self, segment: impl Display) -> Self {
        match self {
            Self::Invalid(mismatch) => Self::Invalid(mismatch.map(|inner| inner.within(segment))),
            aborted @ Self::Aborted(_) => aborted,
        }
    }
}

impl From<Box<Mismatch>> for Failure {
    fn from(limit: Box<Mismatch>) -> Self {
        Self::Aborted(limit)
    }
}

type Outcome<T = ()> = Result<T, Failure>;

struct Evaluation<'a> {
    schema: &'a JsonValidator,
    steps: &'a mut Steps,
    depth: usize,
    /// True within a subschema that is allowed to fail, such as a branch of `anyOf`.
    is_trying: bool,
}

impl Evaluation<'_> {
    fn apply(&mut self, index: SchemaIndex, value: &Value<'_>, marks: &mut [bool]) -> Outcome {
        let keywords = &self.schema.schemas[index];
        self.steps.spend(1 + keywords.len())?;
        if self.depth == DEPTH_MAX {
            return Err(Mismatch::new("the schema's references are nested too deeply").into());
        }
        self.depth += 1;
        let outcome = stacker::maybe_grow(STACK_RESERVE_BYTES, STACK_SEGMENT_BYTES, || {
            if !matches!(keywords.last(), Some(Keyword::Unevaluated(..))) {
                return keywords.iter().try_for_each(|keyword| self.keyword(keyword, value, marks));
            }
            // These keywords must not see the marks of the enclosing schema's other keywords.
            let mut own = self.new_marks(value.child_count())?;
            keywords.iter().try_for_each(|keyword| self.keyword(keyword, value, &mut own))?;
            merge(marks, &own);
            Ok(())
        });
        self.depth -= 1;
        outcome
    }

    /// Returns true if the value satisfies a subschema. Only then do its marks count.
    fn trial(
        &mut self,
        index: SchemaIndex,
        value: &Value<'_>,
        marks: &mut [bool],
    ) -> Outcome<bool> {
        let mut own = self.new_marks(marks.len())?;
        let was_trying = std::mem::replace(&mut self.is_trying, true);
        let outcome = self.apply(index, value, &mut own);
        self.is_trying = was_trying;
        match outcome {
            Ok(()) => {
                merge(marks, &own);
                Ok(true)
            }
            Err(Failure::Invalid(_)) => Ok(false),
            Err(aborted) => Err(aborted),
        }
    }

    fn new_marks(&mut self, count: usize) -> Outcome<Vec<bool>> {
        self.steps.spend(count / 8)?;
        Ok(vec![false; count])
    }

    fn require(&self, holds: bool, reason: fmt::Arguments<'_>) -> Outcome {
        if holds {
            return Ok(());
        }
        Err(Failure::Invalid((!self.is_trying).then(|| Mismatch::new(reason))))
    }

    fn keyword(&mut self, keyword: &Keyword, value: &Value<'_>, marks: &mut [bool]) -> Outcome {
        match keyword {
            Keyword::Never => self.require(false, format_args!("no value is allowed")),
            Keyword::Also(schema) => self.apply(*schema, value, marks),
            Keyword::AnyOf(branches) => {
                // Every matching branch contributes marks.
                let enough = if marks.is_empty() { 1 } else { branches.len() };
                let count = self.count_matches(branches, enough, value, marks)?;
                self.require(count > 0, format_args!("no branch of anyOf matches"))
            }
            Keyword::OneOf(branches) => {
                let count = self.count_matches(branches, 2, value, marks)?;
                let found = if count == 0 { "no" } else { "more than one" };
                self.require(count == 1, format_args!("{found} branch of oneOf matches"))
            }
            Keyword::Not(schema) => {
                let matches = self.trial(*schema, value, &mut [])?;
                self.require(!matches, format_args!("the subschema of not matches"))
            }
            Keyword::If { condition, then, otherwise } => {
                let branch = if self.trial(*condition, value, marks)? { then } else { otherwise };
                branch.map_or(Ok(()), |schema| self.apply(schema, value, marks))
            }
            Keyword::Type(allowed) => {
                let found = value.value_type();
                let holds = allowed.iter().any(|allowed| allowed.includes(found));
                let expected = fmt::from_fn(|formatter| {
                    let names: Vec<&str> = allowed.iter().map(|allowed| allowed.name()).collect();
                    formatter.write_str(&names.join(" or "))
                });
                self.require(holds, format_args!("expected {expected}, found {}", found.name()))
            }
            Keyword::Enum(allowed) => {
                self.steps.spend(value.weight())?;
                let allowed: &[Value<'_>] = allowed;
                let holds = allowed.binary_search_by(|allowed| allowed.cmp(value)).is_ok();
                self.require(holds, format_args!("the value is not allowed by enum or const"))
            }
            _ => match value {
                Value::Null | Value::Boolean(_) => Ok(()),
                Value::Number(number) => self.number(keyword, *number),
                Value::String(text) => self.string(keyword, text),
                Value::Array(items) => self.array(keyword, items, marks),
                Value::Object(properties) => self.object(keyword, value, properties, marks),
            },
        }
    }

    /// Counts the branches that match, and stops once there are `enough`.
    fn count_matches(
        &mut self,
        branches: &[SchemaIndex],
        enough: usize,
        value: &Value<'_>,
        marks: &mut [bool],
    ) -> Outcome<usize> {
        let mut count = 0;
        for branch in branches {
            count += usize::from(self.trial(*branch, value, marks)?);
            if count == enough {
                break;
            }
        }
        Ok(count)
    }

    fn number(&self, keyword: &Keyword, number: Number) -> Outcome {
        let (holds, relation, limit) = match *keyword {
            Keyword::Minimum { limit, is_exclusive: false } => (number >= limit, "at least", limit),
            Keyword::Minimum { limit, is_exclusive: true } => (number > limit, "more than", limit),
            Keyword::Maximum { limit, is_exclusive: false } => (number <= limit, "at most", limit),
            Keyword::Maximum { limit, is_exclusive: true } => (number < limit, "less than", limit),
            Keyword::MultipleOf(divisor) => {
                (number.is_multiple_of(divisor), "a multiple of", divisor)
            }
            _ => return Ok(()),
        };
        self.require(holds, format_args!("expected {relation} {limit}"))
    }

    fn string(&mut self, keyword: &Keyword, text: &str) -> Outcome {
        match keyword {
            Keyword::Size(Type::String, range) => {
                self.steps.spend(text_weight(text))?;
                self.count(text.chars().count(), range, "characters")
            }
            Keyword::Pattern(index) => {
                let patterns = &self.schema.patterns;
                let holds = patterns.is_match(*index, text, self.steps)?;
                self.require(holds, format_args!("expected a match of {}", patterns.text(*index)))
            }
            _ => Ok(()),
        }
    }

    fn count(&self, count: usize, range: &RangeInclusive<usize>, unit: &str) -> Outcome {
        let minimum = range.start();
        let maximum = range.end();
        self.require(count >= *minimum, format_args!("expected at least {minimum} {unit}"))?;
        self.require(count <= *maximum, format_args!("expected at most {maximum} {unit}"))
    }

    fn array(&mut self, keyword: &Keyword, items: &[Value<'_>], marks: &mut [bool]) -> Outcome {
        match keyword {
            Keyword::Size(Type::Array, range) => self.count(items.len(), range, "items"),
            Keyword::Items { prefix, rest } => {
                let schemas = prefix.iter().chain(rest.iter().cycle());
                for (index, (item, schema)) in items.iter().zip(schemas).enumerate() {
                    self.apply(*schema, item, &mut []).map_err(|failure| failure.within(index))?;
                    mark(marks, index);
                }
                Ok(())
            }
            Keyword::Contains { schema, count, evaluates_items } => {
                let mut matches = 0;
                for (index, item) in items.iter().enumerate() {
                    if self.trial(*schema, item, &mut [])? {
                        matches += 1;
                        if *evaluates_items {
                            mark(marks, index);
                        }
                    }
                }
                self.count(matches, count, "items that match contains")
            }
            Keyword::UniqueItems => {
                let weight: usize = items.iter().map(Value::weight).sum();
                self.steps.spend(weight * (items.len() + 1).ilog2() as usize)?;
                let mut sorted: Vec<&Value<'_>> = items.iter().collect();
                sorted.sort_unstable();
                let holds = sorted.windows(2).all(|pair| pair[0] != pair[1]);
                self.require(holds, format_args!("the items are not unique"))
            }
            Keyword::Unevaluated(Type::Array, schema) => {
                for (index, item) in items.iter().enumerate() {
                    if !std::mem::replace(&mut marks[index], true) {
                        self.apply(*schema, item, &mut []).map_err(|error| error.within(index))?;
                    }
                }
                self.steps.spend(items.len() / 8).map_err(Failure::from)
            }
            _ => Ok(()),
        }
    }

    fn object(
        &mut self,
        keyword: &Keyword,
        object: &Value<'_>,
        properties: &[Property<'_>],
        marks: &mut [bool],
    ) -> Outcome {
        let has =
            |name: &str| properties.binary_search_by(|(known, _)| (**known).cmp(name)).is_ok();
        match keyword {
            Keyword::Size(Type::Object, range) => self.count(properties.len(), range, "properties"),
            Keyword::Required { if_present, names } if if_present.as_deref().is_none_or(has) => {
                self.steps.spend(names.len())?;
                names.iter().try_for_each(|name| {
                    self.require(has(name), format_args!("a required property is missing"))
                        .map_err(|failure| failure.within(name))
                })
            }
            Keyword::DependentSchema { if_present, schema } if has(if_present) => {
                self.apply(*schema, object, marks)
            }
            Keyword::Properties(rules) => {
                for (index, (name, value)) in properties.iter().enumerate() {
                    if self.property(rules, name, value).map_err(|failure| failure.within(name))? {
                        mark(marks, index);
                    }
                }
                Ok(())
            }
            Keyword::PropertyNames(schema) => properties.iter().try_for_each(|(name, _)| {
                let text = Value::String((**name).into());
                self.apply(*schema, &text, &mut []).map_err(|failure| failure.within(name))
            }),
            Keyword::Unevaluated(Type::Object, schema) => {
                for (index, (name, value)) in properties.iter().enumerate() {
                    if !std::mem::replace(&mut marks[index], true) {
                        self.apply(*schema, value, &mut []).map_err(|error| error.within(name))?;
                    }
                }
                self.steps.spend(properties.len() / 8).map_err(Failure::from)
            }
            _ => Ok(()),
        }
    }

    /// Applies the subschemas for one property. Returns false if there are none.
    fn property(&mut self, rules: &Properties, name: &str, value: &Value<'_>) -> Outcome<bool> {
        self.steps.spend(1 + text_weight(name))?;
        let mut is_evaluated = false;
        if let Some(schema) = rules.named.get(name) {
            self.apply(*schema, value, &mut [])?;
            is_evaluated = true;
        }
        for (pattern, schema) in &rules.patterns {
            if self.schema.patterns.is_match(*pattern, name, self.steps)? {
                self.apply(*schema, value, &mut [])?;
                is_evaluated = true;
            }
        }
        match rules.additional {
            Some(schema) if !is_evaluated => self.apply(schema, value, &mut []).map(|()| true),
            _ => Ok(is_evaluated),
        }
    }
}

fn mark(marks: &mut [bool], index: usize) {
    if let Some(mark) = marks.get_mut(index) {
        *mark = true;
    }
}

fn merge(marks: &mut [bool], others: &[bool]) {
    for (mark, other) in marks.iter_mut().zip(others) {
        *mark |= other;
    }
}
