//! Finds the conditions that limit how far apart the times of two joined rows can be.

use std::collections::BTreeSet;

use super::expressions::integer;
use super::graph::ColumnId;
use super::plan::TimeBounds;
use super::time::{Span, Timing};
use crate::parser::query::unit_milliseconds;
use crate::parser::syntax::{Arithmetic, Comparison, Expr};

/// Maximum number of column pairs that are tried as the times of a join.
const CANDIDATES_MAX: usize = 16;

/// The time columns of a join's inputs.
#[derive(Clone, Copy)]
pub(super) struct JoinTimes<'t> {
    pub left: &'t Timing,
    pub right: &'t Timing,
    /// The time columns that have microseconds. Bounds apply to their milliseconds.
    pub fine: &'t BTreeSet<ColumnId>,
    /// Whether every day has 24 hours in the query's time zone.
    pub has_fixed_days: bool,
}

/// The range of a right time column minus a left one.
struct Constraint {
    left: ColumnId,
    right: ColumnId,
    difference: Span,
    /// Whether the range also implies the term.
    is_exact: bool,
}

impl JoinTimes<'_> {
    /// Returns the narrowest bounds that the terms imply together.
    pub fn bounds<'e>(self, terms: impl Iterator<Item = &'e Expr>) -> Option<TimeBounds> {
        let constraints: Vec<_> = terms.flat_map(|term| self.constraints(term)).flatten().collect();
        let pairs: BTreeSet<_> = constraints.iter().map(|one| (one.left, one.right)).collect();
        let candidates = pairs.into_iter().take(CANDIDATES_MAX).filter_map(|(left, right)| {
            let implied = constraints.iter().map(|one| self.translate(one, left, right));
            let Span { low, high } = implied.fold(Span::ALL, Span::intersection);
            let fit = |bound| i64::try_from(bound).ok().filter(|bound| *bound > i64::MIN);
            Some(TimeBounds {
                left: self.left.times[&left].at(left),
                right: self.right.times[&right].at(right),
                lower_ms: fit(low)?,
                // Of two terms that contradict each other, one remains a condition.
                upper_ms: fit(high.max(low))?,
            })
        });
        candidates.min_by_key(|one| {
            (one.upper_ms.abs_diff(one.lower_ms), one.left.lag_ms, one.right.lag_ms)
        })
    }

    /// Returns true if every pair of rows within the bounds satisfies the term.
    pub fn is_implied(self, term: &Expr, bounds: TimeBounds) -> bool {
        let left = bounds.left.column;
        let right = bounds.right.column;
        let is_implied = |constraint: Constraint| {
            let Span { low, high } = self.translate(&constraint, left, right);
            constraint.is_exact
                && self.left.times[&left].origin == self.left.times[&constraint.left].origin
                && self.right.times[&right].origin == self.right.times[&constraint.right].origin
                && low <= i128::from(bounds.lower_ms)
                && high >= i128::from(bounds.upper_ms)
        };
        self.constraints(term).into_iter().all(|constraint| constraint.is_some_and(is_implied))
    }

    /// Returns the range of `right - left` that follows from a constraint on any time columns.
    fn translate(self, constraint: &Constraint, left: ColumnId, right: ColumnId) -> Span {
        constraint.difference + self.right.times[&right].minus(self.right.times[&constraint.right])
            - self.left.times[&left].minus(self.left.times[&constraint.left])
    }

    /// Returns the constraint of each part of a term, or `None` for a part that is not one.
    fn constraints(self, term: &Expr) -> Vec<Option<Constraint>> {
        match term {
            Expr::Compare(operator, first, second) => {
                vec![self.constraint(*operator, first, second)]
            }
            Expr::Between(value, low, high) => vec![
                self.constraint(Comparison::GreaterOrEqual, value, low),
                self.constraint(Comparison::LessOrEqual, value, high),
            ],
            _ => vec![None],
        }
    }

    fn constraint(self, operator: Comparison, first: &Expr, second: &Expr) -> Option<Constraint> {
        let is_day = |part: &Expr| matches!(part, Expr::Interval(length, _) if length.days != 0);
        if !self.has_fixed_days && (first.any(&is_day) || second.any(&is_day)) {
            return None;
        }
        let ([added, subtracted], constant) = difference(first, second)?;
        let is_exact = !self.fine.contains(&added) && !self.fine.contains(&subtracted);
        let step = i128::from(is_exact);
        let accepted = match operator {
            Comparison::Equal => Span::exactly(0),
            Comparison::Less => Span { high: -step, ..Span::ALL },
            Comparison::LessOrEqual => Span { high: 0, ..Span::ALL },
            Comparison::Greater => Span { low: step, ..Span::ALL },
            Comparison::GreaterOrEqual => Span { low: 0, ..Span::ALL },
            Comparison::NotEqual | Comparison::Distinct | Comparison::NotDistinct => return None,
        };
        let constant = Span::exactly(constant);
        let orientations = [
            Constraint {
                left: subtracted,
                right: added,
                difference: accepted - constant,
                is_exact,
            },
            Constraint {
                left: added,
                right: subtracted,
                difference: constant - accepted,
                is_exact,
            },
        ];
        orientations.into_iter().find(|one| {
            self.left.times.contains_key(&one.left) && self.right.times.contains_key(&one.right)
        })
    }
}

/// Writes `first - second` as one column minus another column plus a constant, if possible.
pub(super) fn difference(first: &Expr, second: &Expr) -> Option<([ColumnId; 2], i128)> {
    let mut columns = Vec::new();
    let mut constant = 0;
    let mut pending = vec![(first, 1), (second, -1)];
    while let Some((part, sign)) = pending.pop() {
        match part {
            Expr::Resolved(column) => columns.push((*column, sign)),
            Expr::Interval(length, _) => constant += sign * i128::from(length.fixed_ms()?),
            Expr::Arithmetic(Arithmetic::Add, left, right) => {
                pending.extend([(&**left, sign), (right, sign)])
            }
            Expr::Arithmetic(Arithmetic::Subtract, left, right) => {
                pending.extend([(&**left, sign), (right, -sign)])
            }
            Expr::Call(name, arguments) if name == "UNIX_TIMESTAMP" || name == "FROM_UNIXTIME" => {
                pending.push((arguments.first()?, sign));
            }
            Expr::Call(name, arguments) if name == "TIMESTAMPADD" || name == "TIMESTAMPSUB" => {
                let [Expr::Unit(unit), count, time] = &arguments[..] else { return None };
                let length_ms = i128::from(integer(count)?) * i128::from(unit_milliseconds(unit)?);
                constant += sign * if name == "TIMESTAMPADD" { length_ms } else { -length_ms };
                pending.push((time, sign));
            }
            _ => constant += sign * i128::from(integer(part)?),
        }
    }
    match columns[..] {
        [(added, 1), (subtracted, -1)] | [(subtracted, -1), (added, 1)] => {
            Some(([added, subtracted], constant))
        }
        _ => None,
    }
}
