//! Passes batches and progress through the operators of one stage.

use std::sync::Arc;

use bytes::Bytes;
use ottla_streams_core::{Error, ErrorKind, Result};

use super::failure::Failure;
use super::operator::{Context, Operator, State};
use super::physical::{Action, PhysicalPlan, Stage, Step, StepId};
use super::progress::Progress;
use super::state::Namespace;
use super::watermarks::StreamGroups;
use crate::batch::Batch;
use crate::dropped_rows::DroppedRows;
use crate::stack::ensure_stack;

/// Limits the rows that pass between steps, because each step can multiply the size of a value.
const BATCH_BYTES_MAX: usize = 16 << 20;

/// Provides a dataflow's state, and takes the rows that leave it.
pub(super) trait Host {
    fn state(&mut self) -> &mut dyn State;

    /// Takes rows for a shuffle. Their source records existed at the wall-clock time `known_at`.
    fn send(&mut self, shuffle: usize, batch: Batch, known_at: i64) -> Result<()>;

    fn output(&mut self, batch: Batch) -> Result<()>;

    fn fail(&mut self, failure: Failure<'_>);

    fn log(&mut self, origin: Option<u32>, message: &str);

    fn report_dropped(&mut self, dropped: DroppedRows, message: &str);

    /// Called whenever the memory of a step's operator may have grown, and when it is freed. Fails if
    /// the query must stop.
    fn check_limits(&self, _step: StepId, _bytes: usize) -> Result<()> {
        Ok(())
    }
}

/// The running operators of a stage. All lists are indexed by step.
pub(super) struct Dataflow {
    plan: Arc<PhysicalPlan>,
    stage: Stage,
    operators: Vec<Option<Box<dyn Operator>>>,
    /// The progress of each step's output.
    progress: Vec<Progress>,
    streams: StreamGroups,
    /// The latest [`Progress::known_at`] of any input.
    known_at: i64,
    /// See [`Context::clock_ms`].
    clock_ms: i64,
    /// Whether a watermark or the clock has released rows since the owner last cleared this.
    pub has_released_rows: bool,
}

impl Dataflow {
    pub fn new(plan: Arc<PhysicalPlan>, stage: Stage) -> Self {
        let operators = plan.steps.iter().map(|step| match &step.action {
            Action::Run(factory) if step.stage == stage => Some(factory()),
            _ => None,
        });
        Self {
            stage,
            operators: operators.collect(),
            progress: vec![Progress::START; plan.steps.len()],
            streams: StreamGroups::new(&plan, stage),
            known_at: i64::MIN,
            clock_ms: 0,
            has_released_rows: false,
            plan,
        }
    }

    /// Produces the constant rows of a continuous query. Only one of its tasks `has_rows`.
    pub fn start(&mut self, has_rows: bool, host: &mut dyn Host) -> Result<()> {
        let plan = Arc::clone(&self.plan);
        for (id, step) in plan.steps.iter().enumerate() {
            if matches!(step.action, Action::SingleRow) && step.stage == self.stage {
                if has_rows {
                    self.push(id, Batch::single_row(), i64::MIN, host)?;
                }
                self.set_progress(id, Progress::CONSTANT);
            }
        }
        Ok(())
    }

    /// Processes rows that enter the stage at `step`.
    pub fn push(
        &mut self,
        step: StepId,
        batch: Batch,
        known_at: i64,
        host: &mut dyn Host,
    ) -> Result<()> {
        self.known_at = self.known_at.max(known_at);
        self.step(step, host).1.emit(batch)
    }

    /// Sets the progress of a step at which rows enter the stage. Its watermark never decreases.
    pub fn set_progress(&mut self, step: StepId, progress: Progress) {
        self.known_at = self.known_at.max(progress.known_at);
        let watermark = progress.watermark.max(self.progress[step].watermark);
        let session_lag_ms = progress.session_lag_ms.max(self.progress[step].session_lag_ms);
        self.progress[step] = Progress { watermark, session_lag_ms, ..progress };
    }

    /// Sets the value of `NOW()`, which never decreases. The next [`advance`](Self::advance) starts to
    /// release the rows that are due.
    pub fn set_clock(&mut self, now_ms: i64) {
        self.clock_ms = self.clock_ms.max(now_ms);
    }

    /// Returns the earliest clock time at which an operator's output would change without new input.
    /// Valid after [`advance`](Self::advance) has returned false.
    pub fn due_at(&self) -> Option<i64> {
        self.operators.iter().flatten().filter_map(|operator| operator.due_at()).min()
    }

    pub fn progress(&self, step: StepId) -> Progress {
        Progress { known_at: self.known_at, ..self.progress[step] }
    }

