//! Gives a subquery's order to the calls whose results depend on the order of their rows.
//!
//! In PostgreSQL, `SELECT STRING_AGG(x, ',') FROM (SELECT … ORDER BY x)` sees sorted rows. Here a
//! subquery's rows are never sorted, so such a call sorts them itself.

use crate::error::{Error, Result};
use crate::parser::syntax::{AggregateExpr, Expr, Location, OrderItem, Over};
use crate::standard::plan::SortKey;

const ORDERED_AGGREGATES: [&str; 2] = ["ARRAY_AGG", "STRING_AGG"];
/// The window functions that depend on a row's position, but not on its peers or its frame.
const POSITIONAL_FUNCTIONS: [&str; 4] = ["LAG", "LEAD", "NTILE", "ROW_NUMBER"];

/// Adds `order` to the calls that have no `ORDER BY`. Window functions follow any grouping, which
/// discards the order.
pub(super) fn inherit_order(
    expression: &mut Expr,
    order: &[SortKey],
    is_grouped: bool,
    location: Location,
) -> Result<()> {
    if order.is_empty() {
        return Ok(());
    }
    let item = |key: &SortKey| OrderItem {
        expression: Expr::Resolved(key.column),
        is_descending: key.is_descending,
        has_highest_nulls: false,
        location,
    };
    let items = || order.iter().map(item).collect();
    *expression = expression.replace::<Error>(&mut |part| {
        Ok(match part {
            Expr::Aggregate(call)
                if call.order_by.is_empty()
                    && !call.is_distinct
                    && ORDERED_AGGREGATES.contains(&&call.name[..]) =>
            {
                let call = AggregateExpr { order_by: items(), ..AggregateExpr::clone(call) };
                Some(Expr::Aggregate(Box::new(call)))
            }
            Expr::Over(over)
                if over.order_by.is_empty()
                    && over.frame.is_none()
                    && !is_grouped
                    && POSITIONAL_FUNCTIONS.contains(&&over.call.name[..]) =>
            {
                Some(Expr::Over(Box::new(Over { order_by: items(), ..Over::clone(over) })))
            }
            _ => None,
        })
    })?;
    Ok(())
}
