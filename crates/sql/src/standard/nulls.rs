//! Finds out whether a value can be NULL, on which the meaning of `NOT IN` depends.

use std::collections::BTreeMap;

use super::expressions::{columns_of, is_same, replace_columns, volatile_function};
use super::graph::{Graph, RelationId, Step, index_of};
use crate::functions::signature::wider;
use crate::parser::syntax::{Expr, JoinType, SourceKind};
use crate::stack::ensure_stack;

/// Whether a value can be NULL, from the strongest guarantee to the weakest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Nulls {
    Never,
    /// The value is a key column of a stream, or one of several key columns of a table.
    InKey,
    Possible,
}

/// Examines an expression over the rows of a relation.
pub(super) fn nulls(graph: &Graph<'_>, id: RelationId, value: &Expr) -> Nulls {
    let relation = &graph.relations[id];
    let excludes_null =
        |term: &Expr| matches!(term, Expr::IsNotNull(tested) if is_same(tested, value));
    if relation.filters.iter().any(excludes_null) && volatile_function(value).is_none() {
        return Nulls::Never;
    }
    let in_input =
        |index: usize, value: &Expr| ensure_stack(|| nulls(graph, relation.inputs[index], value));
    match (&relation.step, value) {
        (Step::Scan(source, columns), Expr::Resolved(column)) => {
            let key_columns = source.key().count();
            if index_of(columns, *column) < source.first_key_index() {
                Nulls::Possible
            } else if source.kind == SourceKind::Table && key_columns == 1 {
                Nulls::Never
            } else {
                Nulls::InKey
            }
        }
        (Step::Reference(renamed), _) => {
            let original: BTreeMap<_, _> = renamed.iter().map(|(old, new)| (*new, *old)).collect();
            in_input(0, &replace_columns(value, |column| Expr::Resolved(original[&column])))
        }
        (Step::Compute(values), Expr::Resolved(column)) => match values.get(column) {
            // `UNION ALL` widens numbers, which cannot fail.
            Some(cast @ Expr::Cast(number, kind))
                if let Expr::Resolved(from) = **number
                    && kind.is_numeric()
                    && wider(&graph.columns[from].kind, kind).as_ref() == Some(kind) =>
            {
                in_input(0, number).min(in_input(0, cast))
            }
            computed => in_input(0, computed.unwrap_or(value)),
        },
        (Step::Union(outputs), _) => {
            let branches = (0..relation.inputs.len()).map(|index| {
                in_input(index, &replace_columns(value, |id| Expr::Resolved(outputs[&id][index])))
            });
            branches.fold(Nulls::Never, Ord::max)
        }
        (step, _) => {
            let read = columns_of([value]);
            let has_columns = |input: &RelationId| read.is_subset(&graph.relations[*input].columns);
            match (step, relation.inputs.iter().position(has_columns)) {
                (Step::Join(join), Some(side)) => {
                    let preserving = [JoinType::Left, JoinType::Right][side];
                    if join.kind != JoinType::Inner && join.kind != preserving {
                        Nulls::Possible
                    } else if join.kind == JoinType::Inner
                        && join.conditions.iter().any(excludes_null)
                    {
                        Nulls::Never
                    } else {
                        in_input(side, value)
                    }
                }
                (_, Some(index)) => in_input(index, value),
                (_, None) => Nulls::Possible,
            }
        }
    }
}
