//! Standard push queries and one-time queries, which run in one process with their state in memory.
//!
//! The caller reads the topics and passes their records in. This module performs no I/O.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_streams_core::StreamsConfig;
use ottla_streams_core::task::InputRecord;
use ottla_streams_core::task::batch::Confirmation;

use super::select::unsupported_pull_clause;
use super::stream_pull::one_time_plan;
use super::{Engine, InputTopic, RowOutput};
use crate::batch::{Batch, ROWS_MAX};
use crate::catalog::Source;
use crate::environment::ResetPolicies;
use crate::error::{Error, Result, refuse};
use crate::executor::collect::Collector;
use crate::executor::{LocalQuery, PhysicalPlan, ScanRange, check_supervisor, query_budget};
use crate::expression::{Supervisor, is_enabled};
use crate::parser::syntax::{Query, SourceKind};
use crate::processing_errors::ErrorReporter;
use crate::rules::STANDARD_SETTING;
use crate::standard::{self, Operation, Plan, QueryForm, QueryMode};
use crate::types::Column;

type RunResult<T> = ottla_streams_core::Result<T>;

/// A standard push query or a one-time query.
///
/// Call [`set_partitions`](Self::set_partitions) for each topic, and then pass the records to
/// [`process`](Self::process). A push query also needs [`tick`](Self::tick). A one-time query needs
/// [`end_topic`](Self::end_topic) after each topic, and [`finish`](Self::finish) after the last.
pub struct StandardClientQuery {
    /// Result columns.
    pub columns: Vec<Column>,
    /// Input topics, each listed once. Those that are read first precede the others.
    pub topics: Vec<InputTopic>,
    /// The part of each topic that a one-time query must read.
    pub ranges: BTreeMap<String, ScanRange>,
    /// The settings for the consumer.
    pub config: StreamsConfig,
    /// The plan as `EXPLAIN` shows it.
    pub explanation: String,
    /// Whether the query is a subscription that should get no [`tick`](Self::tick) before it has
    /// read the existing records. Its first rows are then the current rows.
    pub starts_with_snapshot: bool,
    local: LocalQuery,
    collector: Collector,
}

impl Engine {
    /// Plans a `SELECT` statement for the batch executor. Returns `None` for a lookup in a table's
    /// state store, and for ksqlDB's push queries. See [`pull_query`](Self::pull_query) and
    /// [`client_query`](Self::client_query).
    ///
    /// The query reports processing errors without a query ID.
    pub fn standard_query(&self, query: &Query) -> Result<Option<StandardClientQuery>> {
        let is_standard = is_enabled(&self.settings, STANDARD_SETTING);
        let Some(plan) = self.plan_select(query, is_standard)? else { return Ok(None) };
        let budget = query_budget(&self.settings, &self.memory_budget)?;
        let local = LocalQuery::new(&plan, &self.environment("")?, &self.settings, &budget)?;
        let topics = self.input_topics(&plan)?;
        let range =
            |topic: &InputTopic| (topic.name.clone(), ScanRange::of_topic(&plan, &topic.name));
        let config = self.client_config();
        let selected = &plan.result().columns[..plan.selected];
        Ok(Some(StandardClientQuery {
            columns: selected
                .iter()
                .map(|(name, kind)| Column::value(name, kind.clone()))
                .collect(),
            ranges: topics.iter().map(range).collect(),
            topics,
            config,
            explanation: PhysicalPlan::new(&plan, 1, &self.settings)?.to_string(),
            starts_with_snapshot: plan.form == QueryForm::Relational
                && !plan.nodes.iter().any(|node| matches!(node.operation, Operation::Lookup(..))),
            collector: Collector::new(&plan, budget.reserve()),
            local,
        }))
    }

