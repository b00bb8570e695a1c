//! Derives the key of each relation, and checks the joins that depend on keys.

use std::collections::{BTreeMap, BTreeSet};

use super::filters::highest_number;
use super::graph::{
    ColumnId, Equality, Graph, JoinMethod, JoinStep, Operand, Relation, RelationId, Role, Step,
};
use super::plan::JoinOutput;
use super::{error_at, unsupported};
use crate::catalog::{KeyWindow, Source, WINDOW_COLUMNS};
use crate::error::Result;
use crate::parser::syntax::{Comparison, Expr, JoinType, Location, SourceKind, WindowKind};
use crate::types::SqlType;

/// Maximum number of alternative keys of a join, which combines those of its inputs.
const ALTERNATIVES_MAX: usize = 16;

/// The values that identify the rows of a relation.
#[derive(Clone, Default)]
pub(super) struct Keys {
    /// The possible keys in order of preference. Only `ROW_NUMBER` introduces a second one,
    /// because a key with the row number applies only if that number is selected.
    pub alternatives: Vec<Vec<ColumnId>>,
    /// The possible keys of a stream that can also be created as a table, because no key repeats.
    unique: Vec<Vec<ColumnId>>,
    /// Columns that an inner join has equated map to the same column.
    representatives: BTreeMap<ColumnId, ColumnId>,
}

impl Keys {
    /// Returns the position of a column in a row, or else of a column with the same values.
    pub fn position(&self, column: ColumnId, layout: &[ColumnId]) -> Option<usize> {
        let is_equal = |id: &ColumnId| self.representative(*id) == self.representative(column);
        layout.iter().position(|id| *id == column).or_else(|| layout.iter().position(is_equal))
    }

    /// Returns the positions of the first key that a row contains.
    pub fn positions(&self, layout: &[ColumnId]) -> Option<Vec<usize>> {
        self.alternatives.iter().find_map(|key| {
            let positions = key.iter().map(|column| self.position(*column, layout));
            positions.collect::<Option<Vec<_>>>().map(without_duplicates)
        })
    }

    /// Returns the first key that needs no row number outside `layout`.
    pub fn preferred(&self, graph: &Graph<'_>, layout: &[ColumnId]) -> Option<&Vec<ColumnId>> {
        let is_available = |id: &ColumnId| {
            graph.columns[*id].role != Role::RowNumber || self.position(*id, layout).is_some()
        };
        self.alternatives.iter().find(|key| key.iter().all(is_available))
    }

    /// Returns the keys that a stream has as a table, if it can be one.
    pub fn to_table(&self) -> Option<Self> {
        (!self.unique.is_empty()).then(|| self.with_alternatives(self.unique.clone()))
    }

    /// Returns the keys of an aggregate or a rank, whose rows the `unique` keys identify. The key of
    /// a stream is its `groups` without the window's bounds.
    fn grouped(
        &self,
        relation: &Relation,
        groups: &[ColumnId],
        unique: Vec<Vec<ColumnId>>,
    ) -> Self {
        if relation.kind == SourceKind::Table {
            return self.with_alternatives(unique);
        }
        let mut key = groups.to_vec();
        key.retain(|id| relation.window.is_none_or(|bounds| !bounds.contains(id)));
        Self { unique, ..self.with_alternatives(vec![key]) }
    }

    fn representative(&self, column: ColumnId) -> ColumnId {
        self.representatives.get(&column).copied().unwrap_or(column)
    }

    fn equate(&mut self, left: ColumnId, right: ColumnId) {
        let kept = self.representative(left);
        let replaced = self.representative(right);
        self.representatives.values_mut().filter(|id| **id == replaced).for_each(|id| *id = kept);
        self.representatives.insert(replaced, kept);
    }

    fn with_alternatives(&self, alternatives: Vec<Vec<ColumnId>>) -> Self {
        Self { alternatives, unique: Vec::new(), representatives: self.representatives.clone() }
    }
}

