//! Plans `GROUP BY` and aggregate function calls.

use std::sync::Arc;

use super::Planner;
use super::items::ResultColumn;
use super::names::NameResolver;
use super::query::counts_rows;
use super::result::Keys;
use super::{
    AggregateCall, AggregateStep, Partitioning, PlanVersion, REPARTITION_WINDOWS, Relation, Step,
};
use crate::catalog::{KeyWindow, ROW_COLUMNS, WINDOW_COLUMNS};
use crate::error::{Result, refuse};
use crate::expression::TypedExpr;
use crate::parser::syntax::{Emit, Expr, Query, SourceKind, WindowKind};
use crate::types::SqlType;

/// An aggregation, with the `SELECT` and `HAVING` clauses rewritten to refer to its output.
pub(super) struct PlannedAggregation {
    pub relation: Relation,
    pub keys: Keys,
    pub items: Vec<ResultColumn>,
    pub having: Option<Expr>,
    pub has_nested_state: bool,
    /// Internal column names and their original SQL text, for error messages.
    pub display_names: Vec<(String, String)>,
}

fn group_name(index: usize) -> String {
    format!("KSQL_GROUP_{index}")
}

fn aggregate_name(index: usize) -> String {
    format!("KSQL_AGG_{index}")
}

fn reject_window_bounds(expression: &Expr) -> Result<()> {
    let mut found = None;
    expression.visit(&mut |part| {
        if let Expr::Column(None, name, _) = part
            && WINDOW_COLUMNS.contains(&&name[..])
            && found.is_none()
        {
            found = Some(name.clone());
        }
    });
    match found {
        Some(name) => {
            refuse!(
                "Window bounds column {name} can only be used in the SELECT clause of windowed aggregations"
            )
        }
        None => Ok(()),
    }
}

