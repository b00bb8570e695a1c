//! Runs a push or one-time query as a single dataflow, with its state in memory.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use ottla_streams_core::task::InputRecord;
use ottla_streams_core::{Error, ErrorKind, Result};

use super::dataflow::{Dataflow, Host};
use super::operator::State;
use super::physical::{Action, PhysicalPlan, Stage};
use super::progress::Progress;
use super::state::MemoryState;
use super::topic_input::{TopicInput, report_row};
use super::{MEMORY_LIMIT, number_setting, reported_late_rows};
use crate::batch::{Batch, BatchBuilder};
use crate::catalog::WINDOW_COLUMNS;
use crate::environment::QueryEnvironment;
use crate::expression::Settings;
use crate::parser::syntax::{JoinType, SourceKind};
use crate::processing_errors::ErrorReporter;
use crate::standard::plan::{Operation, Plan, QueryMode};

const DEFAULT_MEMORY_LIMIT: usize = 512 * 1024 * 1024;
/// Streams are paused when the rows that wait for a table take this fraction of the memory limit.
const WAITING_DIVISOR: usize = 32;
/// The default of `message.timestamp.after.max.ms`, beyond which a persistent query skips a record.
const FUTURE_MS: i64 = 3_600_000;
const FUTURE_HINT: &str = "The watermark is more than an hour in the future. Check the input for a \
    record with a wrong timestamp, and start the query after that record.";

/// Receives the rows of the result.
type Output<'a> = &'a mut dyn FnMut(Batch) -> Result<()>;

/// A running push or one-time query.
pub struct LocalQuery {
    plan: Arc<PhysicalPlan>,
    inputs: BTreeMap<String, TopicInput>,
    /// The topics that feed the table of a lookup join.
    awaited_topics: BTreeSet<String>,
    dataflow: Dataflow,
    storage: Storage,
    may_retract: bool,
}

/// The substitute for a task's store and repartition topics.
struct Storage {
    state: MemoryState,
    /// For each shuffle, the rows of a stream that wait for a table.
    waiting: Vec<VecDeque<Waiting>>,
    waiting_bytes: usize,
    memory_limit: usize,
    /// The result's key column, if the result is a push query's table with exactly one.
    only_key: Option<usize>,
    has_future_watermark: bool,
    is_interrupted: Box<dyn Fn() -> bool + Send>,
    reporting: Option<(String, ErrorReporter)>,
}

struct Waiting {
    batch: Batch,
    known_at: i64,
    /// The stream's progress after these rows.
    progress: Option<Progress>,
}

impl LocalQuery {
    pub(crate) fn new(
        logical: &Plan,
        environment: &QueryEnvironment,
        settings: &Settings,
    ) -> crate::Result<Self> {
        let plan = Arc::new(PhysicalPlan::new(logical, 1, settings)?);
        let is_awaited = plan.leads_to(plan.shuffles.iter().filter_map(|one| one.waits_for));
        let mut inputs = BTreeMap::new();
        let mut awaited_topics = BTreeSet::new();
        for topic in &plan.topics {
            let input = TopicInput::new(&plan, topic, environment)
                .map_err(|error| crate::Error::new(error.message()))?;
            inputs.insert(topic.clone(), input);
            if plan.scans(topic).any(|(step, _)| is_awaited[step]) {
                awaited_topics.insert(topic.clone());
            }
        }
        let storage = Storage {
            state: MemoryState::default(),
            waiting: plan.shuffles.iter().map(|_| VecDeque::new()).collect(),
            waiting_bytes: 0,
            memory_limit: number_setting(settings, MEMORY_LIMIT, DEFAULT_MEMORY_LIMIT)?,
            only_key: only_key(logical),
            has_future_watermark: false,
            is_interrupted: Box::new(|| false),
            reporting: environment.reporting.clone(),
        };
        let dataflow = Dataflow::new(Arc::clone(&plan), Stage::Main);
        let may_retract = may_retract(logical);
        Ok(Self { plan, inputs, awaited_topics, dataflow, storage, may_retract })
    }

    /// Makes the query fail after its current batch once `is_interrupted` returns true.
    pub fn set_interrupt(&mut self, is_interrupted: Box<dyn Fn() -> bool + Send>) {
        self.storage.is_interrupted = is_interrupted;
    }

