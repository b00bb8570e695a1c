//! Queries that read a table's current rows from the state store of its running query.
//!
//! Both planners end here if a query only filters and projects such a table.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

use super::sorted_pull::Sorting;
use super::{Engine, Materialization, ViewStores};
use crate::catalog::{Source, ViewKey, WINDOW_COLUMNS, is_reserved};
use crate::datum::{Datum, Row};
use crate::dropped_rows::{DropReason, DroppedRows};
use crate::executor::{Selection, on_error, query_budget};
use crate::expression::{Scope, TypedExpr};
use crate::names;
use crate::parser::syntax::{Comparison, Expr, Query};
use crate::processing_errors::{ErrorReporter, LocationColumns, ProcessingError};
use crate::row_error::OnError;
use crate::rules::Language;
use crate::standard::{Operation, Plan, Scan};
use crate::types::Column;

/// Maximum number of key lookups. A query with more keys scans the table instead.
const LOOKUPS_MAX: usize = 1000;

/// A query for the current rows of a table.
pub struct PullQuery {
    /// The table to read.
    pub source: Arc<Source>,
    /// ID of the query that materializes the table.
    pub query: String,
    /// State store that holds the table.
    pub materialization: Materialization,
    /// Result columns.
    pub columns: Vec<Column>,
    /// Keys to look up, or `None` to scan the table.
    pub keys: Option<Vec<Row>>,
    /// The rows that a scan of a view must read.
    pub selection: Selection,
    pub(super) sorting: Option<Box<Sorting>>,
    /// Maximum number of rows to return.
    pub limit: Option<usize>,
    /// Receives the errors of expressions, without a query ID.
    pub reporter: Option<ErrorReporter>,
    /// The query's response to a failed row, or `None` if its failed operations are NULL. The
    /// reporter gets each failed row in either case.
    pub on_error: Option<OnError>,
    /// The first step reads the columns of [`Source::row_columns`].
    pub(super) steps: Vec<RowStep>,
    location: LocationColumns,
}

pub(super) enum RowStep {
    Filter(TypedExpr),
    Project(Vec<TypedExpr>),
}

impl PullQuery {
    /// Returns the result row for a table row, or `None` if the row does not match the `WHERE`
    /// clause or fails.
    pub fn result_row(&self, stored: &Row) -> Option<Row> {
        let report = |message: &str| {
            if let Some(reporter) = &self.reporter {
                let location = self.location.read(&stored[..]);
                let dropped = self.on_error.map(|_| DroppedRows::one(DropReason::Failed));
                reporter(ProcessingError::new("", message.to_owned(), location, dropped));
            }
        };
        let evaluate = |expression: &TypedExpr, row: &Row| {
            let held_bytes = Cell::new(0);
            let scope =
                Scope { on_error: Some(&report), ..Scope::new(row[..].into(), &held_bytes) };
            let value = (expression.eval)(scope).inspect_err(|message| report(message));
            value.ok().or_else(|| self.on_error.is_none().then_some(Datum::Null))
        };
        let mut projected = None;
        for step in &self.steps {
            let row = projected.as_ref().unwrap_or(stored);
            match step {
                RowStep::Filter(condition) if evaluate(condition, row)? == Datum::Boolean(true) => {
                }
                RowStep::Filter(_) => return None,
                RowStep::Project(values) => {
                    let values = values.iter().map(|value| evaluate(value, row));
                    projected = Some(values.collect::<Option<_>>()?);
                }
            }
        }
        Some(projected.expect("every plan has a projection"))
    }
}

impl Engine {
    /// Returns a scan of a table's store without steps and columns, if a running query has one.
    pub(super) fn scan_store(&self, source: &Arc<Source>) -> Option<PullQuery> {
        let (id, running) = self.running.get_key_value(source.query.as_ref()?)?;
        Some(PullQuery {
            source: Arc::clone(source),
            query: id.clone(),
            materialization: running.materialization.clone()?,
            columns: Vec::new(),
            keys: None,
            selection: Selection::default(),
            sorting: None,
            limit: None,
            reporter: None,
            on_error: None,
            steps: Vec::new(),
            location: LocationColumns::new(&source.row_columns()),
        })
    }

    /// Runs a one-time plan on a store, if that can answer it. A view's store serves a scan in this way
    /// only if another server has it, because batches are faster.
    pub(super) fn read_from_store(
        &self,
        query: &Query,
        plan: &Plan,
        views: ViewStores,
    ) -> Option<PullQuery> {
        let (first, rest) = plan.nodes.split_first()?;
        let Operation::Scan(scan) = &first.operation else { return None };
        // The store has the types of the declaration.
        let source = self.catalog.sources.get(&scan.source.name)?;
        let mut pull = self.scan_store(source)?;
        if source.view.is_some() && views == ViewStores::Remote {
            pull.selection = self.select_rows(plan, 0, source);
        }
        if !query.has_pull_syntax() && pull.selection.is_scan() {
            return None;
        }
        if !plan.order.is_empty() || plan.offset > 0 {
            let budget = query_budget(&self.settings, &self.memory_budget).ok()?;
            pull.sorting = Some(Box::new(Sorting::new(plan, budget)?));
        }
        let filter = query.filter.as_ref().filter(|_| query.has_pull_syntax());
        pull.keys =
            filter.and_then(|filter| self.lookup_keys(source, filter, Language::Postgresql));
        let is_stored = match &source.view {
            Some(view) => {
                let is_selected = |key: &Column| source.value().any(|one| one.name == key.name);
                pull.keys
                    .take_if(|_| view.key != ViewKey::Columns || !source.key().all(is_selected));
                let is_lookup = pull.keys.is_some() && views == ViewStores::Complete;
                (is_lookup || views == ViewStores::Remote) && self.state_has_rows_of(scan)
            }
            None => source.is_read_only || !reads_pseudocolumn(scan, &["ROWTIME"]),
        };
        if !is_stored {
            return None;
        }
        pull.steps.push(RowStep::Project(self.stored_values(first, scan)));
        for node in rest {
            pull.steps.push(match &node.operation {
                Operation::Filter(condition) => RowStep::Filter(condition.typed.clone()),
                Operation::Project(values) => {
                    RowStep::Project(values.iter().map(|value| value.typed.clone()).collect())
                }
                _ => return None,
            });
        }
        let columns = plan.result().columns[..plan.selected].iter();
        pull.columns = columns.map(|(name, kind)| Column::value(name, kind.clone())).collect();
        pull.limit = plan.limit;
        pull.on_error = Some(on_error(&self.settings));
        Some(pull)
    }

