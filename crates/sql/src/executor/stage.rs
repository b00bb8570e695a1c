//! Runs a stage of a persistent query in a Kafka Streams task, and decides when it flushes.

mod pacer;

use bytes::Bytes;
use ottla_streams_core::Result;
use ottla_streams_core::task::InputRecord;
use ottla_streams_core::task::batch::{BatchContext, BatchProcessor};

use super::dataflow::{Dataflow, Host};
use super::failure::Failure;
use super::failure_log::FailureLog;
use super::operator::State;
use super::shuffle::{Inbox, Outbox};
use super::status::{Holder, StatusTracker};
use super::steps::HeldChanges;
use super::topic_input::{TopicInput, report_row};
use super::topology::ResultWriter;
use crate::batch::Batch;
use crate::dropped_rows::{DropReason, DroppedRows};
use crate::processing_errors::ErrorReporter;
pub(super) use pacer::CommitPacer;

/// How long the input must be silent before a task commits early. A table's changes leave a task
/// with its commit, so without this, each shuffle would delay them by a commit interval.
const SILENCE_MS: i64 = 50;
/// A task also commits early when a watermark has changed a table, but at most this often.
const RELEASE_INTERVAL_MS: i64 = 500;

/// Where a stage's rows come from.
pub(super) enum StageInput {
    Topic(TopicInput),
    Shuffles(Inbox),
}

/// Where a stage's rows go.
pub(super) struct StageOutput {
    pub outbox: Outbox,
    /// The result's writer and the index of its output, if this stage produces the result.
    pub result: Option<(Box<dyn ResultWriter>, usize)>,
    /// Set if the result's changes wait for the end of a step.
    pub held: Option<HeldChanges>,
    pub reporting: Option<(String, ErrorReporter)>,
    /// Set if the query's rows can fail.
    pub failures: Option<FailureLog>,
    /// Whether any rows have left the dataflow since the last commit.
    pub has_uncommitted: bool,
    /// The number of late rows since the last commit.
    pub late_rows: i64,
}

pub(super) struct StageProcessor {
    input: StageInput,
    dataflow: Dataflow,
    output: StageOutput,
    /// When to commit early, unless more rows arrive. `None` while the input has a backlog.
    early_commit_at: Option<i64>,
    /// The earliest time to commit for rows that a watermark has released.
    next_release_at: i64,
    /// Set in the main stage of a query that has a watermark.
    status: Option<StatusTracker>,
    /// Set for a view, whose commits do not wait for silence.
    pacer: Option<CommitPacer>,
    /// Whether such a stage, or a view's stage, has results left to emit. It takes no input until then, or its state
    /// would grow with a backlog, and its watermark would not reach the later operators.
    is_emitting: bool,
    /// Whether the source partition's confirmation must be kept up to date.
    awaits_completeness: bool,
}

impl StageProcessor {
    pub fn new(
        input: StageInput,
        dataflow: Dataflow,
        output: StageOutput,
        status: Option<StatusTracker>,
        pacer: Option<CommitPacer>,
    ) -> Self {
        Self {
            input,
            dataflow,
            output,
            early_commit_at: Some(i64::MIN),
            next_release_at: i64::MIN,
            status,
            pacer,
            is_emitting: false,
            awaits_completeness: true,
        }
    }

    fn refresh_status(&mut self, context: &mut BatchContext<'_>) -> Result<()> {
        let StageInput::Shuffles(inbox) = &self.input else { return Ok(()) };
        let is_drained = inbox.check_backlog(context);
        let Some(status) = &mut self.status else { return Ok(()) };
        let now = context.now();
        let holder = || {
            let holder = inbox.holder(&self.dataflow)?;
            // The last heartbeat stays valid until a newer one is awaited.
            let is_current = is_drained && !inbox.awaits_heartbeats();
            let reported_at = holder.reported_at.map(|time| if is_current { now } else { time });
            Some(Holder { reported_at, ..holder })
        };
        status.refresh(context.partition(), now, holder, context)
    }

    fn postpone_commit(&mut self, has_backlog: bool, now: i64) {
        let is_possible = self.early_commit_at.is_some() && !has_backlog;
        self.early_commit_at = is_possible.then_some(now + SILENCE_MS);
    }

    /// Returns true if a commit would let other tasks or the result's readers see rows sooner.
    fn gains_from_commit(&self, context: &BatchContext<'_>) -> bool {
        match self.input {
            StageInput::Shuffles(_) => self.has_deferred(),
            StageInput::Topic(_) => context.is_exactly_once() && self.has_deferred(),
        }
    }
}

