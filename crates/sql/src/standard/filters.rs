//! Moves conditions toward the sources, and turns conditions on a row number into a limit.

use std::collections::{BTreeMap, BTreeSet};

use super::clock::is_clock_term;
use super::expressions::{columns_of, compare_with, integer, replace_columns, volatile_function};
use super::graph::{ColumnId, Graph, Relation, RelationId, Role, Step};
use super::plan::{Analytic, AnalyticCall, AnalyticFunction, Rank};
use super::unsupported;
use crate::error::Result;
use crate::parser::syntax::{Comparison, Expr, JoinType, WindowFrame, WindowKind};

/// Fails if a query that follows the watermark numbers rows without a limit.
pub(super) fn push_down(graph: &mut Graph<'_>, relations: &[RelationId]) -> Result<()> {
    let is_continuous = graph.is_continuous();
    let is_relational = graph.is_relational();
    let fails_rows = graph.fails_rows();
    let follows_clock = graph.follows_clock();
    for &id in relations.iter().rev() {
        take_from_references(graph, id, &graph.readers(relations, id));
        let (earlier, rest) = graph.relations.split_at_mut(id);
        let Relation { step, inputs, filters, location, .. } = &mut rest[0];
        // A view stores only the rows that pass its conditions on the clock. However, the inputs of
        // a lookup must not change with the clock.
        let moves_clock = follows_clock && !matches!(step, Step::Join(join) if join.is_temporal);
        let take_terms = |terms: &mut Vec<Expr>, columns: &BTreeSet<ColumnId>| {
            take_determined_terms(terms, columns, moves_clock)
        };
        let push = |terms: &mut Vec<Expr>, input: &mut Relation| {
            input.filters.extend(take_terms(terms, &input.columns));
        };
        match step {
            Step::Join(join) => {
                for (&input, preserving) in inputs.iter().zip([JoinType::Left, JoinType::Right]) {
                    // `ON` must not remove the rows that an outer join preserves.
                    if join.kind != preserving && join.kind != JoinType::Full {
                        push(&mut join.conditions, &mut earlier[input]);
                    }
                    // `WHERE` must see the NULLs that an outer join adds.
                    if join.kind == preserving || join.kind == JoinType::Inner {
                        push(filters, &mut earlier[input]);
                    }
                }
            }
            // Removing only some rows of a partition would change its sessions.
            Step::Windows { windows, partition, .. }
                if matches!(windows.kind, WindowKind::Session(_)) =>
            {
                let partition = partition.iter().copied().collect();
                earlier[inputs[0]].filters.extend(take_terms(filters, &partition));
            }
            Step::Compute(_) | Step::TableFunctions(_) | Step::Windows { .. } => {
                push(filters, &mut earlier[inputs[0]]);
            }
            // The rows that a later condition rejects must not fail. Earlier rules keep their plans.
            Step::Aggregate { aggregate, .. }
                if fails_rows && aggregate.window.is_none() && !aggregate.groups.is_empty() =>
            {
                // A condition on a session's bounds would make the session keep its rows.
                let can_filter = |column: &ColumnId| {
                    let column = &graph.columns[*column];
                    !column.kind.has_spellings() && column.role != Role::WindowBound
                };
                let groups = aggregate.groups.iter().copied().filter(can_filter).collect();
                earlier[inputs[0]].filters.extend(take_terms(filters, &groups));
            }
            Step::Union(outputs) if fails_rows => {
                for term in take_terms(filters, &outputs.keys().copied().collect()) {
                    for (branch, &input) in inputs.iter().enumerate() {
                        let own = |column| Expr::Resolved(outputs[&column][branch]);
                        earlier[input].filters.push(replace_columns(&term, own));
                    }
                }
            }
            Step::Rank { rank, number, .. } => {
                if let Some(limit) = highest_number(filters, *number).map(|limit| limit.max(1)) {
                    rank.limit = usize::try_from(limit).unwrap_or(usize::MAX);
                    filters.retain(|term| {
                        range(term, *number).is_none_or(|(low, high)| low > 1 || high < limit)
                    });
                } else if is_continuous && is_relational && !rank.order.is_empty() {
                    *step = number_all_rows(rank, *number);
                } else if is_continuous && !is_relational {
                    let hint =
                        "Select it as rn in a subquery, and add WHERE rn <= N to the outer query.";
                    return unsupported(
                        *location,
                        "ROW_NUMBER without a limit in a continuous query",
                        hint,
                    );
                }
            }
            _ => {}
        }
    }
    Ok(())
}

