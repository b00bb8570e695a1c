//! Planning and replay. A statement is planned once, and every execution then follows the stored
//! plan.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_streams_core::{StreamsConfig, Topology};

use super::context::{PlanningContext, Replay};
use super::lifetimes::declared_retention_ms;
use super::sink::schema_mismatch;
use super::statement_plan::{PlannedRegistry, QueryPlan, RecordingRegistry, StatementPlan};
use super::{Engine, PersistentQuery, PlanVersion, RunningQuery, StatementOutcome, views};
use crate::catalog::Source;
use crate::error::{Error, Result, refuse};
use crate::executor::QueryMonitor;
use crate::expression::is_enabled;
use crate::parser::syntax::{CreateAs, Parsed, Query, SourceKind, Statement};
use crate::plan::{PlannedQuery, QueryChoices};
use crate::rules::Rules;
use crate::time::UTC;
use crate::types::ColumnRole;

/// Why a statement could not be planned.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PlanError {
    /// The error that planning returned.
    pub error: Error,
    /// Why the schema registry was unavailable, if a request to it failed. In that case the
    /// statement may be valid.
    pub outage: Option<String>,
}

/// The result of executing a statement from its plan.
#[non_exhaustive]
pub struct ExecutedPlan {
    /// The remaining work.
    pub outcome: StatementOutcome,
    /// Why the outcome's query cannot run. Such a query keeps its ID but has an empty topology.
    pub error: Option<Error>,
}

impl Engine {
    /// Sets the number in the next query's ID. By default, queries are numbered consecutively.
    pub fn number_queries_from(&mut self, number: usize) {
        self.next_query_number = number;
    }

    /// Sets the position of the next statement in the command topic. No other accepted statement
    /// has this position, so it makes the query's generated ID and application ID unique.
    pub fn set_command_offset(&mut self, offset: usize) {
        self.next_query_number = offset;
        self.command_offset = Some(offset);
    }

    /// Executes a statement and returns the decisions that planning made.
    ///
    /// This registers schemas. The queries that it builds are not meant to be run; use
    /// [`execute_plan`](Self::execute_plan) to get a runnable query.
    ///
    /// # Errors
    /// Fails if the statement is rejected.
    pub fn plan(&mut self, parsed: &Parsed) -> std::result::Result<StatementPlan, PlanError> {
        let recording = Arc::new(RecordingRegistry::new(self.schemas.clone()));
        let inner = std::mem::replace(&mut self.schemas, recording.clone());
        let source_name = parsed.statement.source();
        let known =
            |engine: &Self| source_name.and_then(|name| engine.catalog.sources.get(name).cloned());
        let before = known(self);
        let outcome = self.execute(parsed).and_then(|outcome| match &parsed.statement {
            Statement::Create(create) => self.materialize(&create.name),
            _ => Ok(outcome),
        });
        self.schemas = inner;
        let outcome = outcome.map_err(|error| PlanError { error, outage: recording.outage() })?;
        let mut plan = StatementPlan {
            version: self.context.version,
            rules: match parsed.statement {
                Statement::CreateView(_) => self.view_rules(),
                _ => self.context.rules,
            },
            zone: self.zone.clone(),
            ..StatementPlan::with_settings(&self.settings)
        };
        let is_changed = |source: &Arc<Source>| {
            before.as_ref().is_none_or(|before| !Arc::ptr_eq(before, source))
        };
        plan.source = known(self).filter(is_changed).map(|source| Source::clone(&source));
        if let StatementOutcome::Query(query) = outcome {
            let running = self.running.get(&query.id);
            let (reads, writes) = running
                .map(|running| (running.reads.clone(), running.writes.clone()))
                .unwrap_or_default();
            let layout = self.layouts.get(&query.id);
            let numbers = layout.map(|layout| layout.node_numbers.clone()).unwrap_or_default();
            let standard = running.and_then(|running| running.standard.clone());
            plan.version = match standard {
                Some(_) => self.context.version,
                None => layout.map_or(self.context.version, |layout| layout.version),
            };
            let window_retention_ms =
                standard.as_ref().and_then(|_| self.window_retention_ms(&parsed.statement));
            plan.query = Some(QueryPlan {
                application_id: Some(query.config.application_id().to_owned()),
                choices: self.choices.get(&query.id).copied().unwrap_or_default(),
                id: query.id,
                is_paused: false,
                reads,
                writes,
                node_numbers: numbers,
                standard,
                leftovers: None,
                window_retention_ms,
            });
            plan.schemas = recording.schemas();
        }
        Ok(plan)
    }