/// Returns the keys of all relations, by ID. Reduces the equalities of each lookup to its table's key.
pub(super) fn derive(graph: &mut Graph<'_>, relations: &[RelationId]) -> Result<Vec<Keys>> {
    let mut keys = vec![Keys::default(); graph.relations.len()];
    for &id in relations {
        let relation = &graph.relations[id];
        let input = |index: usize| &keys[relation.inputs[index]];
        let derived = match &relation.step {
            Step::Scan(source, columns) => scan_keys(source, columns),
            // The rows of a one-time query never change, so nothing else needs to identify them.
            _ if !graph.is_continuous() => Keys::default(),
            Step::SingleRow | Step::Union(_) | Step::WorkingTable(_) | Step::Recursion { .. } => {
                Keys::default()
            }
            Step::Reference(renamed) => reference_keys(graph, relation, renamed, input(0)),
            Step::TableFunctions(_) if relation.kind == SourceKind::Table => Keys::default(),
            Step::Windows { windows, bounds, .. } if relation.kind == SourceKind::Table => {
                let mut keys = input(0).clone();
                if !matches!(windows.kind, WindowKind::Tumbling(_)) {
                    keys.alternatives.iter_mut().for_each(|key| key.push(bounds[0]));
                }
                keys
            }
            Step::TableFunctions(_) | Step::Windows { .. } => {
                Keys { unique: Vec::new(), ..input(0).clone() }
            }
            Step::Join(join) if join.output == JoinOutput::Pairs => {
                join_keys(graph, relation, join, input(0), input(1))?
            }
            // A stream's key does not identify its rows.
            Step::Join(_) | Step::ClockFilter(_)
                if graph.relations[relation.inputs[0]].kind != relation.kind =>
            {
                input(0).with_alternatives(Vec::new())
            }
            Step::Compute(_) | Step::Join(_) | Step::ClockFilter(_) => input(0).clone(),
            Step::Aggregate { aggregate, bounds, .. } => {
                let key = [&aggregate.groups[..], bounds].concat();
                input(0).grouped(relation, &aggregate.groups, vec![key])
            }
            Step::Rank { rank, number, .. } => {
                let mut alternatives = vec![rank.partition.clone()];
                if rank.limit > 1 {
                    alternatives[0].push(*number);
                    alternatives.extend_from_slice(
                        match graph.relations[relation.inputs[0]].kind {
                            SourceKind::Table => &input(0).alternatives,
                            SourceKind::Stream => &input(0).unique,
                        },
                    );
                }
                input(0).grouped(relation, &rank.partition, alternatives)
            }
            Step::Analytic { analytic, results } => {
                let mut alternatives = match graph.relations[relation.inputs[0]].kind {
                    SourceKind::Table => input(0).alternatives.clone(),
                    SourceKind::Stream => Vec::new(),
                };
                let numbers =
                    results.iter().filter(|id| graph.columns[**id].role == Role::RowNumber);
                alternatives.extend(numbers.map(|id| [&analytic.partition[..], &[*id]].concat()));
                input(0).with_alternatives(alternatives)
            }
            Step::Over { over, .. } => input(0).with_alternatives(vec![over.partition.clone()]),
        };
        if let Step::Join(join) = &relation.step
            && matches!(join.method, JoinMethod::Lookup(_))
            && join.output == JoinOutput::Pairs
        {
            graph.relations[id].step =
                Step::Join(lookup_by_key(graph, join, input(1), relation.location)?);
        }
        keys[id] = derived;
    }
    Ok(keys)
}

/// Rejects a table without a key where a continuous query needs one.
pub(super) fn reject_keyless_table<T>(location: Location, usage: &str) -> Result<T> {
    let hint = "UNION ALL and table functions over a table give no key, nor does a FULL JOIN of two \
                single rows. Apply GROUP BY, SELECT DISTINCT or ROW_NUMBER to such a table first.";
    unsupported(location, &format!("A table without a key as {usage}"), hint)
}

pub(super) fn without_duplicates(mut items: Vec<usize>) -> Vec<usize> {
    let mut seen = BTreeSet::new();
    items.retain(|item| seen.insert(*item));
    items
}

fn scan_keys(source: &Source, columns: &[ColumnId]) -> Keys {
    let key = source_key(source, columns);
    let mut keys = Keys::default().with_alternatives(key.clone().into_iter().collect());
    let named = named_key(source, columns).into_iter().flatten();
    for (id, named) in key.into_iter().flatten().zip(named).filter(|(id, named)| id != named) {
        keys.equate(id, named);
    }
    keys
}

/// Like [`source_key`], with the columns that a query names. It reads a key column from the value if
/// that has it, as in a view.
pub(super) fn named_key(source: &Source, columns: &[ColumnId]) -> Option<Vec<ColumnId>> {
    let mut key = source_key(source, columns)?;
    for (column, id) in source.key().zip(&mut key) {
        if let Some(index) = source.value().position(|other| other.name == column.name) {
            *id = columns[index];
        }
    }
    Some(key)
}

fn source_key(source: &Source, columns: &[ColumnId]) -> Option<Vec<ColumnId>> {
    let bounds = match (source.kind, source.format.window) {
        (SourceKind::Stream, _) | (_, None) => 0,
        (_, Some(KeyWindow::Session)) => 2,
        (_, Some(_)) => 1,
    };
    // A row ends with its key columns and its window bounds.
    let end = columns.len() - source.format.window.map_or(0, |_| WINDOW_COLUMNS.len());
    let key = &columns[end - source.key().count()..end + bounds];
    (!key.is_empty()).then(|| key.to_vec())
}

