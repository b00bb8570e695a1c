//! Selects the union branches that hold a JSON value.
//!
//! Unlike Avro, JSON does not record which branch a value belongs to, and with `anyOf` its members
//! can be spread over several branches. The branch that preserves the most data is selected.
//! Further branches are selected if they preserve members that would otherwise be lost.

use std::cmp::Reverse;
use std::collections::HashSet;

use ottla_java::json::Json;

use super::{Kind, Model, TypeId};
use crate::decoding::{Budget, TooLarge};

/// Maximum depth to which unions nested in a branch are compared. The work grows exponentially with
/// the depth, so deeper unions are assumed to match.
const NESTED_UNIONS_MAX: usize = 1;

/// The bytes charged per comparison, so that the decoding limit also bounds the running time.
const COMPARISON_BYTES: usize = 2;

/// A double represents all integers up to this value exactly.
const EXACT_DOUBLE_MAX: u64 = 1 << 53;

/// A type that JSON values are read into.
pub trait JsonTarget: Copy {
    fn shape(&self) -> JsonShape<'_, Self>;

    /// Returns the type of the field that holds an object's member, if this type has the shape [`JsonShape::Record`].
    fn member(&self, name: &str) -> Option<Self>;
}

/// The JSON values that a type holds.
#[derive(Debug)]
pub enum JsonShape<'a, T> {
    /// Holds strings, and any other value as text.
    Text,
    Boolean,
    Integer,
    Double,
    /// Holds numbers and Base64 strings.
    Decimal,
    String,
    Base64,
    Enum(&'a [Json]),
    Array(T),
    Map(T),
    Record,
    Union(Vec<T>),
}

/// Returns the indexes of the branches that can hold `json`, best first. The result is empty if no
/// branch holds values of that JSON type.
///
/// # Errors
/// The comparisons exceed the budget.
pub fn select_branches<T: JsonTarget>(
    branches: &[T],
    json: &Json,
    budget: &mut Budget,
) -> Result<Vec<usize>, TooLarge> {
    let mut fits = Vec::with_capacity(branches.len());
    for (index, branch) in branches.iter().enumerate() {
        if let Some(fit) = Fit::for_branch(*branch, json, 0, budget)? {
            fits.push((index, fit));
        }
    }
    // The sort is stable, so the first branch wins a tie.
    fits.sort_by_key(|(_, fit)| fit.rank());
    let mut fits = fits.into_iter();
    let Some((best, fit)) = fits.next() else { return Ok(Vec::new()) };
    let mut selected = vec![best];
    let mut others = fits.filter(|(_, fit)| fit.mismatches == 0).peekable();
    if others.peek().is_some() {
        let mut kept: HashSet<*const Json> = fit.kept.into_iter().collect();
        for (index, fit) in others {
            if fit.kept.iter().any(|value| !kept.contains(value)) {
                kept.extend(fit.kept);
                selected.push(index);
            }
        }
    }
    Ok(selected)
}

/// Merges a branch's value into those of the other branches, reversing [`select_branches`]. At
/// every level, the first non-null value wins.
pub fn merge_branch(merged: &mut Json, branch: Json) {
    match (merged, branch) {
        (merged @ Json::Null, branch) => *merged = branch,
        (Json::Object(members), Json::Object(more)) => {
            for (name, value) in more {
                match members.iter_mut().find(|(known, _)| *known == name) {
                    Some((_, known)) => merge_branch(known, value),
                    None => members.push((name, value)),
                }
            }
        }
        (Json::Array(items), Json::Array(more)) => {
            items.iter_mut().zip(more).for_each(|(item, value)| merge_branch(item, value));
        }
        _ => {}
    }
}

/// The result of comparing a value with a type.
#[derive(Default)]
struct Fit {
    /// The addresses of the values that the type holds, including nested ones.
    kept: Vec<*const Json>,
    /// The number of nested values whose field has a different type.
    mismatches: usize,
    /// Values that the type holds only after a conversion.
    conversions: usize,
    /// Non-string values that the type can hold only as text.
    texts: usize,
    /// True if the whole value can be held only as text. Any branch that preserves the value's
    /// structure is then preferred.
    is_text: bool,
}

impl Fit {
    /// Returns a sort key that puts the best fit first.
    fn rank(&self) -> (usize, bool, Reverse<usize>, usize, usize) {
        (self.mismatches, self.is_text, Reverse(self.kept.len()), self.texts, self.conversions)
    }

    /// Compares a value with a branch. Returns `None` if the branch does not hold values of that JSON type.
    fn for_branch<T: JsonTarget>(
        branch: T,
        json: &Json,
        unions: usize,
        budget: &mut Budget,
    ) -> Result<Option<Self>, TooLarge> {
        let is_text = matches!(branch.shape(), JsonShape::Text) && json.as_str().is_none();
        let mut fit = Self { is_text, ..Self::default() };
        Ok(fit.compare(branch, json, unions, budget)?.then_some(fit))
    }