    /// Plans a statement that an earlier release accepted. Uses UTC as the default time zone, as
    /// that release did, and skips the checks that later releases added.
    ///
    /// # Errors
    /// Fails if the statement is rejected.
    pub fn plan_legacy(
        &mut self,
        parsed: &Parsed,
    ) -> std::result::Result<StatementPlan, PlanError> {
        let context = PlanningContext {
            version: PlanVersion::V1,
            rules: Rules::Legacy,
            choices: Some(QueryChoices::default()),
            may_have_misplaced_keys: false,
            is_from_earlier_release: false,
            replay: Some(Replay::default()),
        };
        let plan =
            self.in_context(context, |engine| engine.in_zone(UTC, |engine| engine.plan(parsed)));
        let mut plan = plan.unwrap_or_else(|error| Err(PlanError { error, outage: None }))?;
        plan.keep_legacy_bytes();
        Ok(plan)
    }

    /// Returns a provisional plan for a statement that cannot be planned yet. The plan has only
    /// what the statement's text determines: the query's ID, sources and sink.
    pub fn provisional_plan(&self, parsed: &Parsed) -> StatementPlan {
        let reads = |query: &Query| query.sources().map(str::to_owned).collect::<Vec<_>>();
        let query = match &parsed.statement {
            Statement::CreateAs(create) => {
                let exists = self.running.values().any(|query| query.writes == create.name)
                    || self.catalog.sources.contains_key(&create.name);
                (!exists || !create.if_not_exists)
                    .then(|| (self.query_id_for(create), reads(&create.query), create.name.clone()))
            }
            Statement::InsertSelect { target, properties, query, .. } => {
                Some((self.insert_query_id(properties), reads(query), target.clone()))
            }
            Statement::Create(create)
                if create.is_source
                    && create.kind == SourceKind::Table
                    && is_enabled(&self.settings, "ksql.source.table.materialization.enabled") =>
            {
                let name = create.name.clone();
                Some((self.materialization_query_id(&name), vec![name.clone()], name))
            }
            _ => None,
        };
        let query = query.map(|(id, reads, writes)| QueryPlan {
            id,
            reads,
            writes,
            ..QueryPlan::default()
        });
        StatementPlan { query, ..StatementPlan::with_settings(&self.settings) }
    }

    /// Executes a statement according to its plan, regardless of the current contents of the schema
    /// registry.
    ///
    /// A query that can no longer be built keeps its ID, its stream or table, and its dependencies.
    ///
    /// # Errors
    /// Fails if the statement was rejected when it was planned, or if it refers to something that
    /// does not exist.
    pub fn execute_plan(&mut self, parsed: &Parsed, plan: &StatementPlan) -> Result<ExecutedPlan> {
        if let Some(error) = &plan.rejection {
            return Err(Error::new(error));
        }
        let inner = self.schemas.clone();
        let planned = PlannedRegistry { planned: plan.schemas.clone(), inner: inner.clone() };
        self.schemas = Arc::new(planned);
        let settings = self.settings.clone();
        plan.apply_settings(&mut self.settings);
        let replay = plan.query.as_ref().map(|query| Replay {
            application_id: query.application_id.clone(),
            node_numbers: query.node_numbers.clone(),
            window_retention_ms: query.window_retention_ms,
        });
        let context = PlanningContext {
            version: plan.version,
            rules: plan.rules,
            choices: plan.query.as_ref().map(|query| query.choices),
            may_have_misplaced_keys: false,
            is_from_earlier_release: false,
            replay: Some(replay.unwrap_or_default()),
        };
        let executed = self.in_context(context, |engine| engine.execute_planned(parsed, plan));
        self.schemas = inner;
        self.settings = settings;
        executed
    }