    /// Returns true if a view's store has the same rows for a scan as its topic.
    pub(super) fn state_has_rows_of(&self, scan: &Scan) -> bool {
        let view = &scan.source;
        !reads_pseudocolumn(scan, &[])
            // The store keeps the rows that the topic's retention has removed.
            && !self.declared_retention_ms.contains_key(&view.name)
    }

    /// Returns the complete keys that a condition selects, or `None` if other rows may also match.
    pub(super) fn lookup_keys(
        &self,
        source: &Source,
        filter: &Expr,
        language: Language,
    ) -> Option<Vec<Row>> {
        let keys: Vec<_> = source.key().collect();
        let position = |name: &str| {
            let columns = source.visible_columns().map(|column| &column.name[..]);
            let name = columns.clone().nth(names::find(name, columns)?)?;
            keys.iter().position(|key| key.name == name)
        };
        let planner = self.finite_planner(language);
        let constant = |expression: &Expr, key: &Column| {
            let typed = planner.compiler(&[]).compile_as(expression, &key.kind).ok()?;
            let value = typed.evaluate(&[]).ok()?;
            // Zero equals negative zero, and a double can equal several large integers.
            let own_type = || planner.compiler(&[]).compile(expression).ok()?.kind;
            let equals_several_keys = match value {
                Datum::Double(number) => number == 0.0,
                Datum::Real(_) => true,
                // A local time in a gap equals another local time.
                Datum::LocalTimestamp(_) | Datum::Date(_) => {
                    own_type().is_some_and(|own| own.has_zone())
                }
                Datum::Bigint(_) | Datum::Decimal(_) => {
                    own_type().is_some_and(|own| own.is_floating())
                }
                _ => false,
            };
            (!equals_several_keys).then_some(value)
        };
        let equal = |column: &Expr, value: &Expr| {
            let Expr::Column(_, name, _) = column else { return None };
            let index = position(name).filter(|_| !has_column(value))?;
            Some(Constraint::from([(index, constant(value, keys[index])?)]))
        };
        let mut rows: Vec<Row> = Vec::new();
        for mut found in constraints(filter, &equal)? {
            let row = (0..keys.len()).map(|index| found.remove(&index)).collect::<Option<_>>()?;
            if !rows.contains(&row) {
                rows.push(row);
            }
        }
        Some(rows)
    }
}

/// Returns true if a scan reads a property of the record that is not among the `stored` ones.
fn reads_pseudocolumn(scan: &Scan, stored: &[&str]) -> bool {
    let columns = scan.source.row_columns();
    let mut names = scan.columns.iter().map(|index| &columns[*index].0[..]);
    names
        .any(|name| is_reserved(name) && !WINDOW_COLUMNS.contains(&name) && !stored.contains(&name))
}

/// Returns the key column values that a condition requires, with one map per disjunct, or `None` if
/// any key may match. `equal` returns the constraint of an equality of a key column and a constant.
fn constraints(
    filter: &Expr,
    equal: &dyn Fn(&Expr, &Expr) -> Option<Constraint>,
) -> Option<Vec<Constraint>> {
    let found = match filter {
        Expr::And(left, right) => match (constraints(left, equal), constraints(right, equal)) {
            (Some(left), Some(right)) if left.len() * right.len() <= LOOKUPS_MAX => {
                let pairs = left.iter().flat_map(|one| right.iter().map(move |two| (one, two)));
                pairs.filter_map(|(one, two)| merge_constraints(one, two)).collect()
            }
            (left, right) => left.or(right)?,
        },
        Expr::Or(left, right) => [constraints(left, equal)?, constraints(right, equal)?].concat(),
        Expr::Compare(Comparison::Equal, left, right) => {
            vec![equal(left, right).or_else(|| equal(right, left))?]
        }
        Expr::In(column, items) => {
            items.iter().map(|item| equal(column, item)).collect::<Option<_>>()?
        }
        _ => return None,
    };
    (found.len() <= LOOKUPS_MAX).then_some(found)
}

/// Required values for a subset of the key columns, by column index.
type Constraint = BTreeMap<usize, Datum>;

fn merge_constraints(left: &Constraint, right: &Constraint) -> Option<Constraint> {
    let is_compatible =
        |(index, value): (&usize, &Datum)| left.get(index).is_none_or(|own| own == value);
    right
        .iter()
        .all(is_compatible)
        .then(|| left.iter().chain(right).map(|(index, value)| (*index, value.clone())).collect())
}

pub(super) fn has_column(expression: &Expr) -> bool {
    expression.any(&|part| matches!(part, Expr::Column(..)))
}
