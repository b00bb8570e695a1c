//! Decides which relations are streams, and which operations wait for the watermark.
//!
//! This runs after the conditions have moved, because they can come from any outer query: `rn = 1`
//! turns a rank into a stream, and `WHERE` can hold the time bounds of a join.

mod join;

use super::expressions::columns_of;
use super::graph::{ColumnId, Graph, JoinMethod, Relation, RelationId, Role, Step};
use super::plan::{SortKey, Windowing};
use super::time::{TIMESTAMP, Time, Timing};
use super::unsupported;
use crate::error::Result;
use crate::parser::syntax::{JoinType, SourceKind};
use crate::types::SqlType;

const TIME_HINT: &str = "Use ROWTIME or the BIGINT or TIMESTAMP column that the stream's TIMESTAMP \
    property names. A subquery must select it unchanged.";

/// Sets the kind of each relation, and completes the steps that depend on time.
pub(super) fn derive(graph: &mut Graph<'_>, relations: &[RelationId]) -> Result<()> {
    let mut timings = vec![Timing::default(); graph.relations.len()];
    let follows_time = graph.follows_time(relations);
    for &id in relations {
        timings[id] = if follows_time {
            derive_timing(graph, id, &timings)?
        } else {
            derive_relational_timing(graph, id, &timings)?
        };
        set_kind(graph, id);
        if graph.relations[id].kind == SourceKind::Table {
            timings[id].times.clear();
        }
    }
    let Some((id, kind)) = relations.last().and_then(|id| timings[*id].ungrouped) else {
        return Ok(());
    };
    let construct = format!("{} without GROUP BY window_start, window_end", kind.function_name());
    let hint = "Group, rank or join its rows by both bounds.";
    unsupported(graph.relations[id].location, &construct, hint)
}

/// Derives the timing of a relation for which time is an ordinary column. Only the joins of a
/// one-time query use it, to find their rows faster.
fn derive_relational_timing(
    graph: &mut Graph<'_>,
    id: RelationId,
    timings: &[Timing],
) -> Result<Timing> {
    let relation = &graph.relations[id];
    match &relation.step {
        Step::Windows { windows, .. } => {
            let column = windows.time.column;
            if !matches!(
                graph.columns[column].kind,
                SqlType::Timestamp
                    | SqlType::Timestamptz
                    | SqlType::LocalTimestamp
                    | SqlType::Bigint
            ) {
                let construct = format!(
                    "{} by {}, which is neither a TIMESTAMP nor a BIGINT,",
                    windows.kind.function_name(),
                    graph.name(column)
                );
                return unsupported(relation.location, &construct, "Cast it to TIMESTAMP.");
            }
            Ok(timings[relation.inputs[0]].clone())
        }
        Step::Scan(..) if graph.is_continuous() => Ok(Timing::default()),
        Step::Rank { .. } => Ok(Timing::default()),
        _ => derive_timing(graph, id, timings),
    }
}

