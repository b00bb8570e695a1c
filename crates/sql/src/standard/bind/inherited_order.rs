//! Gives PostgreSQL's order of rows to the calls that depend on an order, but do not state one.
//!
//! In PostgreSQL, `SELECT STRING_AGG(x, ',') FROM (SELECT … ORDER BY x)` sees sorted rows, and so
//! does a call with `DISTINCT`. Here a subquery's rows are never sorted, so the call sorts them.

use std::convert::Infallible;

use super::order::has_highest_nulls;
use crate::parser::syntax::{
    AggregateExpr, Expr, FrameBound, FrameUnit, Location, OrderItem, Over, WindowFrame,
};
use crate::rules::Rules;
use crate::standard::plan::SortKey;

const ORDERED_AGGREGATES: [&str; 6] =
    ["ARRAY_AGG", "JSONB_AGG", "JSONB_OBJECT_AGG", "JSON_AGG", "JSON_OBJECT_AGG", "STRING_AGG"];
/// The window functions that depend on a row's position, but not on its peers or its frame.
const POSITIONAL_FUNCTIONS: [&str; 4] = ["LAG", "LEAD", "NTILE", "ROW_NUMBER"];
/// The window functions that select a row of their frame.
const VALUE_FUNCTIONS: [&str; 3] = ["FIRST_VALUE", "LAST_VALUE", "NTH_VALUE"];
/// The window functions for which all rows are peers if there is no `ORDER BY`.
const RANK_FUNCTIONS: [&str; 4] = ["CUME_DIST", "DENSE_RANK", "PERCENT_RANK", "RANK"];

/// Adds the input's `order` to the calls that have no `ORDER BY`. Window functions follow any
/// grouping, which discards the order.
pub(super) fn inherit_order(
    expression: &Expr,
    order: &[SortKey],
    rules: Rules,
    is_grouped: bool,
    location: Location,
) -> Expr {
    let item = |key: &SortKey| OrderItem {
        expression: Expr::Resolved(key.column),
        is_descending: key.is_descending,
        has_highest_nulls: (key.has_highest_nulls != has_highest_nulls(rules))
            .then_some(key.has_highest_nulls),
        location,
    };
    let order: Vec<_> = order.iter().map(item).collect();
    let Ok(ordered) = expression.replace::<Infallible>(&mut |part| {
        Ok(match part {
            Expr::Aggregate(call) => ordered_aggregate(call, &order),
            Expr::Over(over) if !is_grouped => ordered_window(over, &order),
            _ => None,
        })
    });
    ordered
}

fn ordered_aggregate(call: &AggregateExpr, order: &[OrderItem]) -> Option<Expr> {
    if !call.order_by.is_empty() || !ORDERED_AGGREGATES.contains(&&call.name[..]) {
        return None;
    }
    let order_by = if call.is_distinct {
        vec![OrderItem {
            expression: call.arguments.first()?.clone(),
            is_descending: false,
            has_highest_nulls: Some(true),
            location: call.location,
        }]
    } else {
        order.to_vec()
    };
    Some(Expr::Aggregate(Box::new(AggregateExpr { order_by, ..call.clone() })))
}

fn ordered_window(over: &Over, order: &[OrderItem]) -> Option<Expr> {
    let name = &over.call.name[..];
    if order.is_empty() || !over.order_by.is_empty() || RANK_FUNCTIONS.contains(&name) {
        return None;
    }
    let frame = match over.frame {
        _ if POSITIONAL_FUNCTIONS.contains(&name) => over.frame,
        Some(WindowFrame { unit: FrameUnit::Rows, exclusion: None, .. }) => over.frame,
        // Without an order, the default frame is the whole partition.
        None if ORDERED_AGGREGATES.contains(&name) || VALUE_FUNCTIONS.contains(&name) => {
            let bound = FrameBound::Unbounded;
            Some(WindowFrame { unit: FrameUnit::Rows, start: bound, end: bound, exclusion: None })
        }
        _ => return None,
    };
    Some(Expr::Over(Box::new(Over { order_by: order.to_vec(), frame, ..over.clone() })))
}
