//! Runs a push or one-time query as a single dataflow, with its state in memory.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use ottla_streams_core::task::InputRecord;
use ottla_streams_core::task::batch::Confirmation;
use ottla_streams_core::{Error, ErrorKind, Result};

use super::dataflow::{Dataflow, Host};
use super::failure::{Failure, FailureChanges, failed_row};
use super::operator::State;
use super::operators::latest::IN_ORDER;
use super::physical::{Action, PhysicalPlan, Stage, StepId};
use super::progress::Progress;
use super::state::MemoryState;
use super::topic_input::{TopicInput, report_row};
use super::{MEMORY_LIMIT, number_setting, on_error};
use crate::batch::{Batch, Vector};
use crate::budget::{MemoryBudget, Reservation};
use crate::dropped_rows::DroppedRows;
use crate::environment::QueryEnvironment;
use crate::expression::{Settings, Supervisor, reserve_values};
use crate::parser::syntax::SourceKind;
use crate::processing_errors::ErrorReporter;
use crate::row_error::OnError;
use crate::standard::plan::Plan;
use crate::types::SqlType;

const DEFAULT_MEMORY_LIMIT: usize = 512 * 1024 * 1024;
/// Streams are paused when the rows that wait for a table take this fraction of the memory limit.
const WAITING_DIVISOR: usize = 32;
/// The size at which records form a batch. Decoded arrays can be twenty times as large.
const DECODED_TOGETHER_BYTES: usize = 512 << 10;

/// Receives the rows of the result.
type Output<'a> = &'a mut dyn FnMut(Batch) -> Result<()>;

/// A running subscription or one-time query.
pub struct LocalQuery {
    plan: Arc<PhysicalPlan>,
    inputs: BTreeMap<String, TopicInput>,
    /// The topics that feed the table of a lookup join.
    awaited_topics: BTreeSet<String>,
    dataflow: Dataflow,
    storage: Storage,
    has_started: bool,
}

/// The substitute for a task's store and repartition topics.
struct Storage {
    state: MemoryState,
    /// For each shuffle, the rows of a stream that wait for a table.
    waiting: Vec<VecDeque<Waiting>>,
    waiting_bytes: usize,
    memory_limit: usize,
    /// The memory of each step's operator.
    operator_memory: Vec<Reservation>,
    /// The memory of `state`, `waiting` and `failures`.
    own_memory: Reservation,
    supervisor: Arc<Supervisor>,
    reporting: Option<(String, ErrorReporter)>,
    on_error: OnError,
    failures: FailureChanges,
    /// Whether the dataflow is being flushed, which passes each step's rows on before any later step
    /// emits its own.
    is_flushing: bool,
}

