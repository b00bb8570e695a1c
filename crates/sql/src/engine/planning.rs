//! Planning and replay. A statement is planned once, and every execution then follows the stored
//! plan.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_streams_core::{StreamsConfig, Topology};

use super::statement_plan::{PlannedRegistry, QueryPlan, RecordingRegistry, StatementPlan};
use super::{Engine, Outcome, PersistentQuery, PlanVersion, RunningQuery};
use crate::catalog::Source;
use crate::error::{Error, Result, refuse};
use crate::expression::is_on;
use crate::parser::syntax::{CreateAs, Parsed, Query, SourceKind, Statement};
use crate::plan::{Planned, TABLE_FIRST};
use crate::time::UTC;
use crate::types::{ColumnRole, column_list};

/// Default of `max.task.idle.ms` for a stream-table join whose table passes through a repartition topic. That topic has no
/// lag while another thread or server is still sending the table's records, so without a wait the stream would overtake them.
const REPARTITIONED_TABLE_IDLE_MS: &str = "1000";

/// The Streams setting that keeps the timestamp order across repartition topics.
const KEEP_ORDER: &str = "ottla.repartition.keep.order";

/// The reason why a statement could not be planned.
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
    /// Work that is left to do.
    pub outcome: Outcome,
    /// Why the outcome's query cannot run. Such a query keeps its ID but has an empty topology.
    pub problem: Option<Error>,
}

impl Engine {
    /// Sets the number in the next query's ID. By default, queries are numbered consecutively.
    pub fn number_queries_from(&mut self, number: usize) {
        self.queries = number;
    }

    /// Executes a statement and returns the decisions that planning made.
    ///
    /// This registers schemas. The queries that it builds are not meant to be run; use
    /// [`carry_out`](Self::carry_out) to get a runnable query.
    ///
    /// # Errors
    /// Fails if the statement is rejected.
    pub fn plan(&mut self, parsed: &Parsed) -> std::result::Result<StatementPlan, PlanError> {
        let asked = Arc::new(RecordingRegistry::over(self.schemas.clone()));
        let real = std::mem::replace(&mut self.schemas, asked.clone());
        let made = parsed.statement.source();
        let known = |engine: &Self| made.and_then(|name| engine.catalog.sources.get(name).cloned());
        let before = known(self);
        let outcome = self.execute(parsed).and_then(|outcome| match &parsed.statement {
            Statement::Create(create) => self.materialize(&create.name),
            _ => Ok(outcome),
        });
        self.schemas = real;
        let outcome = outcome.map_err(|error| PlanError { error, outage: asked.outage() })?;
        let mut plan = StatementPlan {
            version: self.version,
            zone: self.zone.clone(),
            ..StatementPlan::with_settings(&self.settings)
        };
        let is_changed = |source: &Arc<Source>| {
            before.as_ref().is_none_or(|before| !Arc::ptr_eq(before, source))
        };
        plan.source = known(self).filter(is_changed).map(|source| Source::clone(&source));
        if let Outcome::Query(query) = outcome {
            let running = self.running.get(&query.id);
            let (reads, writes) = running
                .map(|running| (running.reads.clone(), running.writes.clone()))
                .unwrap_or_default();
            let built = self.built.get(&query.id);
            let numbers = built.map(|built| built.numbers.clone()).unwrap_or_default();
            plan.version = built.map_or(self.version, |built| built.version);
            plan.query = Some(QueryPlan { id: query.id, reads, writes, numbers });
            plan.schemas = asked.schemas();
        }
        Ok(plan)
    }

    /// Plans a statement that an earlier release accepted. Uses UTC as the default time zone, as
    /// that release did, and skips the checks that later releases added.
    ///
    /// # Errors
    /// Fails if the statement is rejected.
    pub fn plan_again(&mut self, parsed: &Parsed) -> std::result::Result<StatementPlan, PlanError> {
        self.is_replaying = true;
        self.version = PlanVersion::V1;
        let plan = self.in_zone(UTC, |engine| engine.plan(parsed));
        self.version = PlanVersion::LATEST;
        self.is_replaying = false;
        plan.unwrap_or_else(|error| Err(PlanError { error, outage: None }))
    }