    /// Registers the stream or table and the query ID of a statement that this release can no
    /// longer parse.
    pub fn execute_unparsed(
        &mut self,
        plan: &StatementPlan,
        error: &Error,
    ) -> Option<PersistentQuery> {
        self.add_source(plan.source.clone().map(Arc::new));
        plan.query.as_ref().map(|query| self.register_placeholder(query, error))
    }

    fn execute_planned(&mut self, parsed: &Parsed, plan: &StatementPlan) -> Result<ExecutedPlan> {
        let executed = |outcome| Ok(ExecutedPlan { outcome, error: None });
        let source = plan.source.clone().map(Arc::new);
        if let Some(source) = &source {
            self.record_retention(&source.name, &parsed.statement);
        }
        let Some(query) = &plan.query else {
            return match (&parsed.statement, source) {
                (
                    Statement::Create(_)
                    | Statement::CreateAs(_)
                    | Statement::Alter { .. }
                    | Statement::AlterView { .. },
                    source,
                ) => {
                    self.add_source(source);
                    executed(StatementOutcome::Done)
                }
                (Statement::CreateView(create), _) if create.is_materialized => {
                    executed(StatementOutcome::Done)
                }
                _ => self.execute(parsed).and_then(executed),
            };
        };
        self.continue_numbering(query);
        let build = |engine: &mut Self| engine.build(parsed, query, source.as_deref());
        let layout = self.in_zone(&plan.zone, build).flatten();
        self.add_source(source);
        match layout {
            Ok(layout) => executed(StatementOutcome::Query(Box::new(layout))),
            Err(error) => {
                let outcome =
                    StatementOutcome::Query(Box::new(self.register_placeholder(query, &error)));
                Ok(ExecutedPlan { outcome, error: Some(error) })
            }
        }
    }

    fn record_retention(&mut self, name: &str, statement: &Statement) {
        let properties = match statement {
            Statement::Create(create) => &create.properties,
            Statement::CreateAs(create) => &create.properties,
            Statement::CreateView(create) => &create.properties,
            _ => return,
        };
        match declared_retention_ms(properties) {
            Some(retention) => self.declared_retention_ms.insert(name.to_owned(), retention),
            None => self.declared_retention_ms.remove(name),
        };
    }

    /// Runs `operation` with a different default time zone.
    fn in_zone<T>(&mut self, name: &str, operation: impl FnOnce(&mut Self) -> T) -> Result<T> {
        let previous = self.zone.clone();
        self.set_zone(name)?;
        let executed = operation(self);
        self.set_zone(&previous).map(|()| executed)
    }

    /// Continues query numbering from the number in a new query's ID.
    fn continue_numbering(&mut self, query: &QueryPlan) {
        let source = self.catalog.sources.get(&query.writes);
        let is_known = source.is_some_and(|source| source.query.as_ref() == Some(&query.id))
            || self.running.contains_key(&query.id);
        let number = ["CSAS", "CTAS", "CST", views::QUERY_PREFIX].iter().find_map(|kind| {
            let number = query.id.strip_prefix(&format!("{kind}_{}_", query.writes))?;
            number.parse().ok().filter(|_| !is_known)
        });
        self.next_query_number = number.unwrap_or(self.next_query_number);
    }

    fn add_source(&mut self, source: Option<Arc<Source>>) {
        if let Some(source) = source {
            self.catalog.sources.insert(source.name.clone(), source);
        }
    }

    /// Builds the topology of a previously planned query.
    fn build(
        &mut self,
        parsed: &Parsed,
        plan: &QueryPlan,
        source: Option<&Source>,
    ) -> Result<PersistentQuery> {
        let id = plan.id.clone();
        let (query, sink) = match (&parsed.statement, source) {
            (Statement::Create(_), Some(source)) => {
                return self.build_materialization(&Source { query: None, ..source.clone() }, id);
            }
            (Statement::CreateView(create), Some(source)) => {
                return self.restore_view(id, create, source, plan.standard.as_ref());
            }
            (Statement::CreateAs(create), Some(source)) => (&create.query, source.clone()),
            (Statement::InsertSelect { target, query, .. }, _) => {
                let Some(sink) = self.catalog.sources.get(target) else {
                    refuse!(UndefinedTable, "Source `{target}` does not exist.");
                };
                (&**query, Source::clone(sink))
            }
            _ => refuse!("The columns of the result are not known yet."),
        };
        if let Some(layout) = &plan.standard {
            return self.restore_stored_standard(id, query, &sink, layout);
        }
        let is_insert = matches!(parsed.statement, Statement::InsertSelect { .. });
        let time = sink.timestamp.as_ref().filter(|_| !is_insert).map(|time| &time.name[..]);
        let mut planned = self.plan_query(&id, query, &sink.name, time)?;
        convert_to_sink_types(&mut planned, &sink)?;
        let mut query = self.build_query(id, query, &planned, &sink)?;
        self.keep_order(&planned, &mut query.config);
        Ok(query)
    }

