//! Binds aggregations, aggregate calls and `SELECT DISTINCT`.

use super::grouping::{GROUPING, Groups};
use super::scope::check_scalar;
use super::{Binder, Computed, one_time_only};
use crate::datum::Datum;
use crate::error::{Error, Result, SqlState};
use crate::parser::syntax::{AggregateExpr, Emit, Expr, Location, Query};
use crate::rules::Rules;
use crate::standard::STANDARD_AGGREGATES;
use crate::standard::expressions::{columns_of, is_same, may_fail, only_if, volatile_function};
use crate::standard::graph::{ColumnId, RelationId, Role, Step};
use crate::standard::keys::without_duplicates;
use crate::standard::plan::{Aggregate, AggregateCall, SortKey, Windowing};
use crate::standard::{error_at, unsupported};
use crate::types::SqlType;
use crate::windows::windows;

/// An aggregate call whose arguments are columns.
pub(super) struct BoundCall {
    pub call: AggregateCall,
    pub result: SqlType,
    /// The error to report if the input is a table.
    table_error: Option<Error>,
}

impl Binder<'_> {
    /// Adds the aggregation, and rewrites `outputs` to read its columns.
    pub(super) fn aggregate<'e>(
        &mut self,
        input: RelationId,
        window: Option<Windowing>,
        Groups { expressions, sets }: Groups,
        bounds: &[ColumnId],
        outputs: impl Iterator<Item = &'e mut Expr>,
        location: Location,
    ) -> Result<RelationId> {
        let mut table_error = None;
        let mut computed = Computed::new();
        let mut known = Vec::new();
        for group in expressions {
            known.push((self.column_for(group.clone(), &mut computed)?, group));
        }
        let columns: Vec<_> = known.iter().map(|(column, _)| *column).collect();
        let mut indicators = Vec::new();
        let mut calls = Vec::new();
        let mut results = Vec::new();
        for output in outputs {
            *output = output.replace(&mut |part| {
                if let Some((column, _)) = known.iter().find(|(_, other)| is_same(other, part)) {
                    return Ok(Some(Expr::Resolved(*column)));
                }
                match part {
                    Expr::Aggregate(call) if call.name == GROUPING => {
                        let arguments = grouping_arguments(call, &known[..columns.len()])?;
                        if sets.len() == 1 {
                            return Ok(Some(Expr::Literal(Datum::Integer(0))));
                        }
                        let column =
                            self.graph.add_column(self.label(part), SqlType::Integer, Role::Plain);
                        indicators.push((column, arguments));
                        known.push((column, part.clone()));
                        Ok(Some(Expr::Resolved(column)))
                    }
                    Expr::Aggregate(call) => {
                        let bound = self.call(call, self.graph.text(part), &mut computed)?;
                        let column =
                            self.graph.add_column(self.label(part), bound.result, Role::Plain);
                        self.graph.columns[column].is_record_time =
                            matches!(&call.name[..], "MIN" | "MAX")
                                && bound
                                    .call
                                    .arguments
                                    .iter()
                                    .all(|value| self.graph.columns[*value].is_record_time);
                        self.graph.inherit_details(column, part);
                        table_error = table_error.take().or(bound.table_error);
                        calls.push(bound.call);
                        results.push(column);
                        known.push((column, part.clone()));
                        Ok(Some(Expr::Resolved(column)))
                    }
                    Expr::Resolved(column) if !bounds.contains(column) => {
                        let message = format!(
                            "Non-aggregate column not part of GROUP BY: {}. Add it to GROUP BY, or \
                             use it in an aggregate function.",
                            self.graph.name(*column)
                        );
                        Err(error_at(location, message).with_state(SqlState::GroupingError))
                    }
                    _ => Ok(None),
                }
            })?;
        }
        let read = columns_of(known.iter().map(|(_, expression)| expression));
        if let Some(bound) = bounds.iter().find(|bound| read.contains(bound)) {
            let construct =
                format!("{} in GROUP BY or in an aggregate function", self.graph.name(*bound));
            return unsupported(
                location,
                &construct,
                "Rows are already grouped by window, so select it directly.",
            );
        }
        let input = self.compute(input, computed, location)?;
        let sets: Vec<_> =
            sets.iter().map(|set| set.iter().map(|index| columns[*index]).collect()).collect();
        let aggregate = self.new_aggregate(without_duplicates(columns), calls, window);
        let step = Step::Aggregate { aggregate, results, bounds: bounds.to_vec(), table_error };
        if sets.len() == 1 {
            return self.graph.add(step, vec![input], location);
        }
        self.aggregate_sets(input, &step, &sets, &indicators, location)
    }

    pub(super) fn distinct(
        &mut self,
        input: RelationId,
        columns: &[ColumnId],
        location: Location,
    ) -> Result<RelationId> {
        let groups = without_duplicates(columns.to_vec());
        let aggregate = self.new_aggregate(groups, Vec::new(), None);
        let step = Step::Aggregate {
            aggregate,
            results: Vec::new(),
            bounds: Vec::new(),
            table_error: None,
        };
        self.graph.add(step, vec![input], location)
    }

    fn new_aggregate(
        &self,
        groups: Vec<ColumnId>,
        calls: Vec<AggregateCall>,
        window: Option<Windowing>,
    ) -> Aggregate {
        let keeps_spellings = self.graph.planner.rules == Rules::Postgresql;
        Aggregate { groups, calls, window, keeps_spellings }
    }

    /// Binds a call, and adds its arguments and filter to `computed`.
    pub(super) fn call(
        &mut self,
        call: &AggregateExpr,
        text: String,
        computed: &mut Computed,
    ) -> Result<BoundCall> {
        let name = &call.name[..];
        for part in call.expressions() {
            check_scalar(part, "another aggregate function")?;
        }
        let any = |test: &dyn Fn(&Expr) -> bool| call.expressions().any(|value| value.any(test));
        let subquery = |part: &Expr| match part {
            Expr::Subquery(subquery) => {
                subquery.bound.as_ref().map(|(index, _)| &self.subqueries[*index])
            }
            _ => None,
        };
        let reads_own = any(&|part| {
            matches!(part, Expr::Resolved(_))
                || subquery(part).is_some_and(|inner| !inner.outer.is_empty())
        });
        let reads_outer = any(&|part| {
            matches!(part, Expr::Outer(_))
                || subquery(part)
                    .is_some_and(|inner| !self.graph.outer_columns(inner.relation).is_empty())
        });
        if reads_outer && !reads_own {
            let construct = "An aggregate of only the outer query's columns in a subquery";
            return unsupported(call.location, construct, "Compute it in the outer query.");
        }
        let values = match &call.arguments[..] {
            // Only the `*` of `COUNT(*)` is still a name.
            [Expr::Column(..)] => &[],
            [Expr::Literal(value)] if name == "COUNT" && !call.is_distinct && !value.is_null() => {
                &[]
            }
            values => values,
        };
        let planner = self.graph.planner;
        let takes_distinct = values.len() == 1 && STANDARD_AGGREGATES.contains(&name)
            || planner.rules.is_standard()
                && matches!(name, "ARRAY_AGG" | "JSONB_AGG" | "JSON_AGG" | "STRING_AGG");
        if call.is_distinct && !takes_distinct {
            let hint = "DISTINCT applies to one expression in COUNT, SUM, AVG, MIN or MAX.";
            return unsupported(call.location, &text, hint);
        }
        let kinds: Vec<_> =
            values.iter().map(|value| self.graph.type_of(value)).collect::<Result<_>>()?;
        let constant = |value: &Expr| match value {
            Expr::Literal(value) => Some(value.clone()),
            other => other.as_typed_constant().cloned(),
        };
        let constants: Vec<_> = values.iter().map(constant).collect();
        let texts: Vec<_> = values.iter().map(|value| self.graph.text(value)).collect();
        let function = planner.functions.resolve_aggregate(
            name,
            &kinds,
            &constants,
            &texts,
            planner.settings,
            planner.rules,
        )?;
        let is_extreme = name == "MIN" || name == "MAX";
        let mut table_error = None;
        // A relational query can keep all values of a group, but a table's rows have no order.
        let needs_stream = !self.graph.is_relational() || name.ends_with("_BY_OFFSET");
        if !function.supports_tables && !is_extreme && needs_stream {
            let hint = "It cannot undo a row that changes. Apply it to a stream, or use \
                        COUNT(DISTINCT x), MIN, MAX or ROW_NUMBER.";
            table_error =
                unsupported::<()>(call.location, &format!("{name} over a table"), hint).err();
        }
        let mut arguments = Vec::new();
        for (value, kind) in values.iter().zip(&function.conversions) {
            let mut value = self.convert(value.clone(), kind.as_ref())?;
            if let Some(condition) = &call.filter
                && self.graph.fails_rows()
                && may_fail(&value)
                && volatile_function(condition).is_none()
            {
                self.check_condition(condition, "FILTER", call.location)?;
                value = only_if(condition.clone(), value);
            }
            arguments.push(self.column_for(value, computed)?);
        }
        let mut order = Vec::new();
        if !call.order_by.is_empty() && !STANDARD_AGGREGATES.contains(&name) {
            if !self.graph.is_relational() {
                return one_time_only(
                    call.location,
                    "ORDER BY in an aggregate function",
                    "Use ARRAY_SORT",
                );
            }
            if function.instance.fold.group_function().is_none() {
                return unsupported(
                    call.location,
                    &format!("ORDER BY in {name}"),
                    "Use ARRAY_AGG.",
                );
            }
            for key in self.sort_keys(&call.order_by, computed)? {
                order.push(SortKey { column: arguments.len(), ..key });
                arguments.push(key.column);
            }
        }
        let mut filter = None;
        if let Some(condition) = &call.filter {
            self.check_condition(condition, "FILTER", call.location)?;
            filter = Some(self.column_for(condition.clone(), computed)?);
        }
        let is_distinct = call.is_distinct && !is_extreme;
        let call = AggregateCall {
            name: name.to_owned(),
            fold: function.instance.fold,
            arguments,
            order,
            rules: planner.rules,
            can_retract: function.supports_tables,
            is_distinct,
            filter,
            text,
        };
        Ok(BoundCall { call, result: function.instance.result, table_error })
    }
}

/// Returns the grouping columns that a call to `GROUPING` names.
fn grouping_arguments(call: &AggregateExpr, groups: &[(ColumnId, Expr)]) -> Result<Vec<ColumnId>> {
    let column = |argument: &Expr| {
        groups.iter().find(|(_, group)| is_same(group, argument)).map(|(column, _)| *column)
    };
    let columns: Option<Vec<_>> = call.arguments.iter().map(column).collect();
    // The result has a bit for each argument, and is not negative.
    columns.filter(|columns| (1..=31).contains(&columns.len())).ok_or_else(|| {
        error_at(call.location, "GROUPING needs 1 to 31 expressions of the GROUP BY clause.")
            .with_state(SqlState::GroupingError)
    })
}

pub(super) fn window_clause(query: &Query) -> Result<Option<Windowing>> {
    let Some(clause) = query.window else { return Ok(None) };
    windows(&clause, false).map_err(|error| error_at(query.location, error.message()))?;
    Ok(Some(Windowing::Clause { clause, is_final: query.emit == Some(Emit::Final), lag_ms: 0 }))
}