    /// Returns a provisional plan for a statement that cannot be planned yet. The plan has only
    /// what the statement's text determines: the query's ID, sources and sink.
    pub fn provisional_plan(&self, parsed: &Parsed) -> StatementPlan {
        let reads = |query: &Query| query.sources().map(str::to_owned).collect::<Vec<_>>();
        let query = match &parsed.statement {
            Statement::CreateAs(create) => {
                let is_there = self.running.values().any(|query| query.writes == create.name)
                    || self.catalog.sources.contains_key(&create.name);
                (!is_there || !create.if_not_exists)
                    .then(|| (self.id_of(create), reads(&create.query), create.name.clone()))
            }
            Statement::InsertSelect { target, properties, query, .. } => {
                Some((self.id_of_insert(properties), reads(query), target.clone()))
            }
            Statement::Create(create)
                if create.is_source
                    && create.kind == SourceKind::Table
                    && is_on(&self.settings, "ksql.source.table.materialization.enabled") =>
            {
                let name = create.name.clone();
                Some((self.id_of_table(&name), vec![name.clone()], name))
            }
            _ => None,
        };
        let query = query.map(|(id, reads, writes)| QueryPlan {
            id,
            reads,
            writes,
            numbers: BTreeMap::new(),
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
    pub fn carry_out(&mut self, parsed: &Parsed, plan: &StatementPlan) -> Result<ExecutedPlan> {
        if let Some(refusal) = &plan.refusal {
            return Err(Error::new(refusal));
        }
        let real = self.schemas.clone();
        let planned = PlannedRegistry { planned: plan.schemas.clone(), real: real.clone() };
        self.schemas = Arc::new(planned);
        let settings = self.settings.clone();
        plan.apply_settings(&mut self.settings);
        self.numbers = plan.query.as_ref().map(|query| query.numbers.clone()).unwrap_or_default();
        self.is_replaying = true;
        self.version = plan.version;
        let done = self.execute_planned(parsed, plan);
        self.version = PlanVersion::LATEST;
        self.is_replaying = false;
        self.numbers.clear();
        self.schemas = real;
        self.settings = settings;
        done
    }

    /// Registers the stream or table and the query ID of a statement that this release can no
    /// longer parse.
    pub fn execute_unparsed(
        &mut self,
        plan: &StatementPlan,
        problem: &Error,
    ) -> Option<PersistentQuery> {
        self.keep(plan.source.clone().map(Arc::new));
        plan.query.as_ref().map(|query| self.unbuilt(query, problem))
    }

    fn execute_planned(&mut self, parsed: &Parsed, plan: &StatementPlan) -> Result<ExecutedPlan> {
        let done = |outcome| Ok(ExecutedPlan { outcome, problem: None });
        let source = plan.source.clone().map(Arc::new);
        let Some(query) = &plan.query else {
            return match (&parsed.statement, source) {
                (
                    Statement::Create(_) | Statement::CreateAs(_) | Statement::Alter { .. },
                    source,
                ) => {
                    self.keep(source);
                    done(Outcome::Done)
                }
                _ => self.execute(parsed).and_then(done),
            };
        };
        self.count_from(query);
        let build = |engine: &mut Self| engine.build(parsed, query, source.as_deref());
        let built = self.in_zone(&plan.zone, build).flatten();
        self.keep(source);
        match built {
            Ok(built) => done(Outcome::Query(Box::new(built))),
            Err(problem) => {
                let outcome = Outcome::Query(Box::new(self.unbuilt(query, &problem)));
                Ok(ExecutedPlan { outcome, problem: Some(problem) })
            }
        }
    }

    /// Runs `work` with a different default time zone.
    fn in_zone<T>(&mut self, name: &str, work: impl FnOnce(&mut Self) -> T) -> Result<T> {
        let own = self.zone.clone();
        self.set_zone(name)?;
        let done = work(self);
        self.set_zone(&own).map(|()| done)
    }

    /// Continues query numbering from the number in a new query's ID.
    fn count_from(&mut self, query: &QueryPlan) {
        let made = self.catalog.sources.get(&query.writes);
        let is_known = made.is_some_and(|made| made.query.as_ref() == Some(&query.id))
            || self.running.contains_key(&query.id);
        let number = ["CSAS", "CTAS", "CST"].iter().find_map(|kind| {
            let number = query.id.strip_prefix(&format!("{kind}_{}_", query.writes))?;
            number.parse().ok().filter(|_| !is_known)
        });
        self.queries = number.unwrap_or(self.queries);
    }

    fn keep(&mut self, source: Option<Arc<Source>>) {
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
                return self.hold(&Source { query: None, ..source.clone() }, id);
            }
            (Statement::CreateAs(create), Some(source)) => (&create.query, source.clone()),
            (Statement::InsertSelect { target, query, .. }, _) => {
                let Some(sink) = self.catalog.sources.get(target) else {
                    refuse!("Source `{target}` does not exist.");
                };
                (&**query, Source::clone(sink))
            }
            _ => refuse!("The columns of the result are not known yet."),
        };
        let is_insert = matches!(parsed.statement, Statement::InsertSelect { .. });
        let time = sink.timestamp.as_ref().filter(|_| !is_insert).map(|time| &time.name[..]);
        let mut planned = self.planned(&id, query, &sink.name, time)?;
        convert(&mut planned, &sink)?;
        let mut query = self.run(id, query, &planned, &sink)?;
        if self.version > PlanVersion::V1
            && planned.rows.looks_up_repartitioned_table()
            // Every record of a table with priority would restart the wait, and none would end it.
            && !self.setting(TABLE_FIRST).is_some_and(|on| on.eq_ignore_ascii_case("true"))
            && !self.application_settings().any(|(key, _)| key == "max.task.idle.ms")
        {
            query.config.set("max.task.idle.ms", REPARTITIONED_TABLE_IDLE_MS);
        }
        if planned.rows.depends_on_order()
            && !self.application_settings().any(|(key, _)| key == KEEP_ORDER)
        {
            query.config.set(KEEP_ORDER, "true");
        }
        Ok(query)
    }

    /// Registers a query with an empty topology, so that other statements still see the query.
    fn unbuilt(&mut self, plan: &QueryPlan, problem: &Error) -> PersistentQuery {
        let running = RunningQuery {
            reads: plan.reads.clone(),
            writes: plan.writes.clone(),
            explanation: format!("The query cannot run: {problem}"),
            materialization: None,
        };
        self.running.insert(plan.id.clone(), running);
        self.queries += 1;
        let topic = |name: &String| {
            self.catalog.sources.get(name).map(|source| source.format.topic.clone())
        };
        let config = self.application(&plan.id).map(|(_, config)| config);
        let name = self.application_id(&plan.id);
        PersistentQuery {
            id: plan.id.clone(),
            source_topics: plan.reads.iter().filter_map(topic).collect(),
            sink_topic: topic(&plan.writes).unwrap_or_default(),
            topology: Topology::new(),
            config: config.unwrap_or_else(|_| StreamsConfig::new([("application.id", &name[..])])),
        }
    }
}

impl Engine {
    /// Returns the ID of the query that populates a stream or table. A replacement keeps its
    /// predecessor's ID.
    pub(super) fn id_of(&self, create: &CreateAs) -> String {
        let prefix = if create.kind == SourceKind::Stream { "CSAS" } else { "CTAS" };
        let start = format!("{prefix}_{}_", create.name);
        let known = self.catalog.sources.get(&create.name).and_then(|known| known.query.clone());
        // Do not reuse the ID of a terminated query. It may still be shutting down, on any server,
        // and will then delete its state.
        let known = known.filter(|id| self.is_replaying || self.running.contains_key(id));
        // Until the columns are known, the query exists without its stream or table.
        let waiting = || {
            let mut running = self.running.iter();
            let own = running.find(|(id, query)| {
                query.writes == create.name && id.starts_with(&start) && !self.has(&create.name)
            });
            own.map(|(id, _)| id.clone())
        };
        known.or_else(waiting).unwrap_or_else(|| format!("{start}{}", self.queries))
    }

    fn has(&self, name: &str) -> bool {
        self.catalog.sources.contains_key(name)
    }
}

/// Converts the result values to the sink's column types. A different release may infer different
/// types for the same expressions.
pub(super) fn convert(planned: &mut Planned, sink: &Source) -> Result<()> {
    let fits = planned.columns.len() == sink.columns.len()
        && planned.columns.iter().zip(&sink.columns).all(|(one, two)| {
            let is_value = one.role == ColumnRole::Value;
            one.name == two.name && one.role == two.role && (is_value || one.kind == two.kind)
        });
    if !fits {
        refuse!(
            "Incompatible schema between results and sink.\nResult schema is {}\nSink schema is {}",
            column_list(&planned.columns),
            column_list(&sink.columns)
        );
    }
    let wanted = sink.value().map(|column| column.kind.clone());
    let values = std::mem::take(&mut planned.values).into_iter().zip(wanted);
    let converted =
        values.map(
            |(value, kind)| {
                if value.kind.as_ref() == Some(&kind) { value } else { value.converted(kind) }
            },
        );
    planned.values = converted.collect();
    Ok(())
}
