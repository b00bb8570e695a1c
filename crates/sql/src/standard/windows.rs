//! Merges a window function into the aggregate that groups its rows.
//!
//! An aggregate that assigns its own windows does not copy a row for each hopping window, and does
//! not store the rows of open sessions.

use std::collections::BTreeSet;

use super::expressions::columns_of;
use super::graph::{Graph, RelationId, Step};
use super::plan::{Windowing, Windows};
use crate::parser::syntax::WindowKind;

pub(super) fn merge_into_aggregates(graph: &mut Graph<'_>, relations: &[RelationId]) {
    for &id in relations {
        let Some((windows, path)) = path_to_function(graph, id) else { continue };
        let relation = &mut graph.relations[id];
        let (Step::Aggregate { aggregate, bounds, .. }, Some(window)) =
            (&mut relation.step, relation.window)
        else {
            unreachable!("only a window aggregate has a path")
        };
        aggregate.groups.retain(|column| !window.contains(column));
        aggregate.window = Some(Windowing::Function(windows));
        *bounds = window.to_vec();
        for input in path {
            let input = &mut graph.relations[input];
            input.columns.retain(|column| !window.contains(column));
            if matches!(input.step, Step::Windows { .. }) {
                input.step = Step::Compute([].into());
            }
        }
    }
}

/// Returns the windows of an aggregate, and the relations from its input down to its window
/// function. Returns `None` if anything but the grouping depends on the windows.
fn path_to_function(graph: &Graph<'_>, id: RelationId) -> Option<(Windows, Vec<RelationId>)> {
    let mut relation = &graph.relations[id];
    let window = relation.window?;
    let Step::Aggregate { aggregate, .. } = &relation.step else { return None };
    let mut read: BTreeSet<_> =
        aggregate.calls.iter().flat_map(|call| &call.arguments).copied().collect();
    let mut path = Vec::new();
    loop {
        path.push(relation.inputs[0]);
        relation = &graph.relations[relation.inputs[0]];
        match &relation.step {
            _ if !relation.filters.is_empty() => return None,
            Step::Compute(values) => read.extend(columns_of(values.values())),
            Step::Windows { windows, partition, bounds } if *bounds == window => {
                let groups: BTreeSet<_> = aggregate.groups.iter().collect();
                let has_same_windows = !matches!(windows.kind, WindowKind::Session(_))
                    || groups == partition.iter().chain(bounds).collect();
                let reads_bound = bounds.iter().any(|bound| read.contains(bound));
                return (has_same_windows && !reads_bound).then_some((*windows, path));
            }
            _ => return None,
        }
    }
}