impl BatchProcessor for StageProcessor {
    fn init(&mut self, context: &mut BatchContext<'_>) -> Result<()> {
        self.dataflow.set_clock(context.now());
        self.input.init(&mut self.dataflow, &mut self.output, context)?;
        self.refresh_status(context)
    }

    fn process(
        &mut self,
        context: &mut BatchContext<'_>,
        input: usize,
        records: &[InputRecord],
    ) -> Result<usize> {
        if self.is_emitting {
            return Ok(0);
        }
        let now = context.now();
        let consumed = match &mut self.input {
            StageInput::Topic(topic) => {
                let backlog = context.backlog(input);
                let mut host = self.output.host(records, context);
                topic.read(records, backlog, now, &mut self.dataflow, &mut host)?;
                context.set_partition_time(input, topic.time());
                self.postpone_commit(false, now);
                if let Some(pacer) = &mut self.pacer {
                    pacer.on_records(backlog, now);
                }
                records.len()
            }
            StageInput::Shuffles(inbox) => {
                let mut host = self.output.host(&[], context);
                let received = inbox.receive(records, now, &mut self.dataflow, &mut host)?;
                if received.has_rows {
                    self.postpone_commit(received.has_backlog, now);
                }
                if let Some(pacer) = self.pacer.as_mut().filter(|_| !received.barriers.is_empty()) {
                    pacer.on_barrier();
                }
                received.records
            }
        };
        if let Some(failures) = &mut self.output.failures {
            failures.on_consumed(input, &records[..consumed]);
        }
        self.output.end_batch(&mut self.dataflow, context)?;
        Ok(consumed)
    }

    fn tick(&mut self, context: &mut BatchContext<'_>) -> Result<bool> {
        let now = context.now();
        self.dataflow.set_clock(now);
        let mut is_drained = false;
        if let StageInput::Topic(topic) = &mut self.input {
            let backlog = context.backlog(0);
            if let Some(confirmation) = context.confirmation(0) {
                topic.confirmations.insert(context.partition(), confirmation);
            }
            topic.tick(&|_| backlog, now, &mut self.dataflow);
            is_drained = backlog == Some(0);
        }
        let mut host = self.output.host(&[], context);
        let has_more = if is_drained {
            self.dataflow.flush(&mut host)?
        } else {
            self.dataflow.advance(&mut host)?
        };
        self.output.end_batch(&mut self.dataflow, context)?;
        self.output.outbox.send_heartbeats(&self.dataflow, context)?;
        self.awaits_completeness = self.output.outbox.owes_completeness(now)
            || matches!(&self.input, StageInput::Topic(topic) if topic.has_unconfirmed_idleness());
        let has_release = self.dataflow.has_released_rows
            && self.next_release_at <= now
            && self.dataflow.has_deferred();
        // Without a cache, the user expects changes not to be held back.
        let is_urgent = has_release || context.cache_bytes() == 0;
        let is_due = match &self.pacer {
            Some(pacer) => pacer.is_due(context),
            None => self.early_commit_at.is_some_and(|time| time <= now || is_urgent),
        };
        if is_due && !has_more && self.gains_from_commit(context) {
            context.request_commit();
        }
        self.refresh_status(context)?;
        // One more turn offers the blocked input again without a wait.
        let was_emitting = self.is_emitting;
        self.is_emitting = has_more && (self.status.is_some() || self.pacer.is_some());
        Ok(has_more || was_emitting)
    }

    fn flush(&mut self, context: &mut BatchContext<'_>) -> Result<()> {
        self.dataflow.save(&mut self.output.host(&[], context))?;
        if let Some(failures) = &mut self.output.failures {
            failures.save(context)?;
        }
        if let Some(pacer) = &mut self.pacer {
            pacer.on_commit(context.now());
            self.output.outbox.send_watermark(&self.dataflow, context)?;
        }
        self.output.outbox.commit(context)?;
        if let StageInput::Shuffles(inbox) = &mut self.input {
            inbox.save(context)?;
        }
        if let Some(status) = &mut self.status {
            let late_rows = std::mem::take(&mut self.output.late_rows);
            status.save(self.dataflow.watermark(), late_rows, context)?;
        }
        if std::mem::take(&mut self.dataflow.has_released_rows) {
            self.next_release_at = context.now() + RELEASE_INTERVAL_MS;
        }
        self.output.has_uncommitted = false;
        self.early_commit_at = Some(context.now() + SILENCE_MS);
        Ok(())
    }