impl Planner<'_> {
    pub(super) fn is_aggregate(&self, expression: &Expr) -> bool {
        expression
            .any(&|part| matches!(part, Expr::Call(name, _) if self.functions.is_aggregate(name)))
    }

    fn check_groups(
        &self,
        names: &NameResolver,
        query: &Query,
        groups: &[Expr],
        items: &[ResultColumn],
    ) -> Result<()> {
        for (index, group) in groups.iter().enumerate() {
            if groups[..index].contains(group) {
                refuse!(GroupingError, "Duplicate GROUP BY expression: {group}");
            }
            let mut aggregate = None;
            group.visit(&mut |part| {
                if let Expr::Call(name, _) = part
                    && self.functions.is_aggregate(name)
                {
                    aggregate = Some(name.clone());
                }
            });
            if let Some(name) = aggregate {
                refuse!(
                    GroupingError,
                    "GROUP BY does not support aggregate functions: {name} is an aggregate function."
                );
            }
            reject_window_bounds(group)?;
        }
        let having =
            query.having.as_ref().map(|having| names.qualify(having, "HAVING")).transpose()?;
        if let Some(having) = &having {
            reject_window_bounds(having)?;
        }
        let all = items.iter().map(|item| &item.expression).chain(&having);
        if !all.into_iter().any(|expression| self.is_aggregate(expression)) {
            refuse!(
                GroupingError,
                "GROUP BY requires aggregate functions in either the SELECT or HAVING clause.\nTo do a count: SELECT \
                 COUNT(*) FROM ..."
            );
        }
        Ok(())
    }

    /// Plans the aggregation and replaces aggregate calls with references to its output columns.
    pub(super) fn plan_aggregation(
        &self,
        names: &NameResolver,
        relation: Relation,
        keys: Keys,
        query: &Query,
        groups: Vec<Expr>,
        items: Vec<ResultColumn>,
    ) -> Result<PlannedAggregation> {
        self.check_groups(names, query, &groups, &items)?;
        let mut calls: Vec<Expr> = Vec::new();
        let mut rewrite = |expression: &Expr| -> Result<Expr> {
            expression.replace(&mut |part| {
                if let Some(index) = groups.iter().position(|group| group == part) {
                    return Ok(Some(Expr::column(group_name(index))));
                }
                let Expr::Call(name, arguments) = part else { return Ok(None) };
                if !self.functions.is_aggregate(name) {
                    return Ok(None);
                }
                if arguments.iter().any(|argument| self.is_aggregate(argument)) {
                    refuse!("Aggregate functions can not be nested: {}", names.to_internal(part));
                }
                arguments.iter().try_for_each(reject_window_bounds)?;
                let is_same = |call: &Expr| {
                    call == part && is_count_star(names, call) == is_count_star(names, part)
                };
                let index = calls.iter().position(is_same).unwrap_or_else(|| {
                    calls.push(part.clone());
                    calls.len() - 1
                });
                Ok(Some(Expr::column(aggregate_name(index))))
            })
        };
        let mut rewritten = Vec::new();
        let mut others = Vec::new();
        for item in &items {
            let expression = rewrite(&item.expression)?;
            if expression.any(&|part| matches!(part, Expr::Column(Some(_), ..))) {
                others.push(names.to_internal(&item.expression).to_string());
            }
            rewritten.push(ResultColumn { expression, name: item.name.clone() });
        }
        if !others.is_empty() {
            refuse!(
                GroupingError,
                "Non-aggregate SELECT expression(s) not part of GROUP BY: {}\nEither add the column(s) to the GROUP BY or \
                 remove them from the SELECT.",
                others.join(", ")
            );
        }
        let having =
            query.having.as_ref().map(|having| names.qualify(having, "HAVING")).transpose()?;
        let having = having.as_ref().map(&mut rewrite).transpose()?;
        if let Some(column) = having.as_ref().and_then(|having| first_column(names, having)) {
            refuse!(
                GroupingError,
                "Non-aggregate HAVING expression not part of GROUP BY: {column}"
            );
        }
        let (relation, keys, has_nested_state) =
            self.aggregate_relation(names, relation, keys, query, &groups, &calls)?;
        let text = |expression: &Expr| names.to_internal(expression).to_string();
        let groups =
            groups.iter().enumerate().map(|(index, group)| (group_name(index), text(group)));
        let calls =
            calls.iter().enumerate().map(|(index, call)| (aggregate_name(index), text(call)));
        let display_names = groups.chain(calls).collect();
        Ok(PlannedAggregation {
            relation,
            keys,
            items: rewritten,
            having,
            has_nested_state,
            display_names,
        })
    }

    fn aggregate_relation(
        &self,
        names: &NameResolver,
        input: Relation,
        keys: Keys,
        query: &Query,
        groups: &[Expr],
        calls: &[Expr],
    ) -> Result<(Relation, Keys, bool)> {
        let compiled =
            |expression: &Expr| self.compile(&input.columns, &names.to_internal(expression));
        let typed = groups.iter().map(compiled).collect::<Result<Vec<_>>>()?;
        let mut columns = Vec::new();
        let mut derived_keys = Vec::new();
        for (index, (group, typed)) in groups.iter().zip(&typed).enumerate() {
            let kind = typed.kind.clone().unwrap_or(SqlType::String);
            columns.push((group_name(index), kind.clone()));
            derived_keys.push((group_name(index), names.to_internal(group).to_string(), kind));
        }
        let mut aggregates = Vec::new();
        let mut has_nested_state = false;
        let mut streams_only = Vec::new();
        for (index, call) in calls.iter().enumerate() {
            let (aggregate, kind, is_nested, supports_tables) =
                self.aggregate_call(names, &input, call)?;
            if let (Expr::Call(name, _), false) = (call, supports_tables) {
                streams_only.push(name.clone());
            }
            has_nested_state |= is_nested;
            aggregates.push(aggregate);
            columns.push((aggregate_name(index), kind));
        }
        if input.kind == SourceKind::Table && !streams_only.is_empty() {
            reject_for_tables(streams_only)?;
        }
        let windows = query.window.as_ref();
        if windows.is_some() {
            if input.kind == SourceKind::Table {
                refuse!("WINDOW clause is only supported for stream sources.");
            }
            columns.extend(WINDOW_COLUMNS.map(|name| (name.to_owned(), SqlType::Bigint)));
        }
        let window = match windows.map(|window| window.kind) {
            Some(WindowKind::Tumbling(size)) => Some(KeyWindow::Tumbling(size)),
            Some(WindowKind::Hopping(size, _)) => Some(KeyWindow::Hopping(size)),
            Some(WindowKind::Session(_)) => Some(KeyWindow::Session),
            None => None,
        };
        let key_columns: Vec<_> = groups.iter().map(|group| names.to_internal(group)).collect();
        // A push query runs all its tasks on a single thread, which preserves timestamp order.
        let repartitions_windows = names.is_for_client
            || self.repartitions_sources()
            || self
                .settings
                .get(REPARTITION_WINDOWS)
                .is_some_and(|on| on.eq_ignore_ascii_case("true"));
        let stays_for_windows = query.window.is_some()
            && matches!(input.partitioning, Partitioning::Unknown(_))
            && !repartitions_windows;
        let are_groups_colocated = (input.partitioning.is_known() || stays_for_windows)
            && !key_columns.iter().any(|column| keys.is_nullable(column));
        let keeps_key = input.kind == SourceKind::Stream
            && input.window.is_none()
            && keys.matches_exactly(&key_columns)
            && (are_groups_colocated || names.version == PlanVersion::V1);
        let partitioning =
            if keeps_key { input.partitioning.clone() } else { Partitioning::Internal };
        let key_format = input.key_format.clone();
        let step = Step::Aggregate(AggregateStep {
            input,
            groups: typed,
            keeps_key,
            calls: aggregates,
            last_row: Arc::clone(&self.functions.last_row),
            window: query.window,
            is_final: query.emit == Some(Emit::Final),
        });
        let relation = Relation {
            kind: SourceKind::Table,
            step: Arc::new(step),
            columns,
            window,
            key_format,
            partitioning,
        };
        Ok((relation, Keys::derived(derived_keys, true), has_nested_state))
    }

    fn aggregate_call(
        &self,
        names: &NameResolver,
        input: &Relation,
        call: &Expr,
    ) -> Result<(AggregateCall, SqlType, bool, bool)> {
        let Expr::Call(name, arguments) = call else {
            refuse!("{call} is not an aggregate function")
        };
        let is_count_star = is_count_star(names, call);
        let internal: Vec<_> =
            arguments.iter().map(|argument| names.to_internal(argument)).collect();
        let typed = internal
            .iter()
            .map(|argument| self.compile(&input.columns, argument))
            .collect::<Result<Vec<TypedExpr>>>()?;
        let kinds: Vec<_> = typed.iter().map(|argument| argument.kind.clone()).collect();
        let constants: Vec<_> = internal
            .iter()
            .map(|argument| match argument {
                Expr::Literal(value) => Some(value.clone()),
                _ => None,
            })
            .collect();
        let texts: Vec<_> = internal.iter().map(Expr::to_string).collect();
        let chosen = self.functions.resolve_aggregate(
            name,
            &kinds,
            &constants,
            &texts,
            self.settings,
            self.rules,
        )?;
        let arguments = typed
            .into_iter()
            .take(chosen.columns)
            .zip(chosen.conversions)
            .map(|(argument, kind)| match kind {
                Some(kind) if argument.kind.is_some() => argument.cast_to(kind, self.rules),
                _ => argument,
            })
            .collect();
        // Every row has a timestamp, so the argument does not need to be evaluated.
        let counts_rows =
            is_count_star || name == "COUNT" && internal == [Expr::column(ROW_COLUMNS[0].0)];
        let arguments = if counts_rows { Vec::new() } else { arguments };
        let aggregate = AggregateCall { fold: chosen.instance.fold, arguments };
        Ok((
            aggregate,
            chosen.instance.result,
            chosen.instance.has_nested_state,
            chosen.supports_tables,
        ))
    }
}

