//! `CREATE INDEX` and `DROP INDEX`, and the indexes that a query can use.
//!
//! The statements change only the catalog. The server passes the indexes on to the running view.

use super::{Engine, StatementOutcome};
use crate::catalog::{Index, Source, ViewKey};
use crate::error::{Result, refuse};
use crate::executor::{Ordering, Selection, ordered_columns};
use crate::names::shown;
use crate::parser::syntax::{CreateIndex, SourceKind};
use crate::standard::{NodeId, Plan};

/// The maximum number of columns in an index, as in PostgreSQL.
const COLUMNS_MAX: usize = 32;

impl Engine {
    pub(super) fn create_index(&mut self, create: &CreateIndex) -> Result<StatementOutcome> {
        let name = &create.view;
        let Some(view) = self.catalog.sources.get(name).filter(|view| view.view.is_some()) else {
            let Some(kind) = self.catalog.type_name(name) else {
                refuse!(UndefinedTable, "The materialized view {name} does not exist.");
            };
            refuse!(
                FeatureNotSupported,
                "Only a materialized view can have an index, but {name} is a {kind}. Create a \
                 materialized view that selects from it, and index that view."
            );
        };
        let index_name = create.name.clone().unwrap_or_else(|| self.unused_index_name(create));
        if self.catalog.indexes.contains_key(&index_name) {
            if create.if_not_exists {
                return Ok(StatementOutcome::Done);
            }
            refuse!(DuplicateTable, "The index {index_name} already exists.");
        }
        let index = Index { view: name.clone(), columns: create.columns.clone() };
        if !self.is_replay() {
            let Some(running) = view.query.as_ref().and_then(|id| self.running.get(id)) else {
                refuse!(
                    "Cannot index {name}, because its query is stopped. Replace the view first."
                );
            };
            if self.declared_retention_ms.contains_key(name) {
                refuse!(
                    FeatureNotSupported,
                    "A view with RETENTION_MS cannot have an index, because queries read its topic."
                );
            }
            check_index(&index, view, running.can_step)?;
        }
        self.catalog.indexes.insert(index_name, index);
        Ok(StatementOutcome::Done)
    }

    /// Generates a name as PostgreSQL does.
    fn unused_index_name(&self, create: &CreateIndex) -> String {
        let stem = format!("{}_{}_idx", shown(&create.view), create.columns.join("_"));
        let numbered = (1..=self.catalog.indexes.len()).map(|number| format!("{stem}{number}"));
        let mut names = std::iter::once(stem.clone()).chain(numbered);
        let unused = names.find(|name| !self.catalog.indexes.contains_key(name));
        unused.expect("there are more names than indexes")
    }

    pub(super) fn drop_index(&mut self, name: &str, if_exists: bool) -> Result<StatementOutcome> {
        if self.catalog.indexes.remove(name).is_none() && !if_exists {
            return Err(Index::unknown(name));
        }
        Ok(StatementOutcome::Done)
    }

    /// Rejects the replacement of a view by one that cannot have the same indexes.
    pub(super) fn check_kept_indexes(&self, replacement: &Source, can_step: bool) -> Result<()> {
        for (name, index) in self.catalog.indexes_of(&replacement.name) {
            if let Err(error) = check_index(index, replacement, can_step) {
                refuse!(
                    DependentObjectsStillExist,
                    "Cannot replace {} until its index {name} is dropped. {error}",
                    replacement.name
                );
            }
        }
        Ok(())
    }

    /// Returns the rows of a view that a plan needs from the scan with this ID.
    pub(super) fn select_rows(&self, plan: &Plan, scan: NodeId, view: &Source) -> Selection {
        let ordering = |(name, index): (&str, &Index)| {
            Some(Ordering { index: Some(name.to_owned()), columns: index.positions(view).ok()? })
        };
        let indexes = self.catalog.indexes_of(&view.name).filter_map(ordering);
        Selection::new(plan, scan, view, self.key_ordering(view).into_iter().chain(indexes))
    }

    /// Returns the selected columns by which the view's store is sorted.
    fn key_ordering(&self, view: &Source) -> Option<Ordering> {
        let running = self.running.get(view.query.as_ref()?)?;
        let is_sorted = view.view.as_ref()?.key == ViewKey::Columns
            && running.can_step
            && !running.has_earlier_rules;
        let sorted = view.key().take(ordered_columns(view.key().map(|key| &key.kind)));
        let columns = sorted.map_while(|key| view.value().position(|value| value.name == key.name));
        is_sorted.then(|| Ordering { index: None, columns: columns.collect() })
    }
}

/// Rejects an index that a view cannot have.
fn check_index(index: &Index, view: &Source, can_step: bool) -> Result<()> {
    let name = &view.name;
    if view.kind == SourceKind::Stream {
        refuse!(
            FeatureNotSupported,
            "The view {name} cannot have an index, because its result only grows, and is stored only \
             in its topic."
        );
    }
    if !can_step {
        refuse!(
            FeatureNotSupported,
            "The view {name} cannot have an index, because it has EMIT FINAL or FOR SYSTEM_TIME. \
             Index a view that reads it."
        );
    }
    if index.columns.len() > COLUMNS_MAX {
        refuse!(FeatureNotSupported, "An index can have at most {COLUMNS_MAX} columns.");
    }
    let positions = match index.positions(view) {
        Ok(positions) => positions,
        Err(column) => refuse!(UndefinedColumn, "The view {name} has no column {column}."),
    };
    let mut columns = positions.into_iter().filter_map(|position| view.value().nth(position));
    if let Some(column) = columns.find(|column| column.kind.is_nested() || column.kind.is_json()) {
        refuse!(
            FeatureNotSupported,
            "The column {} has the type {}, which cannot be indexed. Select the part that queries \
             compare as a column of the view.",
            column.name,
            column.kind
        );
    }
    Ok(())
}
