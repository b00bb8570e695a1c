//! The planner for PostgreSQL's language. It knows nothing about topics, partitions or state.
//!
//! Planning has these steps:
//! 1. `bind` resolves names and checks types, and builds a `graph` of relations. For a relational
//!    query, it also orders the joins and decorrelates the subqueries.
//! 2. `filters` moves conditions toward the sources, and finds the limit of each `ROW_NUMBER`. In a
//!    view, `clock` then gives the conditions on `NOW()` their own relations.
//! 3. `kinds` decides which relations are streams, follows their `time` columns, and chooses the
//!    operations that wait for the watermark.
//! 4. `keys` derives the key of each relation.
//! 5. `windows` lets aggregates assign their own windows where that gives the same result.
//! 6. `result` lays out the result's columns and key.
//! 7. `prune` finds the columns that each relation must produce.
//! 8. `lower` compiles the expressions and writes the [`Plan`].
//!
//! A stored query is planned again at every start, and the layout of its state follows from the
//! plan. Planning is therefore deterministic, and a change to the plan of a continuous query
//! needs a new plan version.

mod band;
mod bind;
mod clock;
mod expressions;
mod filters;
mod graph;
mod keys;
mod kinds;
mod lower;
mod nulls;
pub mod plan;
mod prune;
mod result;
#[cfg(test)]
mod tests;
mod time;
mod time_bounds;
mod views;
mod windows;

pub use plan::*;

use crate::error::{Error, Result, SqlState};
use crate::parser::syntax::{Emit, Location, Query, SourceKind};
use crate::planner::Planner;
use graph::Graph;

/// The aggregate functions of standard SQL.
const STANDARD_AGGREGATES: [&str; 5] = ["COUNT", "SUM", "AVG", "MIN", "MAX"];

/// Plans a `SELECT` that runs once.
pub fn plan_one_time(query: &Query, planner: &Planner<'_>) -> Result<Plan> {
    let graph = Graph::new(planner, QueryMode::OneTime, QueryForm::Relational);
    plan_as(query, graph, SourceKind::Stream)
}

/// Returns the first name in a query that is no column.
pub(crate) fn missing_column(query: &Query, planner: &Planner<'_>) -> Option<String> {
    let query = Query { emit: None, ..query.clone() };
    bind::missing_column(&query, Graph::new(planner, QueryMode::OneTime, QueryForm::Relational))
}

/// Plans the query of a materialized view or a subscription. `names` replace the names of its
/// leading columns.
pub(crate) fn plan_view(query: &Query, planner: &Planner<'_>, names: &[String]) -> Result<Plan> {
    let (mode, is_final) = match query.emit {
        Some(Emit::Subscription { is_final, .. }) => (QueryMode::Push, is_final),
        Some(Emit::Changes) => {
            let hint = "A view is always kept up to date, so remove the clause.";
            return unsupported(query.location, "EMIT CHANGES in a view", hint);
        }
        emit => (QueryMode::Persistent, emit.is_some()),
    };
    let form = if is_final { QueryForm::Final } else { QueryForm::Relational };
    let (graph, mut selection) = bind::bind(query, Graph::new(planner, mode, form))?;
    selection.rename(names, query.location)?;
    plan_bound(query, graph, selection, SourceKind::Stream)
}

/// Plans the query of a ksqlDB statement that an earlier release ran on this planner. A result that
/// can be either a stream or a table gets the sink's kind.
pub(crate) fn plan_stored(query: &Query, planner: &Planner<'_>, sink: SourceKind) -> Result<Plan> {
    plan_as(query, Graph::new(planner, QueryMode::Persistent, QueryForm::Ksqldb), sink)
}

fn plan_as(query: &Query, graph: Graph<'_>, preferred: SourceKind) -> Result<Plan> {
    let (graph, selection) = bind::bind(query, graph)?;
    plan_bound(query, graph, selection, preferred)
}

fn plan_bound(
    query: &Query,
    mut graph: Graph<'_>,
    mut selection: bind::Selection,
    preferred: SourceKind,
) -> Result<Plan> {
    let Graph { mode, form, .. } = graph;
    let relations = graph.reachable_from(selection.relation);
    filters::push_down(&mut graph, &relations)?;
    selection.relation = clock::add_filters(&mut graph, selection.relation)?;
    let relations = graph.reachable_from(selection.relation);
    kinds::derive(&mut graph, &relations)?;
    if graph.is_view() {
        views::check(&graph, &relations, query.location)?;
    }
    let keys = keys::derive(&mut graph, &relations)?;
    windows::merge_into_aggregates(&mut graph, &relations);
    let result = result::lay_out(
        &mut graph,
        &selection,
        &keys[selection.relation],
        preferred,
        query.location,
    )?;
    let needed = prune::prune(&mut graph, &relations, &keys, &result);
    if graph.is_continuous() {
        graph.check_volatile_functions(&relations)?;
    }
    let count = |rows: i64| usize::try_from(rows).unwrap_or(usize::MAX);
    let grace_periods = relations.iter().filter_map(|id| match &graph.relations[*id].step {
        graph::Step::Join(join) => join.within?.grace,
        _ => None,
    });
    let skipped_times = match form {
        QueryForm::Relational if !graph.follows_time(&relations) => SkippedTimes::None,
        QueryForm::Final => SkippedTimes::Invalid,
        _ => SkippedTimes::InvalidAndFuture,
    };
    // The `LIMIT` and `OFFSET` of a view's query are part of its relations.
    let (offset, limit) = match query.emit {
        Some(Emit::Subscription { limit, .. }) => (None, limit),
        _ if graph.is_view() => (None, None),
        _ => (query.offset, query.limit),
    };
    Ok(Plan {
        mode,
        form,
        skipped_times,
        fails_rows: graph.fails_rows(),
        nodes: lower::lower(&graph, &relations, &keys, &needed, &result)?,
        selected: result.selected,
        order: result.order,
        offset: offset.map_or(0, count),
        limit: limit.map(count),
        window: query.window.filter(|_| mode != QueryMode::OneTime),
        join_grace_ms: grace_periods.max(),
        unmet_grace: views::unmet_grace(&graph, &relations),
    })
}

fn error_at(location: Location, message: impl std::fmt::Display) -> Error {
    with_location(location, Error::new(message.to_string()))
}

/// Prefixes an error's message with its location, and keeps its state and its hint.
fn with_location(location: Location, error: Error) -> Error {
    error.context(&format!("line {}:{}: ", location.line, location.column))
}

fn unsupported<T>(location: Location, construct: &str, hint: &str) -> Result<T> {
    Err(error_at(location, format!("{construct} is not supported. {hint}"))
        .with_state(SqlState::FeatureNotSupported))
}
