//! Pull queries on tables, which read the current rows from a running query's state store.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::explain::KSQLDB_HEADING;
use super::select::PULL_HINT;
use super::{
    Engine, Materialization, PersistentQuery, QueryChoices, RunningQuery, StatementOutcome,
};
use crate::catalog::{Source, WINDOW_COLUMNS};
use crate::datum::{Datum, Row};
use crate::error::{Error, Result, refuse};
use crate::executor::QueryMonitor;
use crate::expression::{Compiler, TypedExpr, is_enabled};
use crate::parser::syntax::{Comparison, Expr, Query, SourceKind};
use crate::plan::{Step, evaluate_or_null};
use crate::processing_errors::{ErrorReporter, with_error_reporting};
use crate::topology::TopologyBuilder;
use crate::types::{Column, ColumnRole, SqlType};

/// Maximum number of key lookups. A query with more keys scans the table instead.
const LOOKUPS_MAX: usize = 1000;
/// Maximum number of disjuncts in a condition when table scans are disabled.
const DISJUNCTS_MAX: usize = 10_000;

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
    /// Maximum number of rows to return.
    pub limit: Option<usize>,
    filter: Option<TypedExpr>,
    values: Vec<TypedExpr>,
}

impl PullQuery {
    /// Returns the result row for a table row, or `None` if the row does not match the `WHERE`
    /// clause.
    pub fn result_row(&self, row: &Row) -> Option<Row> {
        let passes = |condition: &TypedExpr| {
            condition.evaluate(row).is_ok_and(|value| value == Datum::Boolean(true))
        };
        self.filter
            .as_ref()
            .is_none_or(passes)
            .then(|| self.values.iter().map(|value| evaluate_or_null(value, row)).collect())
    }
}

impl Engine {
    /// Plans a pull query on a table. Expression errors are passed to `reporter` without a query
    /// ID.
    pub fn pull_query(&self, query: &Query, reporter: &ErrorReporter) -> Result<PullQuery> {
        self.check_pull_clauses(query)?;
        if let Some(source) = self.catalog.sources.get(&query.from.name) {
            if source.view.is_some() {
                return self.view_lookup(source, query, reporter);
            }
            self.check_predicates(source, query.filter.as_ref())?;
        }
        let planned = self
            .finite_planner()
            .plan_for_client(query)
            .map_err(|error| with_statement(error, query))?;
        let source = planned.first.clone();
        let running = source.query.as_ref().and_then(|id| self.running.get_key_value(id));
        let materialized =
            running.and_then(|(id, running)| Some((id, running.materialization.as_ref()?)));
        let Some((id, materialization)) = materialized else {
            refuse!(
                "The `{0}` table isn't queryable. To derive a queryable table, you can do 'CREATE TABLE QUERYABLE_{0} AS \
                 SELECT * FROM {0}'. {PULL_HINT}",
                source.name
            );
        };
        let filter = query.filter.as_ref().map(unqualified);
        let keys = match &filter {
            Some(filter) => self.lookup_keys(&source, filter)?,
            None => None,
        };
        if !is_enabled(&self.settings, "ksql.query.pull.table.scan.enabled") {
            self.check_keyed(&source, filter.as_ref())?;
        }
        let mut columns = planned.columns;
        for (column, index) in columns.iter_mut().zip(&planned.key_indexes) {
            column.role = if index.is_some() { ColumnRole::Key } else { ColumnRole::Value };
        }
        let with_reports =
            |typed: &TypedExpr| with_error_reporting(typed, &planned.rows.columns, "", reporter);
        let filter = match &*planned.rows.step {
            Step::Filter(_, condition) => Some(with_reports(condition)),
            _ => None,
        };
        Ok(PullQuery {
            query: id.clone(),
            materialization: materialization.clone(),
            source,
            columns,
            keys,
            limit: query.limit.map(|limit| usize::try_from(limit).unwrap_or(0)),
            filter,
            values: planned.values.iter().map(with_reports).collect(),
        })
    }

    /// Creates and registers the query that materializes a source table for pull queries.
    pub fn materialize(&mut self, name: &str) -> Result<StatementOutcome> {
        let source = self.catalog.sources.get(name).cloned();
        let should_materialize =
            is_enabled(&self.settings, "ksql.source.table.materialization.enabled");
        let Some(source) = source.filter(|source| {
            should_materialize
                && source.kind == SourceKind::Table
                && source.is_read_only
                && source.query.is_none()
        }) else {
            return Ok(StatementOutcome::Done);
        };
        let id = self.materialization_query_id(name);
        let query = self.build_materialization(&source, id.clone())?;
        let materialized = Source { query: Some(id), ..Source::clone(&source) };
        self.catalog.sources.insert(name.to_owned(), Arc::new(materialized));
        Ok(StatementOutcome::Query(Box::new(query)))
    }

