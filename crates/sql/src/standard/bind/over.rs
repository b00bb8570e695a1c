//! Binds the calls with an `OVER` clause: `ROW_NUMBER`, aggregates and `LAG`.

use super::scope::check_scalar;
use super::{Binder, Computed};
use crate::error::{Error, Result};
use crate::expression::cast::convert;
use crate::functions::signature::{common_type, widens};
use crate::parser::syntax::{AggregateExpr, Expr, Frame, Location, OrderItem, Over, WindowFrame};
use crate::rules::Rules;
use crate::standard::STANDARD_AGGREGATES;
use crate::standard::expressions::{integer, is_same};
use crate::standard::graph::{ColumnId, RelationId, Role, Step};
use crate::standard::keys::without_duplicates;
use crate::standard::plan::{self, OverCall, Rank, SortKey, TimeColumn};
use crate::standard::{error_at, unsupported};
use crate::types::SqlType;

/// Expressions that already have a column.
pub(super) type Known = Vec<(Expr, ColumnId)>;

impl Binder<'_> {
    /// Adds the relations for all `OVER` clauses, and rewrites `outputs` to read their results.
    pub(super) fn over_calls(
        &mut self,
        mut relation: RelationId,
        outputs: &mut [Expr],
    ) -> Result<RelationId> {
        let mut calls: Vec<(&Expr, &Over)> = Vec::new();
        for output in &*outputs {
            output.visit(&mut |part| {
                if let Expr::Over(over) = part
                    && !calls.iter().any(|(other, _)| is_same(other, part))
                {
                    calls.push((part, over));
                }
            });
        }
        for (_, over) in &calls {
            over.expressions().try_for_each(|value| check_scalar(value, "OVER"))?;
        }
        let mut known = Known::new();
        let has_other_calls = calls.iter().any(|(_, over)| !is_plain_row_number(over));
        if !self.graph.is_relational() {
            calls.iter().try_for_each(|(_, over)| check_continuous(over))?;
            if has_other_calls {
                relation = self.running_calls(relation, &calls, &mut known)?;
            }
        } else if has_other_calls {
            relation = self.analytic_calls(relation, &std::mem::take(&mut calls), &mut known)?;
        }
        // The key is the partitioning of the ranks, if there are any.
        let running = std::mem::take(&mut known);
        for (call, over) in calls.into_iter().filter(|(_, over)| over.is_row_number()) {
            let mut computed = Computed::new();
            let (partition, order) = self.over_columns(over, &mut computed, &mut known)?;
            let input = self.compute(relation, computed, over.call.location)?;
            let (ranked, number) = self.rank(input, partition, order, over.call.location)?;
            relation = ranked;
            known.push((call.clone(), number));
        }
        known.extend(running);
        for output in outputs {
            *output = output.replace::<Error>(&mut |part| {
                let is_replaced = std::ptr::eq(part, output) || matches!(part, Expr::Over(_));
                let found = known.iter().find(|(other, _)| is_replaced && is_same(other, part));
                Ok(found.map(|(_, column)| Expr::Resolved(*column)))
            })?;
        }
        Ok(relation)
    }

    /// Numbers all rows. The conditions on the number later become the limit.
    pub(super) fn rank(
        &mut self,
        input: RelationId,
        partition: Vec<ColumnId>,
        order: Vec<SortKey>,
        location: Location,
    ) -> Result<(RelationId, ColumnId)> {
        let prefers_later = order
            .iter()
            .any(|key| key.is_descending && self.graph.columns[key.column].role == Role::Time);
        let rank = Rank {
            partition,
            order,
            ties: Vec::new(),
            limit: usize::MAX,
            prefers_later,
            has_number: true,
        };
        let number = self.graph.add_column("ROW_NUMBER()", SqlType::Bigint, Role::RowNumber);
        Ok((
            self.graph.add(Step::Rank { rank, number, time: None }, vec![input], location)?,
            number,
        ))
    }

    /// Returns the partitioning and the order. Adds the partitioning expressions to `known`, so that
    /// selecting one selects a key column.
    pub(super) fn over_columns(
        &mut self,
        over: &Over,
        computed: &mut Computed,
        known: &mut Known,
    ) -> Result<(Vec<ColumnId>, Vec<SortKey>)> {
        let mut partition = Vec::new();
        for value in &over.partition_by {
            let column = self.column_for(value.clone(), computed)?;
            partition.push(column);
            known.push((value.clone(), column));
        }
        Ok((without_duplicates(partition), self.sort_keys(&over.order_by, computed)?))
    }

    /// Adds one relation for all calls other than `ROW_NUMBER`.
    fn running_calls(
        &mut self,
        input: RelationId,
        calls: &[(&Expr, &Over)],
        known: &mut Known,
    ) -> Result<RelationId> {
        let (_, first) = calls[0];
        calls.iter().try_for_each(|(_, over)| check_shared_order(over, first))?;
        let mut computed = Computed::new();
        let (partition, order) = self.over_columns(first, &mut computed, known)?;
        let time = TimeColumn { column: order[0].column, lag_ms: 0 };
        let mut over = plan::Over { partition, time, calls: Vec::new() };
        let mut results = Vec::new();
        for &(expression, Over { call, frame, .. }) in
            calls.iter().filter(|(_, over)| !over.is_row_number())
        {
            let bare = Expr::Aggregate(Box::new(call.clone()));
            let (call, kind) = if call.name == "LAG" {
                self.lag(call, &mut computed)?
            } else {
                let bound = self.call(call, self.graph.text(&bare), &mut computed)?;
                let frame = frame.and_then(WindowFrame::as_running).unwrap_or(Frame::Range(None));
                (OverCall::Aggregate(bound.call, frame), bound.result)
            };
            let column = self.graph.add_column(self.label(&bare), kind, Role::Plain);
            over.calls.push(call);
            results.push(column);
            known.push((expression.clone(), column));
        }
        let input = self.compute(input, computed, first.call.location)?;
        self.graph.add(Step::Over { over, results }, vec![input], first.call.location)
    }

    fn lag(
        &mut self,
        call: &AggregateExpr,
        computed: &mut Computed,
    ) -> Result<(OverCall, SqlType)> {
        let AggregateExpr { arguments, location, .. } = call;
        let is_plain =
            (1..=3).contains(&arguments.len()) && !call.is_distinct && call.filter.is_none();
        let offset =
            arguments.get(1).map_or(Some(1), |offset| usize::try_from(integer(offset)?).ok());
        let Some(offset) = offset.filter(|_| is_plain) else {
            let hint =
                "Write LAG(x [, n [, default]]), where n is a constant integer of 0 or more.";
            return unsupported(*location, "This form of LAG", hint);
        };
        let (value, default, kind) = self.shifted_columns(call, computed)?;
        Ok((OverCall::Lag { value, offset, default }, kind))
    }

    /// Returns the value and the default of `LAG` or `LEAD`, and their common type.
    pub(super) fn shifted_columns(
        &mut self,
        call: &AggregateExpr,
        computed: &mut Computed,
    ) -> Result<(ColumnId, Option<ColumnId>, SqlType)> {
        let default = call.arguments.get(2);
        let kind = self.lag_type(&call.arguments[0], default, call.location)?;
        let mut column =
            |value: &Expr| self.column_for(self.convert(value.clone(), Some(&kind))?, computed);
        let value = column(&call.arguments[0])?;
        let default = default.map(column).transpose()?;
        Ok((value, default, kind))
    }

    /// Returns the value's type, or a wider numeric type if the default needs one.
    fn lag_type(
        &self,
        value: &Expr,
        default: Option<&Expr>,
        location: Location,
    ) -> Result<SqlType> {
        let default_kind = default.map_or(Ok(None), |default| self.graph.type_of(default))?;
        let (kind, other) = match (self.graph.type_of(value)?, default_kind) {
            (Some(kind), Some(other)) if kind != other => (kind, other),
            (kind, other) => return Ok(kind.or(other).unwrap_or(SqlType::String)),
        };
        let rules = self.graph.planner.rules;
        let common = match default {
            _ if !kind.is_numeric() || !other.is_numeric() => {
                widens(&other, &kind).then(|| kind.clone())
            }
            Some(Expr::Literal(number))
                if rules != Rules::Postgresql && convert(number, &kind).as_ref() == Ok(number) =>
            {
                Some(kind.clone())
            }
            _ => common_type(&kind, &other, rules),
        };
        common.ok_or_else(|| {
            error_at(location, format!("LAG needs a default of type {kind}, but got {other}."))
        })
    }
}

