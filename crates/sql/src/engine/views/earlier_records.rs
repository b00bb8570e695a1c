//! Keeps the records of a view that release 0.4.0 has created, when a new query replaces its query.
//!
//! The topic has uppercase fields and times in milliseconds. Its readers depend on them, and a new
//! row overwrites the old one only if their keys have the same bytes.

use crate::catalog::Source;
use crate::engine::Engine;
use crate::rules::Rules;
use crate::standard::{Node, Operation, Plan, Scalar};
use crate::types::{ColumnRole, SqlType};

impl Engine {
    /// Gives the result's columns the names and types that they have in the topic of `view`.
    pub(super) fn keep_earlier_records(&self, plan: &mut Plan, view: &Source) {
        if view.has_exact_names || self.view_rules() != Rules::Postgresql {
            return;
        }
        let result = plan.result().clone();
        let stored = |(index, (name, kind)): (usize, &(String, SqlType))| {
            let role = if index < plan.selected { ColumnRole::Value } else { ColumnRole::Key };
            let columns = view.columns.iter().filter(|column| column.role == role);
            // A hidden key column was named after its position in the query.
            let hidden = result.key.iter().flatten().position(|key| *key == index);
            let hidden =
                hidden.filter(|_| role == ColumnRole::Key).and_then(|key| view.key().nth(key));
            let is_hidden = |name: &str| view.value().all(|column| column.name != name);
            let found = columns.clone().find(|column| view.shown_name(&column.name) == *name);
            match found.or(hidden.filter(|column| is_hidden(&column.name))) {
                Some(old) if has_same_values(view, &old.kind, kind) => {
                    (old.name.clone(), old.kind.clone())
                }
                Some(old) => (old.name.clone(), kind.clone()),
                None => (name.clone(), kind.clone()),
            }
        };
        let columns: Vec<_> = result.columns.iter().enumerate().map(stored).collect();
        if columns.iter().zip(&result.columns).all(|((_, old), (_, new))| old == new) {
            plan.nodes.last_mut().expect("a plan has a result").columns = columns;
            return;
        }
        let planner = self.view_planner();
        let compiler = planner.compiler(&result.columns);
        let value = |(index, (name, kind)): (usize, &(String, SqlType))| {
            let is_key = result.key.as_ref().is_some_and(|key| key.contains(&index));
            Scalar { typed: compiler.retype_column(index, kind, is_key), text: name.clone() }
        };
        let operation = Operation::Project(columns.iter().enumerate().map(value).collect());
        let inputs = vec![plan.nodes.len() - 1];
        plan.nodes.push(Node { operation, inputs, columns, ..result.clone() });
    }
}

/// Returns true if a query's type is PostgreSQL's for a stored type. That release had no timestamp
/// without a time zone.
fn has_same_values(view: &Source, stored: &SqlType, kind: &SqlType) -> bool {
    view.shown_type(stored) == *kind
        || (stored, kind) == (&SqlType::Timestamp, &SqlType::LocalTimestamp)
}
