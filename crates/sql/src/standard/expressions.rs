//! Inspects and rewrites expressions whose columns are resolved.

use std::collections::BTreeSet;
use std::convert::Infallible;

use super::graph::ColumnId;
use crate::datum::Datum;
use crate::parser::syntax::{Comparison, Expr};

/// Functions that return a different value on each call without arguments.
const VOLATILE_FUNCTIONS: [&str; 4] = ["RANDOM", "UNIX_DATE", "UNIX_TIMESTAMP", "UUID"];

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

/// Compares expressions. Unlike `==`, it distinguishes `x / 2` from `x / 2.0`.
pub(super) fn is_same(left: &Expr, right: &Expr) -> bool {
    let literals = |expression: &Expr| {
        let mut literals = Vec::new();
        expression.visit(&mut |part| {
            if let Expr::Literal(value) = part {
                literals.push((std::mem::discriminant(value), value.to_string()));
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
