//! Binds the calls with an `OVER` clause in a relational query, which can sort by anything.

use super::over::Known;
use super::{Binder, Computed};
use crate::error::Result;
use crate::parser::syntax::{
    AggregateExpr, Expr, FrameBound, FrameDistance, FrameUnit, Over, WindowFrame,
};
use crate::standard::expressions::{integer, is_same};
use crate::standard::graph::{RelationId, Role, Step};
use crate::standard::plan::{Analytic, AnalyticCall, AnalyticFunction};
use crate::standard::{error_at, unsupported};
use crate::types::SqlType;

/// The functions that exist only with `OVER`, and the form of their arguments.
pub(super) const WINDOW_FUNCTIONS: [(&str, &str); 11] = [
    ("CUME_DIST", "()"),
    ("DENSE_RANK", "()"),
    ("FIRST_VALUE", "(x)"),
    ("LAG", "(x [, n [, default]]), where n is a constant integer"),
    ("LAST_VALUE", "(x)"),
    ("LEAD", "(x [, n [, default]]), where n is a constant integer"),
    ("NTH_VALUE", "(x, n), where n is a constant positive integer"),
    ("NTILE", "(n), where n is a constant positive integer"),
    ("PERCENT_RANK", "()"),
    ("RANK", "()"),
    ("ROW_NUMBER", "()"),
];

impl Binder<'_> {
    /// Adds a relation for each distinct partitioning and order.
    pub(super) fn analytic_calls(
        &mut self,
        mut input: RelationId,
        calls: &[(&Expr, &Over)],
        known: &mut Known,
    ) -> Result<RelationId> {
        let mut remaining = calls.to_vec();
        while let Some(&(_, first)) = remaining.first() {
            let location = first.call.location;
            let mut computed = Computed::new();
            let (partition, order) = self.over_columns(first, &mut computed, &mut Known::new())?;
            let mut analytic = Analytic { partition, order, calls: Vec::new() };
            let mut results = Vec::new();
            for (expression, over) in
                remaining.extract_if(.., |(_, over)| has_same_order(over, first))
            {
                let frame = self.checked_frame(over)?;
                let text = self.graph.text(&Expr::Aggregate(Box::new(over.call.clone())));
                let (function, kind) = self.analytic_function(&over.call, &text, &mut computed)?;
                let column = self.graph.add_column(self.label(expression), kind, Role::Plain);
                self.graph.inherit_details(column, expression);
                analytic.calls.push(AnalyticCall { function, frame, text });
                results.push(column);
                known.push((expression.clone(), column));
            }
            input = self.compute(input, computed, location)?;
            input = self.graph.add(Step::Analytic { analytic, results }, vec![input], location)?;
        }
        Ok(input)
    }

    /// Returns a call's frame, unless its distances do not fit the sort key.
    fn checked_frame(&self, over: &Over) -> Result<WindowFrame> {
        let frame = over.frame.unwrap_or(WindowFrame::DEFAULT);
        for bound in [frame.start, frame.end].into_iter().filter(|_| frame.unit == FrameUnit::Range)
        {
            let (FrameBound::Preceding(distance) | FrameBound::Following(distance)) = bound else {
                continue;
            };
            let kind = match &over.order_by[..] {
                [key] => self.graph.type_of(&key.expression)?,
                _ => None,
            };
            if let FrameDistance::Interval(length) = distance
                && kind == Some(SqlType::Timestamptz)
                && self.graph.depends_on_zone(length)
            {
                let construct = "RANGE with days or months in this time zone";
                return unsupported(
                    over.call.location,
                    construct,
                    "Use hours, or cast the sort key to TIMESTAMP.",
                );
            }
            let fits = kind.is_some_and(|kind| match distance {
                FrameDistance::Count(_) => kind.is_numeric(),
                FrameDistance::Interval(_) => kind.is_temporal() || kind == SqlType::Bigint,
            });
            if !fits {
                let message = format!(
                    "RANGE with the distance {distance} needs one ORDER BY expression of a matching type."
                );
                return Err(error_at(over.call.location, message));
            }
        }
        Ok(frame)
    }

    fn analytic_function(
        &mut self,
        call: &AggregateExpr,
        text: &str,
        computed: &mut Computed,
    ) -> Result<(AnalyticFunction, SqlType)> {
        let AggregateExpr { name, arguments, location, .. } = call;
        let Some((_, form)) = WINDOW_FUNCTIONS.iter().find(|(function, _)| function == name) else {
            if !self.graph.planner.functions.is_aggregate(name) {
                return unsupported(
                    *location,
                    &format!("{name}(...) OVER"),
                    "Use an aggregate or a window function.",
                );
            }
            let bound = self.call(call, text.to_owned(), computed)?;
            return Ok((AnalyticFunction::Aggregate(bound.call), bound.result));
        };
        let positive =
            |value: &Expr| usize::try_from(integer(value)?).ok().filter(|number| *number > 0);
        let is_plain = !call.is_distinct && call.filter.is_none() && call.order_by.is_empty();
        let (value, position) = match (if is_plain { &name[..] } else { "" }, &arguments[..]) {
            ("ROW_NUMBER", []) => return Ok((AnalyticFunction::RowNumber, SqlType::Bigint)),
            ("RANK", []) => return Ok((AnalyticFunction::Rank, SqlType::Bigint)),
            ("DENSE_RANK", []) => return Ok((AnalyticFunction::DenseRank, SqlType::Bigint)),
            ("PERCENT_RANK", []) => return Ok((AnalyticFunction::PercentRank, SqlType::Double)),
            ("CUME_DIST", []) => {
                return Ok((AnalyticFunction::CumulativeDistribution, SqlType::Double));
            }
            ("NTILE", [count]) if let Some(count) = positive(count) => {
                return Ok((AnalyticFunction::Tile(count), SqlType::Integer));
            }
            ("LAG" | "LEAD", [_] | [_, _] | [_, _, _])
                if let Some(rows) = arguments.get(1).map_or(Some(1), integer) =>
            {
                let (value, default, kind) = self.shifted_columns(call, computed)?;
                let rows = if name == "LAG" { rows.saturating_neg() } else { rows };
                return Ok((AnalyticFunction::Shift { value, rows, default }, kind));
            }
            ("FIRST_VALUE", [value]) => (value, Some(1)),
            ("LAST_VALUE", [value]) => (value, None),
            ("NTH_VALUE", [value, position]) if let Some(position) = positive(position) => {
                (value, Some(position))
            }
            _ => {
                return unsupported(
                    *location,
                    &format!("This form of {name}"),
                    &format!("Write {name}{form}."),
                );
            }
        };
        let value = self.column_for(value.clone(), computed)?;
        Ok((AnalyticFunction::Value { value, position }, self.graph.columns[value].kind.clone()))
    }
}

fn has_same_order(left: &Over, right: &Over) -> bool {
    let values = |over: &Over| {
        let order = over.order_by.iter().map(|item| &item.expression);
        Expr::Array(over.partition_by.iter().chain(order).cloned().collect())
    };
    left.order_by == right.order_by && is_same(&values(left), &values(right))
}