fn is_plain_row_number(Over { call, frame, .. }: &Over) -> bool {
    *call == AggregateExpr::new("ROW_NUMBER", Vec::new(), call.location) && frame.is_none()
}

/// Rejects a call in a query that follows the watermark.
fn select_only(location: Location, construct: &str, alternative: &str) -> Result<()> {
    let hint = format!("{alternative}, or use a SELECT or a materialized view without EMIT.");
    unsupported(location, &format!("{construct} in a continuous query"), &hint)
}

/// Rejects a call that needs all rows of its partition.
fn check_continuous(over: &Over) -> Result<()> {
    let name = &over.call.name[..];
    let location = over.call.location;
    if !is_plain_row_number(over) && name != "LAG" && !STANDARD_AGGREGATES.contains(&name) {
        let alternative = "Use ROW_NUMBER() without a frame, COUNT, SUM, AVG, MIN, MAX or LAG";
        return select_only(location, &format!("{name}(...) OVER"), alternative);
    }
    if over.order_by.is_empty() {
        return select_only(location, &format!("{name} without ORDER BY in OVER"), "Add ORDER BY");
    }
    match over.frame {
        Some(frame) if frame.as_running().is_none() => select_only(
            location,
            &format!("OVER with the frame {frame}"),
            "End the frame at CURRENT ROW, and start it at UNBOUNDED PRECEDING, at n PRECEDING for \
             ROWS, or at INTERVAL 'n' unit PRECEDING for RANGE",
        ),
        _ => Ok(()),
    }
}

/// Checks that a clause has one ascending sort key, and agrees with the first clause.
fn check_shared_order(over: &Over, first: &Over) -> Result<()> {
    let includes = |all: &[Expr], some: &[Expr]| {
        some.iter().all(|value| all.iter().any(|other| is_same(value, other)))
    };
    if over.order_by != first.order_by
        || !includes(&over.partition_by, &first.partition_by)
        || !includes(&first.partition_by, &over.partition_by)
    {
        let construct = "OVER with a different PARTITION BY or ORDER BY in the same SELECT";
        return unsupported(over.call.location, construct, "Move one call to a subquery.");
    }
    let construct = match over.order_by[..] {
        [OrderItem { is_descending: false, .. }] => return Ok(()),
        [_] => "OVER with ORDER BY ... DESC",
        _ => "OVER with several ORDER BY expressions",
    };
    unsupported(over.call.location, construct, "Order only by the ascending time column.")
}