    /// Returns the lowest watermark that has reached an operator that uses it.
    pub fn watermark(&self) -> i64 {
        let steps = self.plan.steps.iter().filter(|step| step.uses_watermark);
        let inputs = steps.flat_map(Step::followed_inputs);
        inputs.map(|input| self.progress[*input].watermark).min().unwrap_or(i64::MIN)
    }

    /// Returns true if a stream that feeds a watermark enters the stage at this step.
    pub fn feeds_watermark(&self, step: StepId) -> bool {
        self.streams.contains(step)
    }

    /// Returns true if a shuffle's rows that were known at this time would overtake their table.
    pub fn must_wait(&self, shuffle: usize, known_at: i64) -> bool {
        let table = self.plan.shuffles[shuffle].waits_for;
        table.is_some_and(|table| self.progress[table].complete_at < known_at)
    }

    /// Passes progress on to the operators. Returns true if one of them has more to do.
    pub fn advance(&mut self, host: &mut dyn Host) -> Result<bool> {
        self.visit_steps(false, host)
    }

    /// Like [`advance`](Self::advance), but also emits all deferred rows.
    pub fn flush(&mut self, host: &mut dyn Host) -> Result<bool> {
        self.visit_steps(true, host)
    }

    /// Flushes the operators, and writes their changes to the state. Returns true if one of them has
    /// more to do.
    pub fn save(&mut self, host: &mut dyn Host) -> Result<bool> {
        let has_more = self.flush(host)?;
        for id in 0..self.operators.len() {
            if let (Some(operator), mut context) = self.step(id, host) {
                operator.save(&mut context)?;
            }
        }
        Ok(has_more)
    }

    /// Saves and empties the operators' caches.
    pub fn evict(&mut self, host: &mut dyn Host) -> Result<()> {
        self.save(host)?;
        self.operators.iter_mut().flatten().for_each(|operator| operator.evict());
        Ok(())
    }

    pub fn has_deferred(&self) -> bool {
        self.operators.iter().flatten().any(|operator| operator.has_deferred())
    }

    pub fn memory_bytes(&self) -> usize {
        self.operators.iter().flatten().map(|operator| operator.memory_bytes()).sum()
    }

    /// Passes the memory of each operator to the host.
    pub fn check_limits(&self, host: &dyn Host) -> Result<()> {
        for (id, operator) in self.operators.iter().enumerate() {
            if let Some(operator) = operator {
                host.check_limits(id, operator.memory_bytes())?;
            }
        }
        Ok(())
    }

    fn visit_steps(&mut self, flushes: bool, host: &mut dyn Host) -> Result<bool> {
        let plan = Arc::clone(&self.plan);
        let mut has_more = false;
        let mut has_released_rows = false;
        let mut inputs = Vec::new();
        self.streams.raise_idle(&mut self.progress);
        for (id, step) in plan.steps.iter().enumerate() {
            let is_entry = step.inputs.is_empty() || matches!(step.action, Action::Receive);
            if step.stage != self.stage || is_entry || self.progress[id].is_end() {
                continue;
            }
            inputs.clear();
            inputs.extend(step.inputs.iter().map(|input| self.progress(*input)));
            let is_end = inputs.iter().all(Progress::is_end);
            // Rows that are combined before a shuffle must not hold a watermark until the commit.
            let holds_watermark = step.stage == Stage::Main
                && step.state.is_none()
                && step.needs_progress
                && inputs[0].watermark > self.progress[id].watermark;
            if let (Some(operator), mut context) = self.step(id, host) {
                let is_unfinished = operator.advance(&inputs, &mut context)?;
                has_released_rows |=
                    (step.uses_watermark || step.uses_clock) && context.has_emitted;
                if flushes || is_end || holds_watermark {
                    operator.flush(&mut context)?;
                }
                has_more |= is_unfinished;
                // Progress must not overtake the rows that it covers.
                if is_unfinished || operator.has_deferred() {
                    continue;
                }
                for input in &mut inputs {
                    input.complete_at = input.complete_at.min(operator.complete_at());
                    input.session_lag_ms =
                        input.session_lag_ms.saturating_add(operator.session_lag_ms());
                }
            }
            if is_end {
                self.operators[id] = None;
                host.check_limits(id, 0)?;
            }
            let progress = Progress::lowest(&inputs[..step.followed_inputs().len()]);
            assert!(
                progress.watermark >= self.progress[id].watermark,
                "a watermark never decreases"
            );
            self.progress[id] = progress;
        }
        self.has_released_rows |= has_released_rows;
        Ok(has_more)
    }