    /// Compares a value and accumulates the result. Returns false if the target does not hold
    /// values of that JSON type.
    fn compare<T: JsonTarget>(
        &mut self,
        target: T,
        json: &Json,
        unions: usize,
        budget: &mut Budget,
    ) -> Result<bool, TooLarge> {
        budget.spend(COMPARISON_BYTES)?;
        match (target.shape(), json) {
            (_, Json::Null) => {}
            (JsonShape::Union(branches), _) if unions < NESTED_UNIONS_MAX => {
                return self.compare_union(&branches, json, unions + 1, budget);
            }
            (JsonShape::Text, Json::String(_)) => {}
            (shape @ (JsonShape::Text | JsonShape::Union(_)), _) => {
                self.texts += usize::from(matches!(shape, JsonShape::Text));
                self.keep_whole(json, budget)?;
                return Ok(true);
            }
            (JsonShape::Array(item), Json::Array(items)) => {
                for json in items {
                    self.compare_nested(item, json, unions, budget)?;
                }
            }
            (JsonShape::Map(value), Json::Object(members)) => {
                for (_, json) in members {
                    self.compare_nested(value, json, unions, budget)?;
                }
            }
            (JsonShape::Record, Json::Object(members)) => {
                for (name, json) in members {
                    if let Some(field) = target.member(name) {
                        self.compare_nested(field, json, unions, budget)?;
                    }
                }
            }
            (shape, json) => match scalar_conversions(&shape, json) {
                Some(conversions) => self.conversions += conversions,
                None => return Ok(false),
            },
        }
        self.kept.push(json);
        Ok(true)
    }

    fn compare_nested<T: JsonTarget>(
        &mut self,
        target: T,
        json: &Json,
        unions: usize,
        budget: &mut Budget,
    ) -> Result<(), TooLarge> {
        if !self.compare(target, json, unions, budget)? {
            self.mismatches += 1;
        }
        Ok(())
    }

    fn compare_union<T: JsonTarget>(
        &mut self,
        branches: &[T],
        json: &Json,
        unions: usize,
        budget: &mut Budget,
    ) -> Result<bool, TooLarge> {
        let mut fits = Vec::new();
        for branch in branches {
            fits.extend(Self::for_branch(*branch, json, unions, budget)?);
        }
        let Some(best) = fits.iter().min_by_key(|fit| fit.rank()) else { return Ok(false) };
        self.mismatches += best.mismatches;
        self.conversions += best.conversions;
        self.texts += best.texts;
        let selected = fits.iter().filter(|fit| fit.mismatches == 0).chain([best]);
        let kept: HashSet<*const Json> = selected.flat_map(|fit| &fit.kept).copied().collect();
        self.kept.extend(kept);
        Ok(true)
    }

    fn keep_whole(&mut self, json: &Json, budget: &mut Budget) -> Result<(), TooLarge> {
        budget.spend(COMPARISON_BYTES)?;
        self.kept.push(json);
        let mut nested = json.elements().iter().chain(json.members().iter().map(|(_, json)| json));
        nested.try_for_each(|json| self.keep_whole(json, budget))
    }
}

/// Returns 0 if a scalar type holds the value as is, 1 if it needs a conversion, and `None`
/// otherwise.
fn scalar_conversions<T>(shape: &JsonShape<'_, T>, json: &Json) -> Option<usize> {
    let is_number = matches!(json, Json::Integer(_) | Json::Double(_) | Json::Number(_));
    match (shape, json) {
        (JsonShape::Boolean, Json::Boolean(_)) | (JsonShape::String, Json::String(_)) => Some(0),
        (JsonShape::Base64 | JsonShape::Decimal, Json::String(_)) => Some(1),
        (JsonShape::Decimal, _) if is_number => Some(0),
        (JsonShape::Integer, _) if json.as_i64().is_some() => Some(0),
        // JSON Schema counts 1.0 as an integer.
        (JsonShape::Integer, Json::Number(digits)) => {
            let number: f64 = digits.parse().ok()?;
            (number.fract() == 0.0 && number.abs() < EXACT_DOUBLE_MAX as f64).then_some(1)
        }
        (JsonShape::Double, _) if is_number => {
            let is_rounded = json.as_i64().is_some_and(|n| n.unsigned_abs() > EXACT_DOUBLE_MAX);
            Some(usize::from(is_rounded))
        }
        (JsonShape::Double, Json::String(text)) => {
            matches!(text.as_str(), "NaN" | "Infinity" | "-Infinity").then_some(1)
        }
        // A symbol that the schema does not list is kept too, but another branch is preferred.
        (JsonShape::Enum(symbols), Json::String(_)) => Some(usize::from(!symbols.contains(json))),
        (JsonShape::Enum(symbols), _) => {
            let text = json.to_string();
            symbols.iter().any(|symbol| symbol.to_string() == text).then_some(0)
        }
        _ => None,
    }
}

impl JsonTarget for (&Model, TypeId) {
    fn shape(&self) -> JsonShape<'_, Self> {
        let model = self.0;
        let (id, _) = model.unwrap_nullable(self.1);
        match model.kind(id) {
            Kind::Any => JsonShape::Text,
            Kind::Null => JsonShape::Union(Vec::new()),
            Kind::Boolean => JsonShape::Boolean,
            Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64 => JsonShape::Integer,
            Kind::UInt32 | Kind::UInt64 => JsonShape::Integer,
            Kind::Float32 | Kind::Float64 => JsonShape::Double,
            Kind::ExactNumber => JsonShape::Decimal,
            Kind::String => JsonShape::String,
            Kind::Bytes | Kind::Fixed(_) => JsonShape::Base64,
            Kind::Enum(symbols) => JsonShape::Enum(symbols),
            Kind::Array(item) | Kind::Entries(item) => JsonShape::Array((model, *item)),
            Kind::Map { value, .. } => JsonShape::Map((model, *value)),
            Kind::Record(_) => JsonShape::Record,
            Kind::Union { .. } => {
                JsonShape::Union(model.branches(id).into_iter().map(|id| (model, id)).collect())
            }
        }
    }

    fn member(&self, name: &str) -> Option<Self> {
        let model = self.0;
        let Kind::Record(record) = model.kind(model.unwrap_nullable(self.1).0) else { return None };
        record.fields.iter().find(|field| field.name == name).map(|field| (model, field.id))
    }
}
