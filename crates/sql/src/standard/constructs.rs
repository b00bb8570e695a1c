//! Decides whether a query that ksqlDB rejects is a standard query, or keeps ksqlDB's error.

use super::expressions::integer;
use super::plan::{Operation, Plan, QueryMode};
use super::plan_query;
use crate::catalog::Source;
use crate::parser::syntax::{Comparison, Expr, JoinClause, JoinType, Query, SourceKind};
use crate::planner::Planner;

/// The aggregate functions of standard SQL.
pub(super) const STANDARD_AGGREGATES: [&str; 5] = ["COUNT", "SUM", "AVG", "MIN", "MAX"];

/// Returns true if the standard planner decides on a continuous query that ksqlDB rejects.
///
/// It always decides on a construct that ksqlDB lacks. For a join or an aggregate of a form that
/// both dialects have, it decides only if it accepts the query, so that a mistake keeps ksqlDB's
/// message.
pub fn uses_standard_construct(query: &Query, planner: &Planner<'_>, mode: QueryMode) -> bool {
    if query.has_standard_syntax() {
        return true;
    }
    let sources = query
        .inputs()
        .map(|input| planner.catalog.sources.get(&input.name).map(|source| &**source));
    let sources: Option<Vec<&Source>> = sources.collect();
    let is_accepted = || plan_query(query, planner, mode).is_ok_and(|plan| !repeats_key(&plan));
    let is_join = !query.joins.is_empty();
    let is_grouped = query.group_by.is_some();
    let Some(sources) = sources else { return false };
    if sources.iter().any(|source| source.view.is_some()) {
        return true;
    }
    let is_table = sources[0].kind == SourceKind::Table;
    if is_table && sources.iter().any(|source| source.kind == SourceKind::Stream) {
        return false;
    }
    let is_windowed_table =
        |source: &&Source| source.kind == SourceKind::Table && source.format.window.is_some();
    let has_standard_aggregate = calls(query, |name| STANDARD_AGGREGATES.contains(&name));
    let is_beyond_ksqldb = query.joins.iter().any(|join| matches!(join.on, Expr::And(..)))
        || query.sources().count() < sources.len()
        || is_table && has_general_table_join(query, &sources)
        || is_table && calls(query, |name| name == "MIN" || name == "MAX")
        || mode == QueryMode::Persistent && has_standard_aggregate && !is_grouped
        || mode == QueryMode::Persistent && sources.iter().any(is_windowed_table);
    let has_position = query.group_by.iter().flatten().any(|group| integer(group).is_some());
    // Only a standard query, such as `SELECT DISTINCT`, has a result without value columns.
    let reads_only_keys = sources[0].query.is_some() && sources[0].value().next().is_none();
    is_beyond_ksqldb
        || (is_join
            || reads_only_keys
            || has_standard_aggregate
            || has_position
            || is_grouped && !has_aggregate(query, planner))
            && is_accepted()
}

/// Returns true if a query calls an aggregate function.
pub(crate) fn has_aggregate(query: &Query, planner: &Planner<'_>) -> bool {
    calls(query, |name| planner.functions.is_aggregate(name))
}

/// Returns true if a persistent query selects a key column twice, which ksqlDB reports as a mistake.
fn repeats_key(plan: &Plan) -> bool {
    let Operation::Project(values) = &plan.result().operation else { return false };
    let columns: Vec<_> =
        values[..plan.selected].iter().map(|value| value.typed.as_column()).collect();
    let mut key = plan.result().key.iter().flatten().filter_map(|index| *columns.get(*index)?);
    plan.mode == QueryMode::Persistent
        && key.any(|column| columns.iter().filter(|other| **other == Some(column)).count() > 1)
}

fn calls(query: &Query, is_match: impl Fn(&str) -> bool) -> bool {
    query.expressions().any(|expression| {
        expression.any(&|part| matches!(part, Expr::Call(name, _) if is_match(name)))
    })
}

/// Returns true for a join of tables that is neither on both keys nor ksqlDB's foreign-key join.
fn has_general_table_join(query: &Query, sources: &[&Source]) -> bool {
    let inputs: Vec<_> = query.inputs().zip(sources).collect();
    let is_general = |(index, join): (usize, &JoinClause)| {
        let Expr::Compare(Comparison::Equal, left, right) = &join.on else { return false };
        let equates_key = |input: usize| {
            let (from, source) = inputs[input];
            [left, right].into_iter().any(|side| {
                let Expr::Column(alias, name, _) = &**side else { return false };
                alias.as_ref().is_none_or(|alias| *alias == from.alias)
                    && source.key().map(|column| &column.name).eq([name])
            })
        };
        let allows_foreign_key =
            index == 0 && matches!(join.kind, JoinType::Inner | JoinType::Left);
        !(equates_key(index + 1) && (allows_foreign_key || (0..=index).any(equates_key)))
    };
    query.joins.iter().enumerate().any(is_general)
}