fn reference_keys(
    graph: &Graph<'_>,
    relation: &Relation,
    renamed: &BTreeMap<ColumnId, ColumnId>,
    input: &Keys,
) -> Keys {
    let rename = |key: &Vec<ColumnId>| key.iter().map(|column| renamed[column]).collect();
    let mut keys =
        Keys::default().with_alternatives(input.alternatives.iter().map(rename).collect());
    keys.unique = input.unique.iter().map(rename).collect();
    let mut first_members = BTreeMap::new();
    for (old, new) in renamed {
        let first = *first_members.entry(input.representative(*old)).or_insert(*new);
        if first != *new {
            keys.representatives.insert(*new, first);
        }
    }
    // This reader may keep only the first row of a top-N that keeps more for other readers.
    let is_table = relation.kind == SourceKind::Table;
    let unique = if is_table { &mut keys.alternatives } else { &mut keys.unique };
    for key in unique {
        key.retain(|id| {
            graph.columns[*id].role != Role::RowNumber
                || highest_number(&relation.filters, *id) != Some(1)
        });
    }
    keys
}

fn join_keys(
    graph: &Graph<'_>,
    relation: &Relation,
    join: &JoinStep,
    left: &Keys,
    right: &Keys,
) -> Result<Keys> {
    let is_keyless = relation.inputs.iter().zip([left, right]).any(|(input, keys)| {
        graph.relations[*input].kind == SourceKind::Table && keys.alternatives.is_empty()
    });
    let follows_changes = graph.is_relational() && join.method == JoinMethod::Changes;
    if is_keyless && !follows_changes {
        return reject_keyless_table(relation.location, "the input of a JOIN");
    }
    let equalities = || join.equalities.iter().filter(|equality| !equality.is_constant());
    let left_columns: Vec<_> =
        equalities().map(|equality| equated_column(graph, equality.left)).collect();
    let right_columns: Vec<_> =
        equalities().map(|equality| equated_column(graph, equality.right)).collect();
    let is_stream = |side: usize| graph.relations[relation.inputs[side]].kind == SourceKind::Stream;
    let reads_stream = is_stream(0) || is_stream(1);
    let equates_key = |keys: &Keys, columns: &[ColumnId]| {
        let key = keys.preferred(graph, &join.selected);
        key.is_some_and(|key| key.iter().all(|column| keys.position(*column, columns).is_some()))
    };
    let alternatives = match join.kind {
        // Only a table's key identifies its rows, and each side can have a key that is all NULL.
        kind if follows_changes
            && relation.kind == SourceKind::Table
            && (reads_stream || kind == JoinType::Full) =>
        {
            Vec::new()
        }
        JoinType::Inner | JoinType::Left if reads_stream => {
            vec![equalities().map(|equality| equality.left.column).collect()]
        }
        _ if reads_stream => Vec::new(),
        JoinType::Inner | JoinType::Left if equates_key(right, &right_columns) => {
            left.alternatives.clone()
        }
        JoinType::Inner | JoinType::Right if equates_key(left, &left_columns) => {
            right.alternatives.clone()
        }
        _ => {
            let both = left.alternatives.iter().flat_map(|left| {
                right.alternatives.iter().map(move |right| [&left[..], right].concat())
            });
            // A full join of two single rows can have two rows.
            both.filter(|key| !key.is_empty()).take(ALTERNATIVES_MAX).collect()
        }
    };
    let mut keys = left.with_alternatives(alternatives);
    keys.representatives.extend(&right.representatives);
    if join.kind == JoinType::Inner {
        for (left, right) in left_columns.into_iter().zip(right_columns) {
            keys.equate(left, right);
        }
    }
    Ok(keys)
}

/// Returns the column whose value an equality determines. That is the original column, unless
/// its conversion can map two values to one.
fn equated_column(graph: &Graph<'_>, operand: Operand) -> ColumnId {
    match (&graph.columns[operand.column].kind, &graph.columns[operand.converted].kind) {
        (SqlType::Bigint | SqlType::Decimal(16.., _) | SqlType::Numeric, SqlType::Double)
        | (SqlType::String | SqlType::Char(_) | SqlType::LocalTimestamp, _) => operand.converted,
        _ => operand.column,
    }
}

/// Returns the lookup with one equality for each key column. The others become conditions.
fn lookup_by_key(
    graph: &Graph<'_>,
    join: &JoinStep,
    table: &Keys,
    location: Location,
) -> Result<JoinStep> {
    let equated: Vec<_> =
        join.equalities.iter().map(|equality| equated_column(graph, equality.right)).collect();
    let Some(positions) = table.positions(&equated) else {
        let names: Vec<_> = table.alternatives[0].iter().map(|id| graph.name(*id)).collect();
        let message = format!(
            "A stream-table join must equate the table's whole primary key: {}. Add equalities of \
             matching types to ON, or group the table by the join columns in a subquery.",
            names.join(", ")
        );
        return Err(error_at(location, message));
    };
    let equalities: Vec<_> = positions.into_iter().map(|index| join.equalities[index]).collect();
    let condition = |equality: &Equality| {
        let [left, right] =
            [equality.left, equality.right].map(|side| Box::new(Expr::Resolved(side.converted)));
        Expr::Compare(Comparison::Equal, left, right)
    };
    let others =
        join.equalities.iter().filter(|other| !other.is_constant() && !equalities.contains(other));
    let conditions = others.map(condition).chain(join.conditions.iter().cloned()).collect();
    Ok(JoinStep { equalities, conditions, ..join.clone() })
}