    /// Registers a query with an empty topology, so that other statements still see the query.
    fn register_placeholder(&mut self, plan: &QueryPlan, error: &Error) -> PersistentQuery {
        let application_id =
            plan.application_id.clone().unwrap_or_else(|| self.application_id(&plan.id));
        let running = RunningQuery {
            application_id: application_id.clone(),
            reads: plan.reads.clone(),
            writes: plan.writes.clone(),
            explanation: format!("The query cannot run: {error}"),
            materialization: None,
            standard: plan.standard.clone(),
            note: None,
            has_earlier_rules: false,
            used_columns: BTreeMap::new(),
            uses_watermark: false,
            can_step: false,
        };
        self.running.insert(plan.id.clone(), running);
        self.choices.insert(plan.id.clone(), plan.choices);
        self.next_query_number += 1;
        let topic = |name: &String| {
            self.catalog.sources.get(name).map(|source| source.format.topic.clone())
        };
        let config = self.new_application(&plan.id).map(|(_, config)| config);
        let minimal = || StreamsConfig::new([("application.id", &application_id[..])]);
        PersistentQuery {
            id: plan.id.clone(),
            source_topics: plan.reads.iter().filter_map(topic).collect(),
            sink_topic: topic(&plan.writes).unwrap_or_default(),
            topology: Topology::new(),
            config: config.unwrap_or_else(|_| minimal()),
            monitor: QueryMonitor::default(),
            has_aggregate: false,
        }
    }
}

impl Engine {
    /// Returns the ID of the query that populates a stream or table. A replacement keeps its
    /// predecessor's ID.
    pub(super) fn query_id_for(&self, create: &CreateAs) -> String {
        let prefix = if create.kind == SourceKind::Stream { "CSAS" } else { "CTAS" };
        let start = format!("{prefix}_{}_", create.name);
        let known = self.catalog.sources.get(&create.name).and_then(|known| known.query.clone());
        // Do not reuse the ID of a terminated query. It may still be shutting down, on any server,
        // and will then delete its state.
        let known = known.filter(|id| self.is_replay() || self.running.contains_key(id));
        // Until the columns are known, the query exists without its stream or table.
        let waiting = || {
            let mut running = self.running.iter();
            let previous = running.find(|(id, query)| {
                query.writes == create.name
                    && id.starts_with(&start)
                    && !self.has_source(&create.name)
            });
            previous.map(|(id, _)| id.clone())
        };
        known.or_else(waiting).unwrap_or_else(|| format!("{start}{}", self.next_query_number))
    }

    fn has_source(&self, name: &str) -> bool {
        self.catalog.sources.contains_key(name)
    }
}

/// Converts the result values to the sink's column types. A different release may infer different
/// types for the same expressions.
pub(super) fn convert_to_sink_types(planned: &mut PlannedQuery, sink: &Source) -> Result<()> {
    let fits = planned.columns.len() == sink.columns.len()
        && planned.columns.iter().zip(&sink.columns).all(|(left, right)| {
            let is_value = left.role == ColumnRole::Value;
            left.name == right.name
                && left.role == right.role
                && (is_value || left.kind == right.kind)
        });
    if !fits {
        return Err(schema_mismatch(&planned.columns, &sink.columns));
    }
    let sink_types = sink.value().map(|column| column.kind.clone());
    let values = std::mem::take(&mut planned.values).into_iter().zip(sink_types);
    let converted = values.map(|(value, kind)| {
        if value.kind.as_ref() == Some(&kind) { value } else { value.cast_to(kind, Rules::Ksqldb) }
    });
    planned.values = converted.collect();
    Ok(())
}