/// True for `COUNT(*)` over a join. It is represented as a count of the first source's `ROWTIME`,
/// but must also count rows in which an outer join has set that column to null. Version 1 plans do
/// not count them, and their state depends on that behavior.
fn is_count_star(names: &NameResolver, call: &Expr) -> bool {
    names.version > PlanVersion::V1
        && names.sources.len() > 1
        && matches!(call, Expr::Call(name, arguments) if name == "COUNT" && counts_rows(arguments))
}

fn first_column(names: &NameResolver, expression: &Expr) -> Option<String> {
    let mut found = None;
    expression.visit(&mut |part| {
        if let Expr::Column(Some(_), ..) = part
            && found.is_none()
        {
            found = Some(names.to_internal(part).to_string());
        }
    });
    found
}

fn reject_for_tables(called: Vec<String>) -> Result<()> {
    let mut functions: Vec<String> = Vec::new();
    for name in called {
        if !functions.contains(&name) {
            functions.push(name);
        }
    }
    let (last, others) =
        functions.split_last().map_or(("", &[][..]), |(last, others)| (&last[..], others));
    let (plural, list) = match others {
        [] => ("", last.to_owned()),
        _ => ("s", format!("{} and {last}", others.join(", "))),
    };
    refuse!(
        "The aggregation function{plural} {list} cannot be applied to a table source, only to a stream source."
    )
}
