//! Keeps the records of a view that release 0.4.0 has created, when a new query replaces its query.
//!
//! The topic has uppercase fields and times in milliseconds. Its readers depend on them, and a new
//! row overwrites the old one only if their keys have the same bytes.

use std::collections::BTreeSet;

use super::ResolvedQuery;
use crate::catalog::Source;
use crate::engine::Engine;
use crate::names::{self, are_similar};
use crate::parser::syntax::CreateView;
use crate::planner::Planner;
use crate::rules::Rules;
use crate::standard::{self, Node, Operation, Plan, Scalar};
use crate::types::{Column, Columns, SqlType};

/// For each column of a result, the column of the topic that holds it.
type Targets<'v> = Vec<Option<&'v Column>>;

impl Engine {
    /// Gives a new query's columns the names and types that they have in the topic of `view`.
    pub(super) fn keep_earlier_records(
        &self,
        plan: &mut Plan,
        create: &CreateView,
        resolved: &ResolvedQuery,
        view: &Source,
    ) {
        if self.has_earlier_records(view) {
            let earlier = self.earlier_names(create, resolved, plan.selected);
            let targets = targets_by_name(plan, &earlier.unwrap_or_default(), view);
            self.write_to(plan, &targets);
        }
    }

    /// Repeats [`keep_earlier_records`](Self::keep_earlier_records) for the view that it has led to.
    pub(super) fn restore_earlier_records(&self, plan: &mut Plan, view: &Source) {
        if self.has_earlier_records(view) {
            let values = view.value().map(Some).take(plan.selected);
            let hidden = plan.selected..plan.result().columns.len();
            let keys = hidden.map(|index| key_at(plan, index, view));
            let targets = values.chain(keys).collect();
            self.write_to(plan, &targets);
        }
    }

    fn has_earlier_records(&self, view: &Source) -> bool {
        !view.has_exact_names && self.view_rules() == Rules::Postgresql
    }

    /// Returns the names that release 0.4.0 gives the selected columns, such as `KSQL_COL_0` or
    /// `O_ID`, if it can run the query.
    fn earlier_names(
        &self,
        create: &CreateView,
        resolved: &ResolvedQuery,
        count: usize,
    ) -> Option<Vec<String>> {
        let earlier = create.earlier.as_deref()?;
        let catalog = &resolved.catalog;
        let query = catalog.expand_views_for(&earlier.query, Rules::Standard);
        let planner = Planner { catalog, rules: Rules::Standard, ..self.planner() };
        let plan = standard::plan_view(&query, &planner, &earlier.columns).ok()?;
        let selected = &plan.result().columns[..plan.selected];
        (selected.len() == count).then(|| selected.iter().map(|(name, _)| name.clone()).collect())
    }

    /// Renames the result's columns, and converts those whose values the topic holds in another type.
    fn write_to(&self, plan: &mut Plan, targets: &Targets<'_>) {
        let stored = |(index, (name, kind)): (usize, &(String, SqlType))| match targets.get(index) {
            Some(Some(old)) if has_same_values(&old.kind, kind) => {
                (old.name.clone(), old.kind.clone())
            }
            Some(Some(old)) => (old.name.clone(), kind.clone()),
            _ => (name.clone(), kind.clone()),
        };
        let columns: Columns = plan.result().columns.iter().enumerate().map(stored).collect();
        // An opaque key is a hash of the row, so the conversion must precede it.
        let copies = plan.nodes.pop_if(|node| {
            matches!(node.operation, Operation::NumberCopies | Operation::SpreadCopies)
        });
        let count = plan.result().columns.len();
        self.convert_result(plan, &columns[..count]);
        let inputs = vec![plan.nodes.len() - 1];
        plan.nodes.extend(copies.map(|copies| Node { inputs, columns, ..copies }));
    }

    fn convert_result(&self, plan: &mut Plan, columns: &[(String, SqlType)]) {
        let result = plan.result().clone();
        if columns.iter().zip(&result.columns).all(|((_, old), (_, new))| old == new) {
            plan.nodes.last_mut().expect("a plan has a result").columns = columns.to_vec();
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
        plan.nodes.push(Node { operation, inputs, columns: columns.to_vec(), ..result.clone() });
    }
}

/// Finds each column by its earlier name, or else by its own name. No column is found twice.
fn targets_by_name<'v>(plan: &Plan, earlier: &[String], view: &'v Source) -> Targets<'v> {
    let is_hidden = |key: &&Column| view.value().all(|column| column.name != key.name);
    let known: Vec<_> = view.value().chain(view.key().filter(is_hidden)).collect();
    let by_name = |name: &str| {
        let known_names = known.iter().map(|column| &column.name[..]);
        let exact = known_names.clone().position(|other| other == name);
        // A field of an undeclared topic had its name in uppercase.
        exact.or_else(|| names::find(&name.to_uppercase(), known_names)).map(|index| known[index])
    };
    let columns = &plan.result().columns;
    let by_earlier_name =
        earlier.iter().enumerate().map(|(index, name)| (index, by_name(name.as_str())));
    // The name of a hidden key column depends on the other names.
    let by_position = (plan.selected..columns.len())
        .map(|index| (index, key_at(plan, index, view).filter(is_hidden)));
    let by_own_name = columns.iter().enumerate().map(|(index, (name, _))| (index, by_name(name)));
    let mut targets = vec![None; columns.len()];
    let mut taken = BTreeSet::new();
    for (index, found) in by_earlier_name.chain(by_position).chain(by_own_name) {
        if targets[index].is_none() {
            targets[index] = found.filter(|column| taken.insert(&column.name));
        }
    }
    targets
}

/// Returns the view's key column that has the same position in the key as a result's column.
fn key_at<'v>(plan: &Plan, index: usize, view: &'v Source) -> Option<&'v Column> {
    view.key().nth(plan.result().key.as_ref()?.iter().position(|key| *key == index)?)
}

/// Returns true if a query's type is PostgreSQL's for a stored type. That release had no timestamp
/// without a time zone.
fn has_same_values(stored: &SqlType, kind: &SqlType) -> bool {
    match (stored, kind) {
        (SqlType::Array(stored), SqlType::Array(kind)) => has_same_values(stored, kind),
        (SqlType::Map(stored_key, stored), SqlType::Map(key, kind)) => {
            has_same_values(stored_key, key) && has_same_values(stored, kind)
        }
        (SqlType::Struct(stored), SqlType::Struct(fields)) => {
            stored.len() == fields.len()
                && stored.iter().zip(fields).all(|((stored_name, stored), (name, kind))| {
                    are_similar(stored_name, name) && has_same_values(stored, kind)
                })
        }
        (SqlType::Timestamp, SqlType::LocalTimestamp) => true,
        _ => stored.with_microseconds() == *kind,
    }
}