fn derive_timing(graph: &mut Graph<'_>, id: RelationId, timings: &[Timing]) -> Result<Timing> {
    let inputs: Vec<_> = graph.relations[id].inputs.iter().map(|input| &timings[*input]).collect();
    let mut timing = inputs.first().copied().cloned().unwrap_or_default();
    check_input(graph, &graph.relations[id], &timing)?;
    let is_time = |column: &ColumnId| graph.columns[*column].role == Role::Time;
    let Relation { step, window, .. } = &mut graph.relations[id];
    match step {
        Step::Scan(_, columns) => {
            let times = columns.iter().copied().filter(is_time).chain([TIMESTAMP]);
            timing.times = times.map(|column| (column, Time::new(columns[0], 0))).collect();
        }
        Step::SingleRow | Step::WorkingTable(_) => {
            timing.times = [(TIMESTAMP, Time::new(TIMESTAMP, 0))].into();
        }
        Step::TableFunctions(_) | Step::ClockFilter(_) | Step::Analytic { .. } => {}
        Step::Reference(renamed) => {
            let outputs = renamed.iter().map(|(old, new)| (*new, vec![*old])).collect();
            return Ok(Timing::from_union(&inputs, &outputs));
        }
        Step::Union(outputs) | Step::Recursion { outputs, .. } => {
            return Ok(Timing::from_union(&inputs, outputs));
        }
        Step::Join(_) => return join::derive(graph, id, timings),
        // Only `WITHIN` computes a time, which is the latest of several.
        Step::Compute(values) => {
            for (&column, value) in values.iter().filter(|(column, _)| is_time(column)) {
                let parts: Option<Vec<_>> = columns_of([value])
                    .iter()
                    .map(|part| timing.times.get(part).copied())
                    .collect();
                let time = parts.and_then(|parts| Time::any_of(column, &parts));
                timing.times.extend(time.map(|time| (column, time)));
            }
        }
        Step::Windows { windows, bounds, .. } => {
            let time = timing.times[&windows.time.column];
            windows.time = time.at(windows.time.column);
            timing.assign(windows.kind, time, *bounds);
            timing.ungrouped = Some((id, windows.kind));
        }
        Step::Over { over, .. } => {
            let time = timing.times[&over.time.column];
            over.time = time.at(over.time.column);
            timing.hold(time, time.lag_ms);
        }
        Step::Aggregate { aggregate, .. } => {
            if let Some(Windowing::Clause { lag_ms, .. }) = &mut aggregate.window {
                *lag_ms = timing.times[&TIMESTAMP].at(TIMESTAMP).lag_ms;
            } else if let Some((bounds, end)) = timing.close_window(&aggregate.groups) {
                *window = Some(bounds);
                aggregate.window = Some(Windowing::Bounds(end.at(bounds[1])));
                timing.times.retain(|column, _| aggregate.groups.contains(column));
                timing.times.insert(TIMESTAMP, end.shifted(-1));
            }
        }
        Step::Rank { rank, time, .. } => {
            if let Some((bounds, end)) = timing.close_window(&rank.partition) {
                *window = Some(bounds);
                *time = Some(end.at(bounds[1]));
            } else if let [SortKey { column, is_descending: false, .. }] = rank.order[..]
                && let Some(first) = timing.complete(column).filter(|_| rank.limit == 1)
            {
                *time = Some(first.at(column));
                timing.hold(first, first.lag_ms);
            }
        }
    }
    Ok(timing)
}

/// Rejects a step whose input is not the stream, or lacks the time column, that the step needs.
fn check_input(graph: &Graph<'_>, relation: &Relation, input: &Timing) -> Result<()> {
    let is_table = relation.inputs.iter().any(|id| graph.relations[*id].kind == SourceKind::Table);
    let (name, column) = match &relation.step {
        Step::Windows { windows, .. } => (windows.kind.function_name(), windows.time.column),
        Step::Over { over, .. } => ("OVER", over.time.column),
        Step::Aggregate { aggregate, .. } if aggregate.window.is_some() => ("WINDOW", TIMESTAMP),
        Step::Aggregate { table_error: Some(error), .. } if is_table => return Err(error.clone()),
        _ => return Ok(()),
    };
    let (detail, hint) = match input.times.get(&column) {
        Some(time) if !time.is_nullable && !time.is_in_session => return Ok(()),
        _ if is_table => ("on a table".to_owned(), "Apply it to a stream."),
        _ if column == TIMESTAMP => {
            ("on the rows of SESSION".to_owned(), "Group the rows by both bounds first.")
        }
        Some(_) => (
            format!("by {}, which an outer join can set to NULL,", graph.name(column)),
            "Use the time column of the preserved side, or an inner join.",
        ),
        None => (format!("by {}, which is not a time column,", graph.name(column)), TIME_HINT),
    };
    unsupported(relation.location, &format!("{name} {detail}"), hint)
}

fn set_kind(graph: &mut Graph<'_>, id: RelationId) {
    let relation = &graph.relations[id];
    let inputs = || relation.inputs.iter().map(|input| &graph.relations[*input]);
    let is_table = match &relation.step {
        Step::Scan(source, _) => source.kind == SourceKind::Table,
        Step::Aggregate { .. } => relation.window.is_none(),
        Step::Join(_) => graph.relations[relation.inputs[0]].kind == SourceKind::Table,
        _ => inputs().any(|input| input.kind == SourceKind::Table),
    };
    let retracts = match &relation.step {
        Step::Scan(..) | Step::Aggregate { .. } => is_table && graph.is_continuous(),
        Step::Join(join) if join.method != JoinMethod::Changes => false,
        Step::Join(join) if join.kind != JoinType::Inner => true,
        Step::Rank { time, .. } => time.is_none(),
        Step::ClockFilter(filter) if filter.removes_rows => true,
        Step::Analytic { .. } if graph.is_continuous() => true,
        _ => inputs().any(|input| input.retracts),
    };
    let relation = &mut graph.relations[id];
    relation.retracts = retracts;
    relation.kind = if is_table || retracts { SourceKind::Table } else { SourceKind::Stream };
}