    /// Returns the source topics. A topic that is read as both kinds counts as a table.
    pub fn topics(&self) -> Vec<(String, SourceKind)> {
        self.plan.topics.iter().map(|topic| (topic.clone(), self.inputs[topic].kind())).collect()
    }

    /// Sets a topic's partition count, before its first record and whenever it changes.
    pub fn set_partitions(&mut self, topic: &str, count: i32) {
        if let Some(input) = self.inputs.get_mut(topic) {
            input.set_partitions(count);
        }
    }

    /// Returns true if a topic should be paused until a table has caught up.
    pub fn is_blocked(&self, topic: &str) -> bool {
        self.storage.waiting_bytes > self.storage.memory_limit / WAITING_DIVISOR
            && !self.awaited_topics.contains(topic)
    }

    /// Returns true if an operator waits until this topic is fully read.
    pub fn needs_completeness(&self, topic: &str) -> bool {
        self.plan.scans(topic).any(|(step, _)| self.plan.steps[step].needs_progress)
    }

    /// Sets the wall-clock time as of which a partition is known to be fully read.
    pub fn set_confirmed_at(&mut self, topic: &str, partition: i32, time_ms: i64) {
        if let Some(input) = self.inputs.get_mut(topic) {
            input.confirmed_at.insert(partition, time_ms);
        }
    }

    /// Processes records of one partition, which `backlog` more records follow.
    pub fn process(
        &mut self,
        records: &[InputRecord],
        backlog: Option<i64>,
        now: i64,
        output: Output<'_>,
    ) -> Result<()> {
        let Some(first) = records.first() else { return Ok(()) };
        self.storage.has_future_watermark = self.dataflow.watermark() > now + FUTURE_MS;
        let input = self.inputs.get_mut(&*first.topic).expect("the query reads the topic");
        let mut host = LocalHost { storage: &mut self.storage, records, output };
        input.read(records, backlog, now, &mut self.dataflow, &mut host)?;
        self.storage.check_memory(self.dataflow.memory_bytes())
    }

    /// Emits everything that a push query can emit, given each partition's backlog. Returns true if
    /// it has more to do without new records.
    pub fn tick(
        &mut self,
        backlog: &dyn Fn(&str, i32) -> Option<i64>,
        now: i64,
        output: Output<'_>,
    ) -> Result<bool> {
        let dataflow = &mut self.dataflow;
        for (topic, input) in &mut self.inputs {
            input.tick(&|partition| backlog(topic, partition), now, dataflow);
        }
        let mut host = LocalHost { storage: &mut self.storage, records: &[], output };
        let mut has_more = dataflow.flush(&mut host)?;
        for (number, shuffle) in self.plan.shuffles.iter().enumerate() {
            let progress = dataflow.progress(shuffle.sender);
            match host.storage.waiting[number].back_mut() {
                Some(last) => last.progress = Some(progress),
                None => dataflow.set_progress(shuffle.receiver, progress),
            }
            while let Some(rows) = host.storage.waiting[number]
                .pop_front_if(|rows| !dataflow.must_wait(number, rows.known_at))
            {
                host.storage.waiting_bytes -= rows.batch.memory_bytes();
                dataflow.push(shuffle.receiver, rows.batch, rows.known_at, &mut host)?;
                if let Some(progress) = rows.progress {
                    dataflow.set_progress(shuffle.receiver, progress);
                }
            }
            has_more = dataflow.flush(&mut host)?;
        }
        self.storage.check_memory(dataflow.memory_bytes())?;
        Ok(has_more)
    }

    /// Tells a one-time query that a topic has no more records.
    pub fn end_topic(&mut self, topic: &str, output: Output<'_>) -> Result<()> {
        for (step, _) in self.plan.scans(topic) {
            self.dataflow.set_progress(step, Progress::END);
        }
        let mut host = LocalHost { storage: &mut self.storage, records: &[], output };
        while self.dataflow.advance(&mut host)? {}
        self.storage.check_memory(self.dataflow.memory_bytes())
    }

    /// Emits the remaining rows of a one-time query.
    pub fn finish(&mut self, output: Output<'_>) -> Result<()> {
        let mut host = LocalHost { storage: &mut self.storage, records: &[], output };
        for (id, step) in self.plan.steps.iter().enumerate() {
            if matches!(step.action, Action::SingleRow) {
                let mut row = BatchBuilder::new(&step.columns);
                row.end_row(1, 0);
                self.dataflow.push(id, row.finish(), i64::MIN, &mut host)?;
            }
            if step.inputs.is_empty() {
                self.dataflow.set_progress(id, Progress::END);
            }
        }
        while self.dataflow.advance(&mut host)? {}
        Ok(())
    }