impl Storage {
    /// Fails if a row has failed, unless such rows are skipped.
    fn check_failures(&self, is_flushed: bool) -> Result<()> {
        if self.on_error == OnError::Skip {
            return Ok(());
        }
        self.failures.cause(is_flushed).map_or(Ok(()), |cause| Err(failed_row(cause)))
    }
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
        budget: &Arc<MemoryBudget>,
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
            memory_limit: budget.limit(),
            operator_memory: plan.steps.iter().map(|_| budget.reserve()).collect(),
            own_memory: budget.reserve(),
            supervisor: Supervisor::new(&MemoryBudget::unlimited(), || false),
            reporting: environment.reporting.clone(),
            on_error: on_error(settings),
            failures: FailureChanges::default(),
            is_flushing: false,
        };
        let dataflow = Dataflow::new(Arc::clone(&plan), Stage::Main);
        Ok(Self { plan, inputs, awaited_topics, dataflow, storage, has_started: false })
    }

    /// Sets the supervisor, which can make the query fail after its current batch.
    pub fn set_supervisor(&mut self, supervisor: Arc<Supervisor>) {
        self.storage.supervisor = supervisor;
    }

    pub fn supervisor(&self) -> &Arc<Supervisor> {
        &self.storage.supervisor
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
    pub fn confirm(&mut self, topic: &str, partition: i32, confirmation: Confirmation) {
        if let Some(input) = self.inputs.get_mut(topic) {
            input.confirmations.insert(partition, confirmation);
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
        let input = self.inputs.get_mut(&*first.topic).expect("the query reads the topic");
        reserve_values(records.iter().map(record_bytes).sum())
            .map_err(|error| Error::new(ErrorKind::Streams, error))?;
        self.dataflow.set_clock(now);
        let mut rest = records;
        while !rest.is_empty() {
            let records = take_batch(&mut rest);
            let backlog = backlog.map(|backlog| backlog + rest.len() as i64);
            let mut host = LocalHost { storage: &mut self.storage, records, output };
            input.read(records, backlog, now, &mut self.dataflow, &mut host)?;
            self.dataflow.check_limits(&host)?;
        }
        self.storage.check_failures(false)
    }

    /// Tells a subscription that a topic's records follow the rows that it gets from [`load`](Self::load).
    pub fn follow_state(&mut self, topic: &str) {
        self.inputs.get_mut(topic).expect("the query reads the topic").follows_state = true;
    }

    /// Passes rows of a table to the query, in place of the records of its topic so far. `index` counts
    /// the plan's scans of that topic.
    pub fn load(
        &mut self,
        topic: &str,
        index: usize,
        mut rows: Batch,
        output: Output<'_>,
    ) -> Result<()> {
        let (scan, _) = self.plan.scans(topic).nth(index).expect("the query has the scan");
        let [(latest, _)] = self.plan.steps[scan].readers[..] else {
            unreachable!("one step finds the latest rows among a table's records")
        };
        reserve_values(rows.memory_bytes())
            .map_err(|error| Error::new(ErrorKind::Streams, error))?;
        let follows_state = self.inputs[topic].follows_state;
        if follows_state {
            rows.origins = vec![IN_ORDER; rows.len()];
            if self.plan.fails_rows {
                let mut causes = Vector::new(&SqlType::String);
                causes.resize(rows.len());
                rows.columns.push(Arc::new(causes));
            }
        }
        let mut host = LocalHost { storage: &mut self.storage, records: &[], output };
        // Only rows that can change later must be remembered.
        self.dataflow.push(if follows_state { scan } else { latest }, rows, i64::MIN, &mut host)?;
        self.dataflow.check_limits(&host)?;
        self.storage.check_failures(false)
    }

    /// Sets the value of `NOW()` for the rows that a subscription loads.
    pub fn set_clock(&mut self, now: i64) {
        self.dataflow.set_clock(now);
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
        dataflow.set_clock(now);
        for (topic, input) in &mut self.inputs {
            input.tick(&|partition| backlog(topic, partition), now, dataflow);
        }
        self.storage.is_flushing = true;
        let mut host = LocalHost { storage: &mut self.storage, records: &[], output };
        if !std::mem::replace(&mut self.has_started, true) {
            dataflow.start(true, &mut host)?;
        }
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
        dataflow.check_limits(&host)?;
        self.storage.is_flushing = false;
        self.storage.check_failures(true)?;
        self.storage.failures.take(self.storage.reporting.as_ref());
        Ok(has_more)
    }

    /// Returns the earliest time at which a push query's rows can change without new records. Valid
    /// after [`tick`](Self::tick) has returned false.
    pub fn due_at(&self) -> Option<i64> {
        if self.plan.uses_clock() { self.dataflow.due_at() } else { None }
    }

    /// Tells a one-time query that a topic has no more records.
    pub fn end_topic(&mut self, topic: &str, output: Output<'_>) -> Result<()> {
        for (step, _) in self.plan.scans(topic) {
            self.dataflow.set_progress(step, Progress::END);
        }
        let mut host = LocalHost { storage: &mut self.storage, records: &[], output };
        while self.dataflow.advance(&mut host)? {}
        self.dataflow.check_limits(&host)?;
        self.storage.check_failures(true)
    }

    /// Emits the remaining rows of a one-time query.
    pub fn finish(&mut self, output: Output<'_>) -> Result<()> {
        let mut host = LocalHost { storage: &mut self.storage, records: &[], output };
        for (id, step) in self.plan.steps.iter().enumerate() {
            if matches!(step.action, Action::SingleRow) {
                self.dataflow.push(id, Batch::single_row(), i64::MIN, &mut host)?;
            }
            if step.inputs.is_empty() {
                self.dataflow.set_progress(id, Progress::END);
            }
        }
        while self.dataflow.advance(&mut host)? {}
        self.storage.check_failures(true)
    }
}

fn record_bytes(record: &InputRecord) -> usize {
    record.key.iter().chain(&record.value).map(|bytes| bytes.len()).sum()
}

/// Removes and returns the first records, which are decoded together.
fn take_batch<'r>(records: &mut &'r [InputRecord]) -> &'r [InputRecord] {
    let mut bytes = 0;
    let is_full = |record| {
        bytes += record_bytes(record);
        bytes >= DECODED_TOGETHER_BYTES
    };
    let count = records.iter().position(is_full).map_or(records.len(), |last| last + 1);
    records.split_off(..count).expect("the count is in range")
}

/// Returns the budget of one query, which is part of `shared`.
pub(crate) fn query_budget(
    settings: &Settings,
    shared: &Arc<MemoryBudget>,
) -> crate::Result<Arc<MemoryBudget>> {
    let limit = number_setting(settings, MEMORY_LIMIT, DEFAULT_MEMORY_LIMIT)?;
    let message = format!(
        "The query needs more than {limit} bytes of memory ({MEMORY_LIMIT}). Select fewer rows, \
         raise the limit, or use CREATE MATERIALIZED VIEW, which keeps its state on disk."
    );
    Ok(MemoryBudget::new(limit, message, Some(Arc::clone(shared))))
}

/// Sets the amount of a reservation. Fails if a budget is exceeded.
pub(super) fn reserve(reservation: &Reservation, bytes: usize) -> Result<()> {
    reservation.resize(bytes).map_err(|message| Error::new(ErrorKind::Streams, message))
}

/// Fails if the query must stop.
pub(crate) fn check_supervisor(supervisor: &Supervisor) -> Result<()> {
    supervisor.check().map_err(|message| Error::new(ErrorKind::Streams, message))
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
        self.storage.check_failures(self.storage.is_flushing)?;
        (self.output)(batch)
    }

    fn fail(&mut self, failure: Failure<'_>) {
        let Storage { failures, on_error, reporting, .. } = self.storage;
        // A failure that ends the query skips no row.
        failures.add(
            failure,
            self.records,
            reporting.as_ref().filter(|_| *on_error == OnError::Skip),
        );
    }

    fn log(&mut self, origin: Option<u32>, message: &str) {
        report_row(self.storage.reporting.as_ref(), self.records, origin, message, None);
    }

    fn report_dropped(&mut self, dropped: DroppedRows, message: &str) {
        report_row(self.storage.reporting.as_ref(), self.records, None, message, Some(dropped));
    }

    fn check_limits(&self, step: StepId, bytes: usize) -> Result<()> {
        let storage = &*self.storage;
        check_supervisor(&storage.supervisor)?;
        storage.check_failures(false)?;
        reserve(&storage.operator_memory[step], bytes)?;
        let own_bytes = storage.state.memory_bytes() + storage.failures.memory_bytes();
        reserve(&storage.own_memory, own_bytes + storage.waiting_bytes)
    }
}