    /// Returns the ID of the query that materializes a source table.
    pub(super) fn materialization_query_id(&self, name: &str) -> String {
        format!("CST_{name}_{}", self.next_query_number)
    }

    /// Builds the query that materializes a source table.
    pub(super) fn build_materialization(
        &mut self,
        source: &Source,
        id: String,
    ) -> Result<PersistentQuery> {
        let name = &source.name;
        let (streams, mut config) = self.new_application(&id)?;
        // The query only fills its store, which a repeated record does not change.
        let new = QueryChoices { reads_committed: true, ..QueryChoices::default() };
        self.apply_choices(&id, self.query_choices(&id, new), &mut config);
        let to_error = |error: ottla_streams_core::Error| Error::new(error.message().to_owned());
        let table = Arc::new(source.clone());
        let builder: TopologyBuilder<'_> = self.builder(&streams, &id, vec![Arc::clone(&table)])?;
        builder.materialize(&table).map_err(to_error)?;
        let topology = streams.build().map_err(to_error)?;
        builder.environment.install_gates(&topology, &mut config).map_err(to_error)?;
        let running = RunningQuery {
            application_id: config.application_id().to_owned(),
            reads: vec![name.clone()],
            writes: name.clone(),
            explanation: format!(
                "{KSQLDB_HEADING}\nTable {name} of topic {}\n{}",
                source.format.topic,
                topology.describe()
            ),
            materialization: Some(Materialization::for_source(source)),
            standard: None,
            definition: String::new(),
            used_columns: BTreeMap::new(),
            uses_watermark: false,
            rules: self.context.rules,
        };
        self.running.insert(id.clone(), running);
        self.next_query_number += 1;
        let source_topics = vec![source.format.topic.clone()];
        Ok(PersistentQuery {
            id,
            source_topics,
            sink_topic: String::new(),
            topology,
            config,
            monitor: QueryMonitor::default(),
            has_aggregate: false,
        })
    }

    /// Rejects `LIKE` and `BETWEEN` with operands of the wrong type.
    fn check_predicates(&self, source: &Source, filter: Option<&Expr>) -> Result<()> {
        let columns = source.row_columns();
        let kind = |expression: &Expr| {
            let mut compiler = Compiler::new(&columns, &self.functions, &self.settings);
            compiler.compile(&unqualified(expression)).ok().and_then(|typed| typed.kind)
        };
        let mut message = None;
        let scans = is_enabled(&self.settings, "ksql.query.pull.table.scan.enabled");
        let Some(filter) = filter else { return Ok(()) };
        filter.visit(&mut |part| {
            let found = match part {
                Expr::Like(value, ..) if !scans && !matches!(**value, Expr::Column(..)) => {
                    Some("Like condition must be between strings".to_owned())
                }
                Expr::Like(value, pattern, _) => [value, pattern]
                    .into_iter()
                    .find_map(|side| kind(side).filter(|kind| *kind != SqlType::String))
                    .map(|kind| {
                        format!(
                            "The column type for Like condition must be VARCHAR. The column type is {kind}"
                        )
                    }),
                Expr::Between(..) => {
                    let mut compiler = Compiler::new(&columns, &self.functions, &self.settings);
                    let to_error = compiler.compile(&unqualified(part)).err();
                    to_error
                        .filter(|error| error.message.starts_with("Cannot compare"))
                        .map(|error| format!("Invalid expression: {error}"))
                }
                _ => None,
            };
            message = message.take().or(found);
        });
        message.map_or(Ok(()), |message| Err(Error::new(message)))
    }

    /// Evaluates a constant expression and converts the result to the column's type.
    fn evaluate_constant(&self, expression: &Expr, column: &Column) -> Result<Option<Datum>> {
        if has_column(expression) {
            return Ok(None);
        }
        Ok(self
            .finite_planner()
            .compiler(&[])
            .compile_as(expression, &column.kind)
            .ok()
            .and_then(|typed| typed.evaluate(&[]).ok()))
    }