    /// Returns true if a one-time query can retract a row that it has emitted.
    pub fn may_retract(&self) -> bool {
        self.may_retract
    }

    /// Returns the approximate size of the query's state.
    pub fn memory_bytes(&self) -> usize {
        self.dataflow.memory_bytes() + self.storage.memory_bytes()
    }

    /// Returns the value of [`MEMORY_LIMIT`].
    pub fn memory_limit(&self) -> usize {
        self.storage.memory_limit
    }
}

fn only_key(plan: &Plan) -> Option<usize> {
    let result = plan.result();
    let key = result.key.as_ref()?;
    let bounds = plan.window.map_or(0, |_| WINDOW_COLUMNS.len());
    let has_upserts = plan.mode == QueryMode::Push && result.kind == SourceKind::Table;
    (has_upserts && key.len() == 1 + bounds).then(|| key[0])
}

/// In a one-time query, only an outer join retracts rows. Scans of tables, aggregates and ranks
/// emit their final rows at the end of their input.
fn may_retract(plan: &Plan) -> bool {
    let mut retracts: Vec<bool> = Vec::new();
    for node in &plan.nodes {
        retracts.push(match &node.operation {
            Operation::Aggregate(_) | Operation::Rank(_) => false,
            Operation::Join(join) if join.is_stream_table => false,
            Operation::Join(join) if join.kind != JoinType::Inner => true,
            _ => node.inputs.iter().any(|input| retracts[*input]),
        });
    }
    retracts.last() == Some(&true)
}

/// Returns the error for a query that has reached its memory limit.
pub(crate) fn memory_limit_error(limit: usize) -> Error {
    let message = format!(
        "The query needs more than {limit} bytes of memory ({MEMORY_LIMIT}). Select fewer rows, \
         raise the limit, or use CREATE TABLE ... AS SELECT, which keeps its state on disk."
    );
    Error::new(ErrorKind::Streams, message)
}

impl Storage {
    fn memory_bytes(&self) -> usize {
        self.state.memory_bytes() + self.waiting_bytes
    }

    fn check_memory(&self, operator_bytes: usize) -> Result<()> {
        if operator_bytes + self.memory_bytes() > self.memory_limit {
            return Err(memory_limit_error(self.memory_limit));
        }
        Ok(())
    }
}

struct LocalHost<'a, 'o> {
    storage: &'a mut Storage,
    /// The source records that are being processed.
    records: &'a [InputRecord],
    output: Output<'o>,
}

impl Host for LocalHost<'_, '_> {
    fn state(&mut self) -> &mut dyn State {
        &mut self.storage.state
    }

    fn send(&mut self, shuffle: usize, batch: Batch, known_at: i64) -> Result<()> {
        self.storage.waiting_bytes += batch.memory_bytes();
        self.storage.waiting[shuffle].push_back(Waiting { batch, known_at, progress: None });
        Ok(())
    }

    fn output(&mut self, batch: Batch) -> Result<()> {
        let Some(key) = self.storage.only_key else { return (self.output)(batch) };
        // A push query has the same rows as a persistent query, which cannot write a null key.
        let (skipped, kept): (Vec<_>, Vec<_>) =
            (0..batch.len()).partition(|row| batch.columns[key].is_null(*row));
        for _ in skipped.iter().filter(|row| batch.weights[**row] > 0) {
            self.report(None, "a table row was skipped because its key is null");
        }
        (self.output)(if skipped.is_empty() { batch } else { batch.take(&kept) })
    }

    fn report(&mut self, origin: Option<u32>, message: &str) {
        let has_hint = self.storage.has_future_watermark && reported_late_rows(message).is_some();
        let with_hint = has_hint.then(|| format!("{message}. {FUTURE_HINT}"));
        let message = with_hint.as_deref().unwrap_or(message);
        report_row(self.storage.reporting.as_ref(), self.records, origin, message);
    }

    fn check_limits(&self, bytes: usize) -> Result<()> {
        if (self.storage.is_interrupted)() {
            return Err(Error::new(ErrorKind::Streams, "The query was canceled."));
        }
        self.storage.check_memory(bytes)
    }
}
