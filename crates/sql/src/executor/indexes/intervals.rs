//! Finds the values of one column for which a condition can be true, as intervals of sort keys.

use std::ops::Range;

use crate::batch::{IntegerKind, ValueRef, write_ordered};
use crate::datum::Datum;
use crate::executor::scan_range::is_constant;
use crate::expression::cast::convert_by;
use crate::expression::{Form, TypedExpr};
use crate::parser::syntax::Comparison;
use crate::rules::Rules;
use crate::types::SqlType;

/// The maximum number of ranges that a query reads. It uses fewer of its conditions to stay below.
pub(super) const RANGES_MAX: usize = 4096;

/// Consecutive values. An interval never has both NULL and other values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Interval {
    /// Contains every string that starts with the sort key of one of the values.
    pub keys: Range<Vec<u8>>,
    /// Whether there is only one value, whose sort key is the start of the range.
    pub is_point: bool,
}

impl Interval {
    pub fn null() -> Self {
        Self::point(&Datum::Null)
    }

    /// Returns all values except NULL, which follows them.
    pub fn not_null() -> Self {
        Self { keys: vec![0]..Self::null().keys.start, is_point: false }
    }

    fn point(value: &Datum) -> Self {
        let mut key = Vec::new();
        write_ordered(value.into(), &mut key);
        Self { keys: starting_with(&key), is_point: true }
    }
}

/// Returns the range of the strings that start with a prefix, which has a byte other than 0xFF.
pub(super) fn starting_with(prefix: &[u8]) -> Range<Vec<u8>> {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX).expect("a key has a low first byte");
    prefix.to_vec()..[&prefix[..last], &[prefix[last] + 1]].concat()
}

/// A column of a view, as a condition sees it.
pub(super) struct Subject<'a> {
    /// The column's position among the view's values.
    pub column: usize,
    /// The type of its stored values.
    pub kind: &'a SqlType,
    /// The position among the view's values of each column that the condition can read.
    pub inputs: &'a [Option<usize>],
}