    /// Returns the complete keys that a condition selects, or `None` if other rows may also match.
    fn lookup_keys(&self, source: &Source, filter: &Expr) -> Result<Option<Vec<Row>>> {
        let keys: Vec<_> = source.key().cloned().collect();
        let Some(found) = self.constraints(&keys, filter)? else { return Ok(None) };
        let whole =
            |key: &Constraint| (0..keys.len()).map(|index| key.get(&index).cloned()).collect();
        let mut rows: Vec<Row> = Vec::new();
        for key in &found {
            let row: Option<Row> = whole(key);
            match row {
                Some(row) if !rows.contains(&row) => rows.push(row),
                Some(_) => {}
                None => return Ok(None),
            }
        }
        Ok(Some(rows))
    }

    /// Returns the key column values that a condition requires, with one map per disjunct, or
    /// `None` if any key may match.
    fn constraints(&self, keys: &[Column], filter: &Expr) -> Result<Option<Vec<Constraint>>> {
        let index = |expression: &Expr| match expression {
            Expr::Column(_, name, _) => keys.iter().position(|key| key.name == *name),
            _ => None,
        };
        Ok(match filter {
            Expr::And(left, right) => {
                match (self.constraints(keys, left)?, self.constraints(keys, right)?) {
                    (Some(left_items), Some(right_items))
                        if left_items.len() * right_items.len() <= LOOKUPS_MAX =>
                    {
                        let merge = |left: &Constraint| {
                            right_items
                                .iter()
                                .filter_map(|right| merge_constraints(left, right))
                                .collect::<Vec<_>>()
                        };
                        Some(left_items.iter().flat_map(merge).collect())
                    }
                    (left, right) => left.or(right),
                }
            }
            Expr::Or(left, right) => {
                let sides = (self.constraints(keys, left)?, self.constraints(keys, right)?);
                match sides {
                    (Some(left), Some(right)) if left.len() + right.len() <= LOOKUPS_MAX => {
                        Some([left, right].concat())
                    }
                    _ => None,
                }
            }
            Expr::Compare(Comparison::Equal, left, right) => {
                let (index, value) = match (index(left), index(right)) {
                    (Some(index), None) => (index, right),
                    (None, Some(index)) => (index, left),
                    _ => return Ok(None),
                };
                let value = self.evaluate_constant(value, &keys[index])?;
                value.map(|value| vec![Constraint::from([(index, value)])])
            }
            Expr::In(column, items) => {
                let Some(index) = index(column) else { return Ok(None) };
                let mut found = Vec::new();
                for item in items {
                    check_item(&keys[index], item)?;
                    match self.evaluate_constant(item, &keys[index])? {
                        Some(value) => found.push(Constraint::from([(index, value)])),
                        None => return Ok(None),
                    }
                }
                Some(found).filter(|found| found.len() <= LOOKUPS_MAX)
            }
            _ => None,
        })
    }

    /// Rejects conditions that require a table scan.
    fn check_keyed(&self, source: &Source, filter: Option<&Expr>) -> Result<()> {
        let to_error = |error: String| Err(Error::new(format!("{error}. {PULL_HINT}")));
        let Some(filter) = filter else { return to_error("Missing WHERE clause".to_owned()) };
        let keys: Vec<_> = source.key().collect();
        let alternatives = disjuncts(filter);
        if alternatives.len() > DISJUNCTS_MAX {
            return to_error("The WHERE clause has too many alternatives".to_owned());
        }
        let can_scan_range = alternatives.len() == 1 && self.can_scan_range(source);
        let mut has_range = false;
        for conjuncts in alternatives {
            let mut seen: Vec<&str> = Vec::new();
            for conjunct in &conjuncts {
                let Expr::Compare(operator, left, right) = conjunct else { continue };
                let (column, other) = match (&**left, &**right) {
                    (Expr::Column(_, name, _), other) | (other, Expr::Column(_, name, _)) => {
                        (name, other)
                    }
                    _ => {
                        return to_error(
                            "A comparison must directly reference a key column".to_owned(),
                        );
                    }
                };
                if has_column(other) {
                    return to_error(
                        "A comparison must be between a key column and a resolvable expression"
                            .to_owned(),
                    );
                }
                let key = keys.iter().find(|key| key.name == *column);
                let Some(key) = key.filter(|_| !WINDOW_COLUMNS.contains(&&column[..])) else {
                    continue;
                };
                if seen.contains(&&key.name[..]) {
                    return to_error(
                        "A comparison condition on the key column cannot be combined with other comparisons such as an \
                         IN predicate"
                            .to_owned(),
                    );
                }
                let is_range = matches!(
                    operator,
                    Comparison::Less
                        | Comparison::LessOrEqual
                        | Comparison::Greater
                        | Comparison::GreaterOrEqual
                );
                has_range |= is_range;
                if *operator != Comparison::Equal && !is_range {
                    let keys: Vec<_> = keys.iter().map(|key| key.to_string()).collect();
                    return to_error(format!(
                        "Bound on key columns '[{}]' must currently be '='",
                        keys.join(", ")
                    ));
                }
                seen.push(&key.name);
            }
            if seen.is_empty() {
                let whole = conjuncts
                    .into_iter()
                    .reduce(|left, right| Expr::And(left.into(), right.into()));
                let shown = whole.map(|whole| whole.to_string()).unwrap_or_default();
                return to_error(format!("WHERE clause missing key column for disjunct: {shown}"));
            }
            if seen.len() < keys.len() {
                let names: Vec<_> = keys.iter().map(|key| &key.name[..]).collect();
                return to_error(format!(
                    "Multi-column sources must specify every key in the WHERE clause. Specified: [{}] Expected: [{}]",
                    seen.join(", "),
                    names.join(", ")
                ));
            }
        }
        if has_range && !can_scan_range {
            refuse!(
                "Query requires table scan to be enabled. Table scans can be enabled by setting \
                 ksql.query.pull.table.scan.enabled=true"
            );
        }
        Ok(())
    }