    fn has_deferred(&self) -> bool {
        let is_whole_query =
            matches!(self.input, StageInput::Topic(_)) && self.output.result.is_some();
        self.pacer.as_ref().is_some_and(CommitPacer::has_uncommitted_input)
            || !is_whole_query && (self.output.has_uncommitted || self.dataflow.has_deferred())
    }

    fn needs_completeness(&self) -> bool {
        matches!(self.input, StageInput::Topic(_)) && self.output.outbox.is_awaited()
    }

    fn awaits_completeness(&self) -> bool {
        self.awaits_completeness && self.needs_completeness()
    }
}

impl StageInput {
    /// Prepares a task whose stores have been restored.
    pub fn init(
        &mut self,
        dataflow: &mut Dataflow,
        output: &mut StageOutput,
        context: &mut BatchContext<'_>,
    ) -> Result<()> {
        if let Some(failures) = &mut output.failures {
            failures.restore(context)?;
        }
        match self {
            Self::Topic(topic) => {
                topic.add_partition(context.partition(), context.partition_time(0));
                topic.trusts_confirmations = true;
                Ok(())
            }
            Self::Shuffles(inbox) => {
                inbox.request_heartbeats(context);
                let has_rows = inbox.owns_empty_key(context.partition());
                dataflow.start(has_rows, &mut output.host(&[], context))?;
                output.outbox.drain(context)
            }
        }
    }
}

impl StageOutput {
    /// Empties the operators' caches if they are full, and sends the buffered rows.
    pub fn end_batch(
        &mut self,
        dataflow: &mut Dataflow,
        context: &mut BatchContext<'_>,
    ) -> Result<()> {
        if dataflow.memory_bytes() > context.cache_bytes() {
            dataflow.evict(&mut self.host(&[], context))?;
        }
        if self.failures.as_ref().is_some_and(FailureLog::is_full) {
            context.request_commit();
        }
        self.outbox.drain(context)
    }

    /// Writes rows of the result. Their origins refer to `records`.
    pub fn write(
        &mut self,
        batch: &Batch,
        records: &[InputRecord],
        context: &mut BatchContext<'_>,
    ) -> Result<()> {
        self.has_uncommitted = true;
        let (writer, output) = self.result.as_mut().expect("this stage has the result");
        writer.write(batch, records, *output, self.failures.as_mut(), context)
    }

    pub fn host<'a, 'c>(
        &'a mut self,
        records: &'a [InputRecord],
        context: &'a mut BatchContext<'c>,
    ) -> TaskHost<'a, 'c> {
        TaskHost { output: self, records, context }
    }
}

pub(super) struct TaskHost<'a, 'c> {
    output: &'a mut StageOutput,
    /// The source records that are being processed.
    records: &'a [InputRecord],
    context: &'a mut BatchContext<'c>,
}

impl Host for TaskHost<'_, '_> {
    fn state(&mut self) -> &mut dyn State {
        self.context
    }

    fn send(&mut self, shuffle: usize, batch: Batch, known_at: i64) -> Result<()> {
        self.output.has_uncommitted = true;
        self.output.outbox.add(shuffle, &batch, known_at, self.context)
    }

    fn output(&mut self, batch: Batch) -> Result<()> {
        match &mut self.output.held {
            Some(held) => held.add(&batch),
            None => self.output.write(&batch, self.records, self.context)?,
        }
        Ok(())
    }

    fn fail(&mut self, failure: Failure<'_>) {
        self.output.has_uncommitted = true;
        let failures = self.output.failures.as_mut().expect("the query's rows can fail");
        failures.add(failure, self.records);
    }

    fn log(&mut self, origin: Option<u32>, message: &str) {
        report_row(self.output.reporting.as_ref(), self.records, origin, message, None);
    }

    fn report_dropped(&mut self, dropped: DroppedRows, message: &str) {
        if dropped.reason == DropReason::Late {
            self.output.late_rows = self.output.late_rows.saturating_add(dropped.count);
        }
        report_row(self.output.reporting.as_ref(), self.records, None, message, Some(dropped));
    }
}

impl State for BatchContext<'_> {
    fn get(&mut self, key: &[u8]) -> Result<Option<Bytes>> {
        BatchContext::get(self, key)
    }

    fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        BatchContext::put(self, key, value)
    }

    fn scan(&mut self, prefix: &[u8], from: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>> {
        BatchContext::scan(self, prefix, from, limit)
    }
}