/// Returns the step for a sorted `ROW_NUMBER` without a limit, in which one change can renumber a
/// whole partition.
fn number_all_rows(rank: &Rank, number: ColumnId) -> Step {
    let call = AnalyticCall {
        function: AnalyticFunction::RowNumber,
        frame: WindowFrame::DEFAULT,
        text: "ROW_NUMBER()".to_owned(),
    };
    let analytic = Analytic {
        partition: rank.partition.clone(),
        order: rank.order.clone(),
        calls: vec![call],
    };
    Step::Analytic { analytic, results: vec![number] }
}

/// Removes and returns the terms that depend only on these columns, and on the clock if
/// `moves_clock` is true.
fn take_determined_terms(
    terms: &mut Vec<Expr>,
    columns: &BTreeSet<ColumnId>,
    moves_clock: bool,
) -> Vec<Expr> {
    let is_determined = |term: &mut Expr| {
        (volatile_function(term).is_none() || moves_clock && is_clock_term(term))
            && columns_of([&*term]).is_subset(columns)
    };
    terms.extract_if(.., is_determined).collect()
}

/// Gives a `WITH` query the conditions of its only reader, or the row limits that satisfy all of
/// its readers.
fn take_from_references(graph: &mut Graph<'_>, id: RelationId, readers: &[RelationId]) {
    let terms: Vec<_> = if let [reader] = readers {
        let Relation { step: Step::Reference(renamed), filters, .. } =
            &mut graph.relations[*reader]
        else {
            return;
        };
        let original: BTreeMap<_, _> = renamed.iter().map(|(old, new)| (*new, *old)).collect();
        let restore = |term| replace_columns(&term, |column| Expr::Resolved(original[&column]));
        filters.drain(..).map(restore).collect()
    } else {
        let limit = |number: &ColumnId| {
            let limits = readers.iter().map(|reader| {
                let reader = &graph.relations[*reader];
                let Step::Reference(renamed) = &reader.step else { return None };
                highest_number(&reader.filters, renamed[number])
            });
            let highest = limits.collect::<Option<Vec<_>>>()?.into_iter().max()?;
            Some(compare_with(*number, Comparison::LessOrEqual, highest))
        };
        let columns = graph.relations[id].columns.iter();
        columns.filter(|id| graph.columns[**id].role == Role::RowNumber).filter_map(limit).collect()
    };
    graph.relations[id].filters.extend(terms);
}

/// Returns the highest row number that can satisfy all terms, if they limit it.
pub(super) fn highest_number(terms: &[Expr], number: ColumnId) -> Option<i64> {
    terms.iter().filter_map(|term| range(term, number)).map(|(_, high)| high).min()
}

/// Returns the lowest and highest row number that a term accepts, if it sets an upper bound.
fn range(term: &Expr, number: ColumnId) -> Option<(i64, i64)> {
    let number = Expr::Resolved(number);
    match term {
        Expr::Between(value, low, high) if **value == number => integer(low).zip(integer(high)),
        Expr::Compare(Comparison::LessOrEqual, value, limit)
        | Expr::Compare(Comparison::GreaterOrEqual, limit, value)
            if **value == number =>
        {
            Some((1, integer(limit)?))
        }
        Expr::Compare(Comparison::Less, value, limit)
        | Expr::Compare(Comparison::Greater, limit, value)
            if **value == number =>
        {
            Some((1, integer(limit)?.saturating_sub(1)))
        }
        Expr::Compare(Comparison::Equal, left, right) if **left == number || **right == number => {
            integer(left).or(integer(right)).map(|only| (only, only))
        }
        _ => None,
    }
}