    /// Plans a query as ksqlDB does if possible, so that its columns stay the same.
    fn plan_select(&self, query: &Query, is_standard: bool) -> Result<Option<Plan>> {
        if is_standard && (query.emit.is_none() || query.is_subscription()) {
            let query = self.catalog.expand_views(query);
            if query.is_subscription() {
                return standard::plan_view(&query, &self.view_planner(), &[]).map(Some);
            }
            let is_view = |source: &Arc<Source>| source.view.is_some();
            if query.with.iter().any(|named| named.is_view)
                || self.query_sources(&query).iter().any(is_view)
            {
                self.check_scans_enabled(&query)?;
                return standard::plan_query(&query, &self.finite_planner(), QueryMode::OneTime)
                    .map(Some);
            }
        }
        let ksqldb_plan = if query.emit.is_some() {
            self.client_query(query, Arc::new(|_| {})).map(|_| None)
        } else if self.reads_table(query) {
            let discard: ErrorReporter = Arc::new(|_| {});
            self.pull_query(query, &discard).map(|_| None)
        } else {
            self.plan_stream_pull(query).map(Some)
        };
        let refusal = match ksqldb_plan {
            Err(refusal) if is_standard => refusal,
            outcome => return outcome,
        };
        if query.emit.is_none() {
            return self.plan_one_time(query, refusal).map(Some);
        }
        let planner = self.planner();
        if !standard::uses_standard_construct(query, &planner, QueryMode::Push) {
            return Err(refusal);
        }
        standard::plan_query(query, &planner, QueryMode::Push).map(Some)
    }

    fn plan_stream_pull(&self, query: &Query) -> Result<Plan> {
        self.check_pull_clauses(query)?;
        self.check_stream_pull_enabled()?;
        let planner = self.finite_planner();
        Ok(one_time_plan(query, &planner.plan_for_client(query)?, planner.rules))
    }

    /// Plans a one-time query. If that fails, the error includes the pull query's `refusal` wherever
    /// the user may have intended a pull query.
    fn plan_one_time(&self, query: &Query, refusal: Error) -> Result<Plan> {
        let planner = self.finite_planner();
        let is_ksqldb_syntax = !query.has_standard_syntax();
        let clause = unsupported_pull_clause(query);
        if is_ksqldb_syntax && clause.is_none() {
            // A setting that forbids a pull query must not turn it into a full scan.
            self.check_pull_clauses(query)?;
        }
        if let Err(error) = self.check_scans_enabled(query) {
            if is_ksqldb_syntax && error != refusal {
                refuse!("{refusal}\nIt cannot run as a one-time query either: {error}");
            }
            return Err(error);
        }
        standard::plan_query(query, &planner, QueryMode::OneTime).map_err(|error| match clause {
            // ksqlDB's wording is kept for a statement that needs nothing else.
            None if is_ksqldb_syntax
                && !standard::has_aggregate(query, &planner)
                && !standard::uses_standard_construct(query, &planner, QueryMode::OneTime) =>
            {
                refusal
            }
            Some(clause) if is_ksqldb_syntax && self.reads_table(query) => Error::new(format!(
                "{error}\nPull queries don't support {clause} The statement was therefore \
                 treated as a one-time query."
            )),
            _ => error,
        })
    }

    /// Lists a plan's topics. Fails if one would have to start at two different offsets.
    pub(super) fn input_topics(&self, plan: &Plan) -> Result<Vec<InputTopic>> {
        let resets = match plan.form {
            QueryForm::Ksqldb => ResetPolicies::new(&self.settings)?,
            QueryForm::Relational | QueryForm::Final => ResetPolicies::EARLIEST,
        };
        let is_one_time = plan.mode == QueryMode::OneTime;
        let has_newer_stream = !resets.is_earliest(SourceKind::Stream)
            && plan.sources().any(|source| source.kind == SourceKind::Stream);
        let mut topics: Vec<InputTopic> = Vec::new();
        for source in plan.sources() {
            let topic = InputTopic {
                name: source.format.topic.clone(),
                is_from_beginning: is_one_time || resets.is_earliest(source.kind),
                is_table: source.kind == SourceKind::Table,
                is_read_first: source.kind == SourceKind::Table
                    && (is_one_time || has_newer_stream),
            };
            match topics.iter_mut().find(|known| known.name == topic.name) {
                None => topics.push(topic),
                Some(known) if known.is_from_beginning == topic.is_from_beginning => {
                    known.is_read_first &= topic.is_read_first;
                    known.is_table |= topic.is_table;
                }
                Some(_) => refuse!(
                    "The query reads topic '{}' as a stream and as a table, which start at \
                     different offsets by default. Set auto.offset.reset to earliest or latest.",
                    topic.name
                ),
            }
        }
        topics.sort_by_key(|topic| !topic.is_read_first);
        Ok(topics)
    }
}

