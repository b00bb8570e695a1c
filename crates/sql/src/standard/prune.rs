//! Removes the columns, expressions and aggregate calls that the result does not depend on.

use std::collections::BTreeSet;

use super::expressions::columns_of;
use super::graph::{ColumnId, Graph, JoinMethod, RelationId, Step};
use super::keys::Keys;
use super::plan::{JoinOutput, OverCall, Windowing};
use super::result::ResultLayout;
use crate::parser::syntax::SourceKind;

/// Returns the columns that the readers of each relation need, by relation ID.
pub(super) fn prune(
    graph: &mut Graph<'_>,
    relations: &[RelationId],
    keys: &[Keys],
    result: &ResultLayout,
) -> Vec<BTreeSet<ColumnId>> {
    let mut needed = vec![BTreeSet::new(); graph.relations.len()];
    needed[result.relation]
        .extend(result.columns.iter().filter(|id| Some(**id) != result.constant_key));
    for &id in relations.iter().rev() {
        let relation = &mut graph.relations[id];
        let produced = &needed[id] | &columns_of(&relation.filters);
        let read = prune_step(&mut relation.step, produced);
        let relation = &graph.relations[id];
        for (side, &input) in relation.inputs.iter().enumerate() {
            let columns: Vec<_> =
                read.intersection(&graph.relations[input].columns).copied().collect();
            // Joins and ranks store their input's rows, which a table's key identifies.
            let needs_key = match &relation.step {
                Step::Join(join) => side == 0 || join.output == JoinOutput::Pairs,
                step => matches!(step, Step::Rank { .. }),
            };
            if needs_key
                && !graph.is_relational()
                && graph.relations[input].kind == SourceKind::Table
                && let Some(key) = keys[input].preferred(graph, &columns)
            {
                needed[input]
                    .extend(key.iter().filter(|id| keys[input].position(**id, &columns).is_none()));
            }
            needed[input].extend(columns);
        }
    }
    needed
}

/// Reduces a step to producing `columns`. Returns them together with the columns that it reads.
fn prune_step(step: &mut Step, mut columns: BTreeSet<ColumnId>) -> BTreeSet<ColumnId> {
    match step {
        Step::Scan(..)
        | Step::SingleRow
        | Step::WorkingTable(_)
        | Step::TableFunctions(_)
        | Step::ClockFilter(_) => {}
        // The next iteration can depend on any column.
        Step::Recursion { outputs, .. } => columns.extend(outputs.values().flatten()),
        Step::Reference(renamed) => {
            let used = renamed.iter().filter(|(_, new)| columns.contains(new));
            columns = used.map(|(old, _)| *old).collect();
        }
        Step::Compute(values) => values.retain(|id, _| columns.contains(id)),
        Step::Union(outputs) => {
            outputs.retain(|id, _| columns.contains(id));
            columns.extend(outputs.values().flatten());
        }
        Step::Aggregate { aggregate, results, .. } => {
            prune_calls(&mut aggregate.calls, results, &columns);
            if let Some(Windowing::Function(windows)) = aggregate.window {
                columns.insert(windows.time.column);
            }
            columns.extend(&aggregate.groups);
            for call in &aggregate.calls {
                columns.extend(call.arguments.iter().chain(&call.filter));
            }
        }
        Step::Windows { windows, partition, .. } => {
            columns.extend(partition.iter().chain([&windows.time.column]));
        }
        Step::Over { over, results } => {
            prune_calls(&mut over.calls, results, &columns);
            columns.extend(over.partition.iter().chain([&over.time.column]));
            for call in &over.calls {
                match call {
                    OverCall::Aggregate(call, _) => {
                        columns.extend(call.arguments.iter().chain(&call.filter))
                    }
                    OverCall::Lag { value, default, .. } => {
                        columns.extend(default.iter().chain([value]))
                    }
                }
            }
        }
        Step::Analytic { analytic, results } => {
            prune_calls(&mut analytic.calls, results, &columns);
            columns.extend(analytic.columns_mut().into_iter().map(|column| *column));
        }
        Step::Join(join) => {
            if let JoinMethod::Interval(bounds) = join.method {
                columns.extend([bounds.left.column, bounds.right.column]);
            }
            for equality in &join.equalities {
                columns.extend([equality.left.converted, equality.right.converted]);
            }
        }
        Step::Rank { rank, number, .. } => {
            rank.has_number = columns.contains(number);
            columns.extend(rank.partition.iter().chain(&rank.ties));
            columns.extend(rank.order.iter().map(|key| key.column));
        }
    }
    columns.extend(columns_of(step.expressions()));
    columns
}

/// Keeps the calls whose results are needed.
fn prune_calls<T>(calls: &mut Vec<T>, results: &mut Vec<ColumnId>, needed: &BTreeSet<ColumnId>) {
    let mut ids = results.iter();
    calls.retain(|_| ids.next().is_some_and(|id| needed.contains(id)));
    results.retain(|id| needed.contains(id));
}
