//! Lays out a query's result: its selected columns, its key, and the columns that only sort or
//! identify its rows.

use std::collections::{BTreeMap, BTreeSet};

use super::bind::Selection;
use super::graph::{ColumnId, Graph, RelationId, Role};
use super::keys::{Keys, reject_keyless_table};
use super::plan::{QueryForm, QueryMode, SortKey};
use super::{error_at, unsupported};
use crate::catalog::is_reserved;
use crate::error::Result;
use crate::parser::is_plain_name;
use crate::parser::syntax::{Location, SourceKind};
use crate::types::SqlType;

/// The key column of a persistent table whose key is empty, or of a view that has no key.
const CONSTANT_KEY: &str = "ROWKEY";

pub(super) struct ResultLayout {
    pub relation: RelationId,
    pub kind: SourceKind,
    pub columns: Vec<ColumnId>,
    pub names: Vec<String>,
    /// The number of leading columns that the user sees.
    pub selected: usize,
    pub key: Option<Vec<usize>>,
    pub order: Vec<SortKey>,
    /// The `ROWKEY` column, which the final projection sets to 0.
    pub constant_key: Option<ColumnId>,
    /// The name of the key column to add to a view whose rows no columns identify.
    pub opaque_key: Option<String>,
}

pub(super) fn lay_out(
    graph: &mut Graph<'_>,
    selection: &Selection,
    keys: &Keys,
    preferred: SourceKind,
    location: Location,
) -> Result<ResultLayout> {
    let table_keys = keys.to_table().filter(|_| preferred == SourceKind::Table);
    let (kind, keys) = match &table_keys {
        Some(keys) => (SourceKind::Table, keys),
        None => (graph.relations[selection.relation].kind, keys),
    };
    if kind == SourceKind::Table && graph.is_continuous() && selection.partition_by.is_some() {
        return unsupported(location, "PARTITION BY on a table", "Use GROUP BY.");
    }
    let (mut names, columns): (Vec<_>, Vec<_>) =
        selection.visible().map(|field| (field.name.clone(), field.column)).unzip();
    if graph.form != QueryForm::Ksqldb && !may_repeat_names(graph) {
        number_repeated_names(&mut names);
    }
    let mut result = ResultLayout {
        relation: selection.relation,
        selected: columns.len(),
        columns,
        names,
        kind,
        key: None,
        order: Vec::new(),
        constant_key: None,
        opaque_key: None,
    };
    if graph.is_view() {
        result.key = result.view_key(graph, selection, keys);
        return Ok(result);
    }
    for key in &selection.order {
        let column =
            result.position(key.column).unwrap_or_else(|| result.append(graph, key.column));
        result.order.push(SortKey { column, ..*key });
    }
    result.key = match kind {
        SourceKind::Stream => {
            let key = selection.partition_by.as_ref().or(keys.alternatives.first());
            key.and_then(|key| result.stream_key(key))
        }
        SourceKind::Table if graph.is_continuous() => {
            Some(result.table_key(graph, keys, &selection.bounds, location)?)
        }
        SourceKind::Table => keys.positions(&result.columns),
    };
    result.check_columns(graph, location)?;
    Ok(result)
}

/// Returns true for a client of PostgreSQL's protocol, which identifies columns by position.
fn may_repeat_names(graph: &Graph<'_>) -> bool {
    graph.planner.keeps_types && !graph.is_continuous()
}

/// Appends `_1`, `_2` and so on to repeated names, because clients identify columns by name.
fn number_repeated_names(names: &mut [String]) {
    let mut taken: BTreeSet<_> = names.iter().cloned().collect();
    let mut last_numbers = BTreeMap::new();
    for name in names {
        let Some(number) = last_numbers.get_mut(name) else {
            last_numbers.insert(name.clone(), 0);
            continue;
        };
        *name = loop {
            *number += 1;
            let numbered = format!("{name}_{number}");
            if taken.insert(numbered.clone()) {
                break numbered;
            }
        };
    }
}

impl ResultLayout {
    fn position(&self, column: ColumnId) -> Option<usize> {
        self.columns.iter().position(|id| *id == column)
    }

    /// Adds a column that the user does not see, and returns its position.
    fn append(&mut self, graph: &Graph<'_>, column: ColumnId) -> usize {
        let mut name = graph.name(column);
        while self.names.contains(&name) {
            name = format!("_{}_{name}", self.names.len());
        }
        self.names.push(name);
        self.columns.push(column);
        self.columns.len() - 1
    }

    fn stream_key(&self, key: &[ColumnId]) -> Option<Vec<usize>> {
        let positions: BTreeSet<_> =
            key.iter().map(|id| self.position(*id)).collect::<Option<_>>()?;
        (!positions.is_empty()).then(|| positions.into_iter().collect())
    }