impl StandardClientQuery {
    /// Sets a topic's partition count. A push query's count may change later.
    pub fn set_partitions(&mut self, topic: &str, count: i32) {
        self.local.set_partitions(topic, count);
    }

    /// Sets the supervisor, which can make the running call fail.
    pub fn set_supervisor(&mut self, supervisor: Arc<Supervisor>) {
        self.local.set_supervisor(supervisor);
    }

    /// Returns true if a push query waits for its other topics, so that this topic should be paused.
    pub fn is_blocked(&self, topic: &str) -> bool {
        self.local.is_blocked(topic)
    }

    /// Returns true if a push query's windows or joins wait until this topic is fully read.
    pub fn needs_completeness(&self, topic: &str) -> bool {
        self.local.needs_completeness(topic)
    }

    /// Sets the wall-clock time as of which a partition is known to be fully read.
    pub fn confirm(&mut self, topic: &str, partition: i32, confirmation: Confirmation) {
        self.local.confirm(topic, partition, confirmation);
    }

    /// Returns true if the result is complete because of its `LIMIT`. Further input is ignored.
    pub fn has_reached_limit(&self) -> bool {
        self.collector.has_reached_limit()
    }

    /// Processes consecutive records of one partition. `backlog` is the number of records that follow
    /// them in the partition, if it is known.
    pub fn process(
        &mut self,
        records: &[InputRecord],
        backlog: Option<i64>,
        now: i64,
        output: &mut RowOutput<'_>,
    ) -> RunResult<()> {
        let mut left = records.len();
        for chunk in records.chunks(ROWS_MAX) {
            left -= chunk.len();
            let backlog = backlog.map(|backlog| backlog + left as i64);
            self.step(output, |local, collect| local.process(chunk, backlog, now, collect))?;
        }
        Ok(())
    }

    /// Emits a push query's pending rows. Call it after every poll, and at least every 100 ms.
    /// `backlog` returns the number of unread records in a partition. Returns true if there is more
    /// work to do at once.
    pub fn tick(
        &mut self,
        backlog: &dyn Fn(&str, i32) -> Option<i64>,
        now: i64,
        output: &mut RowOutput<'_>,
    ) -> RunResult<bool> {
        self.step(output, |local, collect| local.tick(backlog, now, collect))
    }

    /// Tells a one-time query that it has received all records of a topic.
    pub fn end_topic(&mut self, topic: &str, output: &mut RowOutput<'_>) -> RunResult<()> {
        self.step(output, |local, collect| local.end_topic(topic, collect))
    }

    /// Emits a one-time query's remaining rows.
    pub fn finish(mut self, output: &mut RowOutput<'_>) -> RunResult<()> {
        self.step(output, |local, collect| local.finish(collect))?;
        // Free the operators' state before waiting for a slow client.
        drop(self.local);
        self.collector.finish(output)
    }

    /// Runs one call to the executor, and passes its batches through the collector.
    fn step<T: Default>(
        &mut self,
        output: &mut RowOutput<'_>,
        call: impl FnOnce(&mut LocalQuery, &mut dyn FnMut(Batch) -> RunResult<()>) -> RunResult<T>,
    ) -> RunResult<T> {
        if self.has_reached_limit() {
            return Ok(T::default());
        }
        let supervisor = Arc::clone(self.local.supervisor());
        let mut is_stopped = false;
        let mut collect = |batch| {
            check_supervisor(&supervisor)?;
            self.collector.add(&batch, output)?;
            is_stopped = self.collector.has_reached_limit();
            if is_stopped {
                // Only an error stops a join that has many more rows to emit.
                return Err(ottla_streams_core::Error::new(
                    ottla_streams_core::ErrorKind::Streams,
                    "the limit was reached",
                ));
            }
            Ok(())
        };
        let outcome = supervisor.run(|| call(&mut self.local, &mut collect));
        check_supervisor(&supervisor)?;
        if is_stopped { Ok(T::default()) } else { outcome }
    }
}