    /// Returns true if the table supports range scans, which are allowed even when table scans are
    /// disabled.
    fn can_scan_range(&self, source: &Source) -> bool {
        let keys: Vec<_> = source.key().map(|key| &key.kind).collect();
        matches!(keys[..], [SqlType::String | SqlType::Bytes])
            && source.format.window.is_none()
            && is_enabled(&self.settings, "ksql.query.pull.range.scan.enabled")
    }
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

fn has_column(expression: &Expr) -> bool {
    expression.any(&|part| matches!(part, Expr::Column(..)))
}

/// Removes the source qualifiers from column references. A pull query has only one source.
fn unqualified(expression: &Expr) -> Expr {
    let replaced: std::result::Result<_, std::convert::Infallible> =
        expression.replace(&mut |part| {
            Ok(match part {
                Expr::Column(Some(_), name, location) => {
                    Some(Expr::Column(None, name.clone(), *location))
                }
                _ => None,
            })
        });
    match replaced {
        Ok(expression) => expression,
    }
}

/// Rejects an `IN` list item that is not a valid key.
fn check_item(key: &Column, item: &Expr) -> Result<()> {
    match item {
        Expr::Literal(Datum::Null) => {
            refuse!("Primary key columns can not be NULL: ({} = null)", key.name)
        }
        Expr::Literal(Datum::String(_))
            if key.kind.is_numeric() || key.kind == SqlType::Boolean =>
        {
            refuse!(
                "{item} can not be converted to the type of the key column: {} {} KEY",
                key.name,
                key.kind
            )
        }
        _ => Ok(()),
    }
}

/// Converts a condition to disjunctive normal form.
fn disjuncts(expression: &Expr) -> Vec<Vec<Expr>> {
    match expression {
        Expr::Or(left, right) => {
            let mut all = disjuncts(left);
            if all.len() <= DISJUNCTS_MAX {
                all.extend(disjuncts(right));
            }
            all
        }
        Expr::And(left, right) => {
            let left_items = disjuncts(left);
            let right_items = disjuncts(right);
            let pairs = left_items
                .iter()
                .flat_map(|left| right_items.iter().map(move |right| (left, right)));
            pairs.take(DISJUNCTS_MAX + 1).map(|(left, right)| [&left[..], right].concat()).collect()
        }
        Expr::In(value, items) => {
            let equal = |item: &Expr| {
                vec![Expr::Compare(Comparison::Equal, value.clone(), Box::new(item.clone()))]
            };
            items.iter().map(equal).collect()
        }
        other => vec![vec![other.clone()]],
    }
}

/// Appends the text of the condition to a `WHERE` clause error, as pull query errors require.
fn with_statement(mut error: Error, query: &Query) -> Error {
    if let Some(filter) =
        query.filter.as_ref().filter(|_| error.message.starts_with("Error in WHERE"))
    {
        error.message = format!("{}\nStatement: {}", error.message, unqualified(filter));
    }
    error
}
