//! Subscriptions and one-time queries, which run in one process with their state in memory.
//!
//! The caller reads the topics and passes their records in. This module performs no I/O.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_streams_core::StreamsConfig;
use ottla_streams_core::task::InputRecord;
use ottla_streams_core::task::batch::Confirmation;

use super::stored_scan::{StoredScans, StoredView};
use super::{Engine, InputTopic, QueryChoices, RowOutput};
use crate::batch::{Batch, ROWS_MAX};
use crate::error::Result;
use crate::executor::collect::Collector;
use crate::executor::{
    LocalQuery, PhysicalPlan, ScanRange, StoredRow, check_supervisor, query_budget,
};
use crate::expression::Supervisor;
use crate::parser::syntax::SourceKind;
use crate::standard::{Operation, Plan, QueryForm, QueryMode};
use crate::types::Column;

type RunResult<T> = ottla_streams_core::Result<T>;

/// A subscription or a one-time query.
///
/// Call [`set_partitions`](Self::set_partitions) for each topic, and then pass the records to
/// [`process`](Self::process). A subscription also needs [`tick`](Self::tick). A one-time query needs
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
    /// Whether the query only filters and projects, so that some input rows give some of its rows.
    pub passes_rows_through: bool,
    /// The topics of views whose state can replace their records.
    stored: BTreeMap<String, StoredScans>,
    local: LocalQuery,
    collector: Collector,
}

impl Engine {
    /// Prepares a plan for the batch executor. The query reports processing errors without a query
    /// ID.
    pub fn batch_query(&self, plan: &Plan) -> Result<StandardClientQuery> {
        let budget = query_budget(&self.settings, &self.memory_budget)?;
        let mut environment = self.environment("")?;
        let choices = QueryChoices::NEW.with_validation_setting(&self.settings);
        environment.skips_unused_columns =
            plan.form == QueryForm::Ksqldb && choices.skips_unused_columns;
        let local = LocalQuery::new(plan, &environment, &self.settings, &budget)?;
        let topics = input_topics(plan);
        let range =
            |topic: &InputTopic| (topic.name.clone(), ScanRange::of_topic(plan, &topic.name));
        let config = self.client_config();
        let selected = &plan.result().columns[..plan.selected];
        let has_any = |matches: fn(&Operation) -> bool| {
            plan.nodes.iter().any(|node| matches(&node.operation))
        };
        let starts_with_snapshot = plan.form == QueryForm::Relational
            && !has_any(|operation| matches!(operation, Operation::Lookup(..)));
        let reads_state = plan.mode == QueryMode::OneTime || starts_with_snapshot;
        let stored = if reads_state { self.stored_scans(plan) } else { BTreeMap::new() };
        let mut explanation = PhysicalPlan::new(plan, 1, &self.settings)?.to_string();
        explanation.extend(stored.values().filter_map(|scans| scans.explanation.as_deref()));
        Ok(StandardClientQuery {
            columns: selected
                .iter()
                .map(|(name, kind)| Column::value(name, kind.clone()))
                .collect(),
            ranges: topics.iter().map(range).collect(),
            topics,
            config,
            explanation,
            starts_with_snapshot,
            passes_rows_through: !has_any(|operation| {
                !matches!(
                    operation,
                    Operation::Scan(_) | Operation::Filter(_) | Operation::Project(_)
                )
            }),
            stored,
            collector: Collector::new(plan, budget.reserve()),
            local,
        })
    }
}

/// Lists a plan's topics. A one-time query reads its tables first.
fn input_topics(plan: &Plan) -> Vec<InputTopic> {
    let mut topics: Vec<InputTopic> = Vec::new();
    for source in plan.sources() {
        let is_table = source.kind == SourceKind::Table;
        let is_read_first = is_table && plan.mode == QueryMode::OneTime;
        let name = &source.format.topic;
        if let Some(known) = topics.iter_mut().find(|known| known.name == *name) {
            known.is_read_first &= is_read_first;
            known.is_table |= is_table;
        } else {
            let name = name.clone();
            topics.push(InputTopic { name, is_from_beginning: true, is_table, is_read_first });
        }
    }
    topics.sort_by_key(|topic| !topic.is_read_first);
    topics
}

impl StandardClientQuery {
    /// Sets a topic's partition count. A subscription's count may change later.
    pub fn set_partitions(&mut self, topic: &str, count: i32) {
        self.local.set_partitions(topic, count);
    }

    /// Sets the supervisor, which can make the running call fail.
    pub fn set_supervisor(&mut self, supervisor: Arc<Supervisor>) {
        self.local.set_supervisor(supervisor);
    }

    /// Returns true if a subscription waits for its other topics, so that this topic should be paused.
    pub fn is_blocked(&self, topic: &str) -> bool {
        self.local.is_blocked(topic)
    }

    /// Returns true if a subscription's windows or joins wait until this topic is fully read.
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

    /// Returns the topics whose records [`load`](Self::load) can replace, and their views.
    pub fn stored_views(&self) -> BTreeMap<String, StoredView> {
        self.stored.iter().map(|(topic, scans)| (topic.clone(), scans.view.clone())).collect()
    }

    /// Prepares a subscription to [`load`](Self::load) a view's rows as of the time `now`, and then to
    /// process only the later records of its topic.
    pub fn follow_state(&mut self, topic: &str, now: i64) {
        self.local.follow_state(topic);
        self.local.set_clock(now);
    }

    /// Returns the number of rows that have reached `ORDER BY` and `LIMIT`, which a cursor needs.
    pub fn matches(&self) -> usize {
        self.collector.received()
    }

    /// Processes rows from the state of the view that has this topic.
    pub fn load(
        &mut self,
        topic: &str,
        rows: &[StoredRow],
        output: &mut RowOutput<'_>,
    ) -> RunResult<()> {
        for chunk in rows.chunks(ROWS_MAX) {
            for (index, batch) in self.stored[topic].batches(chunk)?.into_iter().enumerate() {
                self.step(output, |local, collect| local.load(topic, index, batch, collect))?;
            }
        }
        Ok(())
    }

    /// Emits a subscription's pending rows. Call it after every poll, and at least every 100 ms.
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

    /// Returns the earliest time, in milliseconds since the Unix epoch, at which a condition on
    /// `NOW()` adds or removes a row. Valid after [`tick`](Self::tick) has returned false.
    pub fn due_at(&self) -> Option<i64> {
        self.local.due_at()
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
