//! ksqlDB's pull queries, and the queries that materialize source tables for them.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::explain::KSQLDB_HEADING;
use super::select::PULL_HINT;
use super::store_query::{RowStep, has_column};
use super::stream_pull::one_time_plan;
use super::{
    Engine, Materialization, PersistentQuery, PullQuery, QueryChoices, RunningQuery, SelectPlan,
    StatementOutcome,
};
use crate::catalog::{Source, WINDOW_COLUMNS};
use crate::datum::Datum;
use crate::error::{Error, Result, refuse};
use crate::executor::QueryMonitor;
use crate::expression::{Compiler, is_enabled};
use crate::parser::syntax::{Comparison, Expr, Query, SourceKind};
use crate::plan::Step;
use crate::rules::Language;
use crate::topology::TopologyBuilder;
use crate::types::{Column, ColumnRole, SqlType};

/// Maximum number of disjuncts in a condition when table scans are disabled.
const DISJUNCTS_MAX: usize = 10_000;

impl Engine {
    /// Plans a pull query.
    pub(super) fn plan_pull(&self, query: &Query) -> Result<SelectPlan> {
        self.check_limit(query)?;
        self.check_pull_enabled()?;
        let source = &self.catalog.sources[&query.from.name];
        if source.kind == SourceKind::Table {
            return self.plan_table_pull(source, query).map(SelectPlan::Store);
        }
        self.check_stream_pull_enabled()?;
        let planned = self.finite_planner(Language::Ksqldb).plan_for_client(query)?;
        Ok(SelectPlan::Batch(one_time_plan(query, &planned)))
    }

    fn check_limit(&self, query: &Query) -> Result<()> {
        if matches!(query.limit, Some(..0)) {
            refuse!(
                "Pull queries don't support negative integers in the LIMIT clause. {PULL_HINT}"
            );
        }
        if query.limit.is_some()
            && !is_enabled(&self.settings, "ksql.query.pull.limit.clause.enabled")
        {
            refuse!(
                "LIMIT clause in pull queries is currently disabled. You can enable them by setting \
                 ksql.query.pull.limit.clause.enabled=true. {PULL_HINT}"
            );
        }
        Ok(())
    }

    fn plan_table_pull(&self, source: &Arc<Source>, query: &Query) -> Result<PullQuery> {
        self.check_predicates(source, query.filter.as_ref())?;
        let planned = self
            .finite_planner(Language::Ksqldb)
            .plan_for_client(query)
            .map_err(|error| with_statement(error, query))?;
        let Some(mut pull) = self.scan_store(source) else {
            refuse!(
                "The `{0}` table isn't queryable. To derive a queryable table, you can do 'CREATE TABLE QUERYABLE_{0} AS \
                 SELECT * FROM {0}'. {PULL_HINT}",
                source.name
            );
        };
        let filter = query.filter.as_ref().map(unqualified);
        if let Some(filter) = &filter {
            check_in_lists(source, filter)?;
            pull.keys = self.lookup_keys(source, filter, Language::Ksqldb);
        }
        if !is_enabled(&self.settings, "ksql.query.pull.table.scan.enabled") {
            self.check_keyed(source, filter.as_ref())?;
        }
        pull.columns = planned.columns;
        for (column, index) in pull.columns.iter_mut().zip(&planned.key_indexes) {
            column.role = if index.is_some() { ColumnRole::Key } else { ColumnRole::Value };
        }
        if let Step::Filter(_, condition) = &*planned.rows.step {
            pull.steps.push(RowStep::Filter(condition.clone()));
        }
        pull.steps.push(RowStep::Project(planned.values));
        pull.limit = query.limit.map(|limit| usize::try_from(limit).unwrap_or(0));
        Ok(pull)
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
            note: None,
            has_earlier_rules: false,
            used_columns: BTreeMap::new(),
            uses_watermark: false,
            can_step: false,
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

/// Rejects the invalid keys in a condition's `IN` lists.
fn check_in_lists(source: &Source, filter: &Expr) -> Result<()> {
    match filter {
        Expr::And(left, right) | Expr::Or(left, right) => {
            check_in_lists(source, left).and_then(|()| check_in_lists(source, right))
        }
        Expr::In(value, items) if let Expr::Column(_, name, _) = &**value => {
            let mut keys = source.key().filter(|key| key.name == *name);
            keys.try_for_each(|key| items.iter().try_for_each(|item| check_item(key, item)))
        }
        _ => Ok(()),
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