    fn step<'a>(
        &'a mut self,
        id: StepId,
        host: &'a mut dyn Host,
    ) -> (&'a mut Option<Box<dyn Operator>>, StepContext<'a>) {
        let (own, later) = self.operators[id..].split_first_mut().expect("the step exists");
        let Self { known_at, clock_ms, .. } = *self;
        let plan = &*self.plan;
        (own, StepContext { plan, id, later, known_at, clock_ms, host, has_emitted: false })
    }
}

/// Connects a step with its readers and its state.
struct StepContext<'a> {
    plan: &'a PhysicalPlan,
    id: StepId,
    /// The operators of the steps after this one.
    later: &'a mut [Option<Box<dyn Operator>>],
    known_at: i64,
    clock_ms: i64,
    host: &'a mut dyn Host,
    has_emitted: bool,
}

impl StepContext<'_> {
    fn deliver(&mut self, reader: StepId, input: usize, batch: Batch) -> Result<()> {
        let Self { plan, known_at, clock_ms, .. } = *self;
        let (operator, later) =
            self.later[reader - self.id - 1..].split_first_mut().expect("the reader exists");
        let mut context = StepContext {
            plan,
            id: reader,
            later,
            known_at,
            clock_ms,
            host: self.host,
            has_emitted: false,
        };
        match &plan.steps[reader].action {
            Action::Run(_) => {
                let operator = operator.as_mut().expect("no rows follow the end of the input");
                operator.process(input, batch, &mut context)?;
                self.host.check_limits(reader, operator.memory_bytes())
            }
            Action::Union => context.emit(batch),
            Action::Send(shuffle) => self.host.send(*shuffle, batch, known_at),
            Action::Output => self.host.output(batch),
            Action::Scan(_) | Action::SingleRow | Action::TermInput(_) | Action::Receive => {
                unreachable!("rows enter the stage at this step")
            }
        }
    }

    /// Emits an oversized batch in halves, so that failure depends only on the size of a row.
    fn emit_halves(&mut self, batch: Batch) -> Result<()> {
        if batch.len() == 1 {
            return Err(Error::new(
                ErrorKind::Streams,
                format!(
                    "A row is larger than the limit of {} MiB. Check for expressions that repeatedly \
                     enlarge a string or an array.",
                    BATCH_BYTES_MAX >> 20
                ),
            ));
        }
        let rows: Vec<_> = (0..batch.len()).collect();
        let (first, second) = rows.split_at(rows.len() / 2);
        let halves = [batch.take(first), batch.take(second)];
        drop(batch);
        halves.into_iter().try_for_each(|half| self.emit(half))
    }

    fn namespace(&mut self) -> Namespace<'_> {
        let state = self.plan.steps[self.id].state.as_ref().expect("the step is stateful");
        Namespace::new(self.host.state(), state.namespace)
    }
}

impl State for StepContext<'_> {
    fn get(&mut self, key: &[u8]) -> Result<Option<Bytes>> {
        self.namespace().get(key)
    }

    fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        self.namespace().put(key, value)
    }

    fn scan(&mut self, prefix: &[u8], from: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>> {
        self.namespace().scan(prefix, from, limit)
    }
}

impl Context for StepContext<'_> {
    fn emit(&mut self, batch: Batch) -> Result<()> {
        if batch.is_empty() {
            return Ok(());
        }
        let stored_bytes =
            || batch.columns.iter().map(|column| column.stored_bytes()).sum::<usize>();
        if self.plan.limits_rows
            && batch.memory_bytes() > BATCH_BYTES_MAX
            && (batch.len() > 1 || stored_bytes() > BATCH_BYTES_MAX)
        {
            return self.emit_halves(batch);
        }
        self.has_emitted = true;
        let readers = &self.plan.steps[self.id].readers;
        for ((reader, input), batch) in
            readers.iter().zip(std::iter::repeat_n(batch, readers.len()))
        {
            ensure_stack(|| self.deliver(*reader, *input, batch))?;
        }
        Ok(())
    }

    fn clock_ms(&self) -> i64 {
        self.clock_ms
    }

    fn fails_rows(&self) -> bool {
        self.plan.fails_rows
    }

    fn fail(&mut self, failure: Failure<'_>) {
        let id = failure.id.filter(|_| self.plan.steps[self.id].retracts);
        self.host.fail(Failure { id, ..failure });
    }

    fn log(&mut self, origin: Option<u32>, message: &str) {
        self.host.log(origin, message);
    }

    fn report_dropped(&mut self, dropped: DroppedRows, message: &str) {
        self.host.report_dropped(dropped, message);
    }

    fn check_limits(&self, bytes: usize) -> Result<()> {
        self.host.check_limits(self.id, bytes)
    }
}
