//! Finds the [`Band`] of a join that keeps all rows, from its conditions on two columns.
//!
//! The conditions stay in the plan, so a band only has to contain all pairs that satisfy them.

use std::collections::BTreeMap;
use std::convert::Infallible;

use super::expressions::{columns_of, volatile_function};
use super::graph::{ColumnId, Graph, JoinMethod, JoinStep, Relation};
use super::plan::{Band, JoinOutput};
use super::time::Span;
use super::time_bounds::difference;
use crate::datum::Datum;
use crate::parser::syntax::{Comparison, Expr, JoinType, Location};
use crate::time::DAY;
use crate::types::{Columns, SqlType};

/// Exceeds the change of any time zone's offset, by which adding days differs from adding hours.
const ZONE_SHIFT_MAX_MS: i64 = 2 * DAY;

/// Returns the narrowest band of a join whose inputs have these layouts.
pub(super) fn find(
    graph: &Graph<'_>,
    relation: &Relation,
    join: &JoinStep,
    layouts: [&[ColumnId]; 2],
) -> Option<Band> {
    // A band changes the layout of the state, which the queries with earlier rules must keep.
    if !graph.is_postgresql()
        || !graph.is_relational()
        || !matches!(join.method, JoinMethod::Changes | JoinMethod::FinalTable)
    {
        return None;
    }
    // In an outer join, `WHERE` does not decide which rows match.
    let has_only_pairs = join.kind == JoinType::Inner && join.output == JoinOutput::Pairs;
    let filters = relation.filters.iter().filter(|_| has_only_pairs);
    let indexes = |left: ColumnId, right: ColumnId| {
        let index = |side: usize, column| layouts[side].iter().position(|id| *id == column);
        Some([index(0, left)?, index(1, right)?])
    };
    let mut spans = BTreeMap::new();
    for (operator, first, second) in join.conditions.iter().chain(filters).flat_map(comparisons) {
        let Some(([added, subtracted], span)) =
            constraint(graph, operator, [first, second], relation.location)
        else {
            continue;
        };
        let forward = indexes(subtracted, added).map(|columns| (columns, span));
        let backward = indexes(added, subtracted).map(|columns| (columns, Span::exactly(0) - span));
        if let Some((columns, span)) = forward.or(backward) {
            let known = spans.entry(columns).or_insert(Span::ALL);
            *known = known.intersection(span);
        }
    }
    let bands = spans.into_iter().filter_map(|(columns, Span { low, high })| {
        // Terms that contradict each other reject the remaining pairs themselves.
        Some(Band { columns, lower: low.try_into().ok()?, upper: high.max(low).try_into().ok()? })
    });
    bands.min_by_key(|band| band.upper.abs_diff(band.lower))
}

fn comparisons(term: &Expr) -> Vec<(Comparison, &Expr, &Expr)> {
    match term {
        Expr::Compare(operator, first, second) => vec![(*operator, first, second)],
        Expr::Between(value, low, high) => {
            vec![(Comparison::GreaterOrEqual, value, low), (Comparison::LessOrEqual, value, high)]
        }
        _ => Vec::new(),
    }
}

/// Returns two columns, and a range for the first minus the second that a comparison implies.
fn constraint(
    graph: &Graph<'_>,
    operator: Comparison,
    operands: [&Expr; 2],
    location: Location,
) -> Option<([ColumnId; 2], Span)> {
    let accepted = match operator {
        Comparison::Equal => Span::exactly(0),
        Comparison::Less | Comparison::LessOrEqual => Span { high: 0, ..Span::ALL },
        Comparison::Greater | Comparison::GreaterOrEqual => Span { low: 0, ..Span::ALL },
        Comparison::NotEqual | Comparison::Distinct | Comparison::NotDistinct => return None,
    };
    let kinds: Vec<_> = columns_of(operands).iter().map(|id| &graph.columns[*id].kind).collect();
    let is_local = kinds.iter().all(|kind| matches!(kind, SqlType::Date | SqlType::LocalTimestamp));
    let is_absolute = kinds
        .iter()
        .all(|kind| kind.is_integer() || matches!(kind, SqlType::Timestamp | SqlType::Timestamptz));
    if kinds.len() != 2 || !is_local && !is_absolute {
        return None;
    }
    // An integer that is added to a date counts days.
    let unit = if is_local { DAY } else { 1 };
    let [first, second] = operands.map(|operand| with_literals(graph, operand, unit, location));
    let mut has_call = false;
    let mut margin = i128::from(kinds.iter().any(|kind| kind.has_microseconds()));
    for operand in [&first, &second] {
        operand.visit(&mut |part| match part {
            Expr::Call(..) => has_call = true,
            Expr::Interval(length, _) if is_absolute && graph.depends_on_zone(*length) => {
                margin += i128::from(ZONE_SHIFT_MAX_MS);
            }
            _ => {}
        });
    }
    // A function could convert a local time to an instant.
    let (columns, constant) = difference(&first, &second).filter(|_| !(is_local && has_call))?;
    Some((columns, accepted - Span::new(constant - margin, constant + margin)))
}

/// Computes an expression's constant intervals and integers, and multiplies the integers by `unit`.
fn with_literals(graph: &Graph<'_>, expression: &Expr, unit: i64, location: Location) -> Expr {
    let Ok(replaced) = expression.replace::<Infallible>(&mut |part| {
        if !columns_of([part]).is_empty() || volatile_function(part).is_some() {
            return Ok(None);
        }
        let compiled = graph.compile(part, &[], &Columns::new());
        Ok(Some(match compiled.ok().and_then(|scalar| scalar.typed.evaluate(&[]).ok()) {
            Some(Datum::Interval(length)) => Expr::Interval(length, location),
            Some(Datum::Integer(number)) => Expr::Literal(Datum::Bigint(i64::from(number) * unit)),
            Some(Datum::Bigint(number)) => {
                Expr::Literal(Datum::Bigint(number.saturating_mul(unit)))
            }
            _ => part.clone(),
        }))
    });
    replaced
}
