//! Inspects and rewrites expressions whose columns are resolved.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;

use super::graph::ColumnId;
use crate::datum::Datum;
use crate::parser::syntax::{Comparison, Expr};

/// Functions that return a different value on each call without arguments.
const VOLATILE_FUNCTIONS: [&str; 13] = [
    "CLOCK_TIMESTAMP",
    "CURRENT_DATE",
    "CURRENT_TIME",
    "GEN_RANDOM_UUID",
    "LOCALTIME",
    "LOCALTIMESTAMP",
    "NOW",
    "RANDOM",
    "STATEMENT_TIMESTAMP",
    "TRANSACTION_TIMESTAMP",
    "UNIX_DATE",
    "UNIX_TIMESTAMP",
    "UUID",
];

/// Returns the columns that the expressions read.
pub(super) fn columns_of<'e>(
    expressions: impl IntoIterator<Item = &'e Expr>,
) -> BTreeSet<ColumnId> {
    let mut columns = BTreeSet::new();
    for expression in expressions {
        expression.visit(&mut |part| {
            if let Expr::Resolved(column) = part {
                columns.insert(*column);
            }
        });
    }
    columns
}

pub(super) fn replace_columns(expression: &Expr, replacement: impl Fn(ColumnId) -> Expr) -> Expr {
    let Ok(replaced) = expression.replace::<Infallible>(&mut |part| match part {
        Expr::Resolved(column) => Ok(Some(replacement(*column))),
        _ => Ok(None),
    });
    replaced
}

/// Returns true if an expression reads one of these columns of an enclosing query.
pub(super) fn reads_outer(expression: &Expr, columns: &BTreeSet<ColumnId>) -> bool {
    expression.any(&|part| matches!(part, Expr::Outer(column) if columns.contains(column)))
}

/// Returns an expression in which the columns of enclosing queries look like its own.
pub(super) fn as_resolved(expression: &Expr) -> Expr {
    let Ok(replaced) = expression.replace::<Infallible>(&mut |part| match part {
        Expr::Outer(column) => Ok(Some(Expr::Resolved(*column))),
        _ => Ok(None),
    });
    replaced
}

/// Replaces some columns of an enclosing query with columns of the expression's own query.
pub(super) fn replace_outer(expression: &Expr, columns: &BTreeMap<ColumnId, ColumnId>) -> Expr {
    let Ok(replaced) = expression.replace::<Infallible>(&mut |part| match part {
        Expr::Outer(column) => Ok(columns.get(column).copied().map(Expr::Resolved)),
        _ => Ok(None),
    });
    replaced
}

pub(super) fn has_subquery(expression: &Expr) -> bool {
    expression.any(&|part| matches!(part, Expr::Subquery(_)))
}

/// Returns the equalities and other terms that every alternative of an `OR` requires.
pub(super) fn implied_terms(condition: &Expr) -> Vec<Expr> {
    /// The terms of the first alternative are compared with all other terms.
    const CANDIDATES_MAX: usize = 32;
    if !matches!(condition, Expr::Or(..))
        || has_subquery(condition)
        || volatile_function(condition).is_some()
    {
        return Vec::new();
    }
    let mut common: Option<Vec<Expr>> = None;
    let mut pending = vec![condition];
    while let Some(next) = pending.pop() {
        if let Expr::Or(left, right) = next {
            pending.extend([&**right, left]);
            continue;
        }
        let terms = conjuncts(replace_columns(next, Expr::Resolved));
        match &mut common {
            Some(common) => common.retain(|term| terms.iter().any(|other| is_same(term, other))),
            None => common = Some(terms.into_iter().take(CANDIDATES_MAX).collect()),
        }
    }
    common.unwrap_or_default()
}

/// Returns the first result of `matcher` for any subexpression.
pub(super) fn find<'e, T>(
    expression: &'e Expr,
    matcher: impl Fn(&'e Expr) -> Option<T>,
) -> Option<T> {
    let mut found = None;
    expression.visit(&mut |part| found = found.take().or_else(|| matcher(part)));
    found
}

/// Returns the name of a volatile function that the expression calls.
pub(super) fn volatile_function(expression: &Expr) -> Option<&str> {
    find(expression, |part| match part {
        Expr::Call(name, arguments)
            if arguments.is_empty() && VOLATILE_FUNCTIONS.contains(&&name[..]) =>
        {
            Some(&name[..])
        }
        _ => None,
    })
}

/// Returns true if the values of a row could make an expression fail.
pub(super) fn may_fail(expression: &Expr) -> bool {
    let reads_row = |part: &Expr| matches!(part, Expr::Resolved(_) | Expr::Outer(_));
    expression.any(&|part| {
        matches!(part, Expr::Arithmetic(..) | Expr::Call(..) | Expr::Cast(..) | Expr::Negate(_))
            && part.any(&reads_row)
    })
}

/// Returns `CASE WHEN condition THEN value END`.
pub(super) fn only_if(condition: Expr, value: Expr) -> Expr {
    Expr::Case(vec![(condition, value)], None)
}

/// Compares expressions. Unlike `==`, it distinguishes `x / 2` from `x / 2.0`.
pub(super) fn is_same(left: &Expr, right: &Expr) -> bool {
    let literals = |expression: &Expr| {
        let mut literals = Vec::new();
        expression.visit(&mut |part| {
            if let Expr::Literal(value) = part {
                literals.push((std::mem::discriminant(value), value.to_string()));
            } else if let Expr::Interval(length, location) = part
                && location.is_folded
            {
                // In PostgreSQL's language, a day is not always 24 hours.
                literals.push((std::mem::discriminant(&Datum::Null), format!("{length:?}")));
            }
        });
        literals
    };
    left == right && literals(left) == literals(right)
}

/// Splits a condition into the terms that `AND` joins.
pub(super) fn conjuncts(condition: Expr) -> Vec<Expr> {
    let mut terms = Vec::new();
    let mut pending = vec![condition];
    while let Some(next) = pending.pop() {
        match next {
            Expr::And(left, right) => pending.extend([*right, *left]),
            term => terms.push(term),
        }
    }
    terms
}

/// Joins terms with `AND`, in a balanced tree.
pub(super) fn conjunction(terms: &[Expr]) -> Option<Expr> {
    if terms.len() <= 1 {
        return terms.first().map(|term| replace_columns(term, Expr::Resolved));
    }
    let (left, right) = terms.split_at(terms.len().div_ceil(2));
    Some(Expr::And(Box::new(conjunction(left)?), Box::new(conjunction(right)?)))
}

/// Returns the condition `column operator number`.
pub(super) fn compare_with(column: ColumnId, operator: Comparison, number: i64) -> Expr {
    let number = Expr::Literal(Datum::Bigint(number));
    Expr::Compare(operator, Box::new(Expr::Resolved(column)), Box::new(number))
}

pub(super) fn integer(expression: &Expr) -> Option<i64> {
    match expression {
        Expr::Literal(value @ (Datum::Integer(_) | Datum::Bigint(_))) => value.as_i64(),
        _ => None,
    }
}