    /// Returns the key of a view, and adds the columns of the key that are not selected. A
    /// subscriber could not see those columns, so a subscription gets an opaque key instead.
    fn view_key(
        &mut self,
        graph: &mut Graph<'_>,
        selection: &Selection,
        keys: &Keys,
    ) -> Option<Vec<usize>> {
        let is_serializable = |column: &ColumnId| {
            let kind = &graph.columns[*column].kind;
            !kind.has_spellings_in_keys() && !kind.any(&|part| matches!(part, SqlType::Map(..)))
        };
        if self.kind == SourceKind::Stream {
            let key = selection.partition_by.as_ref().or(keys.alternatives.first())?;
            return self.stream_key(key).filter(|_| key.iter().all(is_serializable));
        }
        let is_persistent = graph.mode == QueryMode::Persistent;
        let is_selected = |key: &&Vec<ColumnId>| {
            key.iter().all(|column| keys.position(*column, &self.columns).is_some())
        };
        let partly_selected = keys.preferred(graph, &self.columns).filter(|_| is_persistent);
        let key = keys.alternatives.iter().find(is_selected).or(partly_selected);
        let Some(key) = key.filter(|key| key.iter().all(is_serializable)) else {
            self.opaque_key = Some(self.unused_name(graph, CONSTANT_KEY));
            return None;
        };
        let mut key = key.clone();
        if key.is_empty() && is_persistent {
            self.constant_key = Some(graph.add_column(CONSTANT_KEY, SqlType::Integer, Role::Plain));
            key.extend(self.constant_key);
        }
        let mut positions = BTreeSet::new();
        for column in key {
            positions.insert(keys.position(column, &self.columns).unwrap_or_else(|| {
                self.names.push(self.unused_name(graph, &graph.columns[column].label));
                self.columns.push(column);
                self.columns.len() - 1
            }));
        }
        Some(positions.into_iter().collect())
    }

    /// Returns a name for a hidden column that every format accepts.
    fn unused_name(&self, graph: &Graph<'_>, label: &str) -> String {
        let label = if graph.is_postgresql() { label.to_uppercase() } else { label.to_owned() };
        let base = graph.folded(if is_plain_name(&label) && !is_reserved(&label) {
            &label
        } else {
            "KEY"
        });
        let numbered = (1..usize::MAX).map(|number| format!("{base}_{number}"));
        let mut names = std::iter::once(base.clone()).chain(numbered);
        names.find(|name| !self.names.contains(name)).expect("some numbered name is unused")
    }

    fn table_key(
        &mut self,
        graph: &mut Graph<'_>,
        keys: &Keys,
        bounds: &[ColumnId],
        location: Location,
    ) -> Result<Vec<usize>> {
        let Some(key) = keys.preferred(graph, &self.columns).or(keys.alternatives.first()) else {
            return reject_keyless_table(location, "the result of a continuous query");
        };
        let mut positions = BTreeSet::new();
        for &column in key.iter().filter(|column| !bounds.contains(column)) {
            positions.insert(
                keys.position(column, &self.columns).unwrap_or_else(|| self.append(graph, column)),
            );
        }
        if self.columns.len() > self.selected {
            let names = |columns: &[ColumnId]| {
                columns.iter().map(|id| graph.name(*id)).collect::<Vec<_>>().join(", ")
            };
            let missing = &self.columns[self.selected..];
            let needs_alias = missing.iter().any(|id| is_reserved(&graph.columns[*id].label));
            let message = format!(
                "Key missing from projection: the result is a table with the key ({}). Add {} to \
                 the SELECT list{}.",
                names(key),
                names(missing),
                if needs_alias { ", with an alias for each system column" } else { "" }
            );
            return Err(error_at(location, message));
        }
        if positions.is_empty() {
            let column = graph.add_column(CONSTANT_KEY, SqlType::Integer, Role::Plain);
            self.constant_key = Some(column);
            self.columns.insert(0, column);
            self.names.insert(0, CONSTANT_KEY.to_owned());
            self.selected += 1;
            positions.insert(0);
        }
        let mut positions: Vec<_> = positions.into_iter().collect();
        // A selected bound is a value column, so the key has another copy.
        positions.extend(bounds.iter().map(|bound| self.append(graph, *bound)));
        Ok(positions)
    }

    fn check_columns(&self, graph: &Graph<'_>, location: Location) -> Result<()> {
        let mut seen = BTreeSet::new();
        for (name, column) in self.names.iter().zip(&self.columns).take(self.selected) {
            let message = if !seen.insert(name) && !may_repeat_names(graph) {
                format!("Duplicate column name in the result: `{name}`. Rename one with AS.")
            } else if graph.is_continuous() && is_reserved(name) {
                format!(
                    "Reserved column name in select: `{name}`. Please remove or alias the column."
                )
            } else if graph.is_continuous() && graph.columns[*column].role == Role::UntypedNull {
                format!("The column `{name}` is NULL and has no type. Write CAST(NULL AS type).")
            } else {
                continue;
            };
            return Err(error_at(location, message));
        }
        Ok(())
    }
}