impl Subject<'_> {
    /// Returns disjoint intervals in ascending order, or `None` if the column can have any value.
    pub fn intervals(&self, condition: &TypedExpr) -> Option<Vec<Interval>> {
        match &*condition.form {
            Form::And(left, right) => intersection(self.intervals(left), self.intervals(right)),
            Form::Or(left, right) => {
                union([self.intervals(left)?, self.intervals(right)?].concat())
            }
            Form::IsNull { inner, expected: true } if self.is(inner) => {
                Some(vec![Interval::null()])
            }
            Form::Column(_) if self.is(condition) => self.equal_to_any(&[Datum::Boolean(true)]),
            Form::Not(inner) if self.is(inner) => self.equal_to_any(&[Datum::Boolean(false)]),
            Form::Compare(operator, left, right, Rules::Postgresql) if self.is(left) => {
                self.compared(*operator, &constant(right)?)
            }
            Form::Compare(operator, left, right, Rules::Postgresql) if self.is(right) => {
                self.compared(mirrored(*operator), &constant(left)?)
            }
            Form::In(value, items, Rules::Postgresql) if self.is(value) => {
                self.equal_to_any(&items.iter().map(constant).collect::<Option<Vec<_>>>()?)
            }
            Form::Call(call) => {
                self.equal_to_any(call.members.as_ref().filter(|_| self.is(&call.arguments[0]))?)
            }
            _ => None,
        }
    }

    /// Returns true if an expression has the column's value, perhaps in a wider type.
    fn is(&self, expression: &TypedExpr) -> bool {
        match (&*expression.form, &expression.kind) {
            (Form::Column(index), _) => self.inputs[*index] == Some(self.column),
            (Form::Cast(inner, _), Some(target)) => {
                let is_exact = match target {
                    SqlType::Integer => *self.kind == SqlType::Smallint,
                    SqlType::Bigint => self.kind.is_integer(),
                    SqlType::Numeric => self.kind.is_numeric() && !self.kind.is_floating(),
                    SqlType::Double => self.kind.is_floating(),
                    _ => false,
                };
                is_exact && self.is(inner)
            }
            _ => false,
        }
    }

    fn equal_to_any(&self, values: &[Datum]) -> Option<Vec<Interval>> {
        let points = values.iter().map(|value| self.compared(Comparison::Equal, value));
        union(points.collect::<Option<Vec<_>>>()?.concat())
    }

    /// Returns the values of `x` that can satisfy `x operator value`.
    fn compared(&self, operator: Comparison, value: &Datum) -> Option<Vec<Interval>> {
        if matches!(operator, Comparison::NotEqual | Comparison::Distinct | Comparison::NotDistinct)
        {
            return None;
        }
        if value.is_null() {
            return Some(Vec::new());
        }
        let (point, is_exact) = match self.equal_value(value) {
            Some(equal) => (Interval::point(&equal), true),
            None => (Interval::point(&self.adjacent_value(value)?), false),
        };
        let all = Interval::not_null().keys;
        let keys = match operator {
            Comparison::Less if is_exact => all.start..point.keys.start,
            Comparison::Less | Comparison::LessOrEqual => all.start..point.keys.end,
            Comparison::Greater if is_exact => point.keys.end..all.end,
            Comparison::Greater | Comparison::GreaterOrEqual => point.keys.start..all.end,
            _ => return Some(vec![point]),
        };
        Some(vec![Interval { keys, is_point: false }])
    }

    /// Returns a value that is compared with the column as `value` is, and whose sort key is
    /// comparable with those of the column.
    fn equal_value(&self, value: &Datum) -> Option<Datum> {
        let is_integer = matches!(value, Datum::Integer(_) | Datum::Bigint(_));
        let is_comparable = match (self.kind, value) {
            (SqlType::Real | SqlType::Double, _) => return value.as_f64().map(Datum::Double),
            (SqlType::Decimal(..) | SqlType::Numeric, _) if is_integer => {
                return convert_by(value, &SqlType::Numeric, Rules::Postgresql).ok();
            }
            (SqlType::Decimal(..) | SqlType::Numeric, Datum::Decimal(_))
            | (SqlType::String | SqlType::Uuid, Datum::String(_))
            | (SqlType::Char(_), Datum::Char(_))
            | (SqlType::Bytes, Datum::Bytes(_))
            | (SqlType::Interval, Datum::Interval(_)) => true,
            (kind, _) if kind.is_integer() => is_integer,
            (kind, _) => matches!(
                ValueRef::from(value),
                ValueRef::Integer(own, _) if IntegerKind::from_type(kind) == Some(own)
            ),
        };
        is_comparable.then(|| value.clone())
    }

    /// Rounds a value to the column's precision, so that no value of the column is between the two.
    fn adjacent_value(&self, value: &Datum) -> Option<Datum> {
        match (self.kind, value) {
            (kind, Datum::Decimal(_)) if kind.is_integer() => {
                convert_by(value, &SqlType::Bigint, Rules::Postgresql).ok()
            }
            (SqlType::Timestamp, Datum::Timestamptz(time_us))
            | (SqlType::Time, Datum::LocalTime(time_us)) => {
                Some(Datum::Bigint(time_us.div_euclid(1000)))
            }
            _ => None,
        }
    }
}

/// Returns the values that are in both lists. `None` stands for all values.
pub(super) fn intersection(
    left: Option<Vec<Interval>>,
    right: Option<Vec<Interval>>,
) -> Option<Vec<Interval>> {
    let (Some(ones), Some(others)) = (&left, &right) else { return left.or(right) };
    let common = |(one, other): (&Interval, &Interval)| {
        let start = (&one.keys.start).max(&other.keys.start);
        let end = (&one.keys.end).min(&other.keys.end);
        let is_point = one.is_point || other.is_point;
        (start < end).then(|| Interval { keys: start.clone()..end.clone(), is_point })
    };
    let pairs = ones.iter().flat_map(|one| others.iter().map(move |other| (one, other)));
    Some(pairs.filter_map(common).collect())
}

/// Sorts intervals and merges those that overlap. Returns `None` if too many remain.
fn union(mut intervals: Vec<Interval>) -> Option<Vec<Interval>> {
    intervals.sort_by(|one, other| one.keys.start.cmp(&other.keys.start));
    intervals.dedup_by(|next, last| {
        let overlaps = next.keys.start < last.keys.end;
        if overlaps {
            last.is_point &= next.is_point;
            last.keys.end = (&last.keys.end).max(&next.keys.end).clone();
        }
        overlaps
    });
    (intervals.len() <= RANGES_MAX).then_some(intervals)
}

fn constant(expression: &TypedExpr) -> Option<Datum> {
    is_constant(expression).then(|| expression.evaluate(&[]).ok()).flatten()
}

/// Returns the operator that has the same meaning when its operands are swapped.
fn mirrored(operator: Comparison) -> Comparison {
    match operator {
        Comparison::Less => Comparison::Greater,
        Comparison::LessOrEqual => Comparison::GreaterOrEqual,
        Comparison::Greater => Comparison::Less,
        Comparison::GreaterOrEqual => Comparison::LessOrEqual,
        symmetric => symmetric,
    }
}
