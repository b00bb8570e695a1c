//! Finds the rows of a materialized view by key, in its state store.

use std::sync::Arc;

use crate::catalog::{Source, ViewKey, is_reserved};
use crate::engine::{Engine, PullQuery};
use crate::error::{Result, refuse};
use crate::parser::syntax::{Expr, Query, SelectItem};
use crate::processing_errors::ErrorReporter;
use crate::types::ColumnRole;

impl Engine {
    /// Plans a pull query on a view. Fails unless its condition determines the whole key, so that
    /// every other query reads the view's topic.
    pub(in crate::engine) fn view_lookup(
        &self,
        view: &Source,
        query: &Query,
        reporter: &ErrorReporter,
    ) -> Result<PullQuery> {
        let is_selected = |name: &str| view.value().any(|column| column.name == name);
        let has_visible_key = view.view.as_ref().is_some_and(|view| view.key == ViewKey::Columns)
            && view.key().all(|column| is_selected(&column.name));
        let uses_pseudocolumn = query.expressions().any(|expression| {
            expression.any(&|part| matches!(part, Expr::Column(_, name, _) if is_reserved(name)))
        });
        // The store keeps the rows that the topic's retention has removed.
        let has_retention = self.declared_retention_ms.contains_key(&view.name);
        let has_reserved_name = view.value().any(|column| is_reserved(&column.name));
        if has_visible_key && !uses_pseudocolumn && !has_retention && !has_reserved_name {
            let mut engine = self.clone();
            engine.catalog.sources.insert(view.name.clone(), Arc::new(as_table(view)));
            let pull = engine.pull_query(&with_named_columns(query, view), reporter)?;
            if pull.keys.is_some() {
                return Ok(pull);
            }
        }
        refuse!("The query does not look up a key of {}.", view.name)
    }
}

/// Returns a table with the same stored rows as the view. Each name refers to one column.
fn as_table(view: &Source) -> Source {
    let mut table = Source { view: None, ..view.clone() };
    for column in table.columns.iter_mut().filter(|column| column.role == ColumnRole::Value) {
        if view.key().any(|key| key.name == column.name) {
            // No identifier has this character.
            column.name.insert(0, '\0');
        }
    }
    table
}

/// Replaces each `*` with the view's columns.
fn with_named_columns(query: &Query, view: &Source) -> Query {
    let mut items = Vec::new();
    for item in &query.items {
        match item {
            SelectItem::Star(alias, _) if alias.iter().all(|name| *name == query.from.alias) => {
                let columns = view.value().map(|column| Expr::column(&column.name));
                items.extend(columns.map(|column| SelectItem::Expression(column, None)));
            }
            other => items.push(other.clone()),
        }
    }
    Query { items, ..query.clone() }
}
