//! Runs a stage of a view in a Kafka Streams task, as far as the view's current step allows.

use std::sync::Arc;

use ottla_streams_core::Result;
use ottla_streams_core::task::InputRecord;
use ottla_streams_core::task::batch::{BatchContext, BatchProcessor, OutputEnds};

use super::Steps;
use super::stepper::{Phase, TaskKey};
use crate::batch::Batch;
use crate::executor::dataflow::Dataflow;
use crate::executor::failure_log::FailureLog;
use crate::executor::indexes::{IndexWriter, Progress};
use crate::executor::physical::Stage;
use crate::executor::result::RESULT_STORE;
use crate::executor::shuffle::numbered_barrier;
use crate::executor::stage::{StageInput, StageOutput};
use crate::executor::topology::STATE_STORE;
use crate::executor::view_rows::ViewPart;

/// A key in the main stage's own namespace, which exists if a row has failed in a source task.
const SOURCE_FAILURES_KEY: [u8; 3] = [0, 0, 8];

pub(in crate::executor) struct SteppedStage {
    steps: Steps,
    stage: Stage,
    input: StageInput,
    dataflow: Dataflow,
    output: StageOutput,
    /// Set once the task is running, if it has a part of a table.
    indexes: Option<IndexWriter>,
    /// Set once the task is running.
    task: Option<TaskKey>,
    /// Whether an operator has results left to emit. The task takes no input until then, or its state
    /// would grow with a backlog.
    is_emitting: bool,
}

impl SteppedStage {
    pub fn new(
        steps: Steps,
        stage: Stage,
        input: StageInput,
        dataflow: Dataflow,
        output: StageOutput,
    ) -> Self {
        Self {
            steps,
            stage,
            input,
            dataflow,
            output,
            indexes: None,
            task: None,
            is_emitting: false,
        }
    }

    fn task(&self) -> TaskKey {
        self.task.expect("the task is running")
    }

    fn source_turn(&mut self, input: usize, context: &mut BatchContext<'_>) -> Result<()> {
        let now = context.now();
        let partition = context.partition();
        let backlog = context.backlog(0);
        if let StageInput::Topic(topic) = &mut self.input {
            topic.tick(&|_| backlog, now, &mut self.dataflow);
        }
        let has_record = context.next_record(0).is_some();
        let must_flush =
            self.steps.lock().on_position((input, partition), context.position(0), has_record, now);
        self.run(must_flush, context)?;
        self.output.outbox.send_heartbeats(&self.dataflow, context)?;
        let has_deferred = self.is_emitting || self.dataflow.has_deferred();
        let count = context.partition_count(0)?;
        self.steps.lock().on_source_turn(input, partition, count, has_deferred);
        Ok(())
    }

    fn main_turn(&mut self, context: &mut BatchContext<'_>) -> Result<()> {
        let partition = context.partition();
        let (phase, time_ms) = {
            let stepper = self.steps.lock();
            (stepper.phase(), stepper.time_ms())
        };
        self.dataflow.set_clock(time_ms);
        if !self.is_emitting {
            self.receive_handed(context)?;
        }
        self.run(phase == Phase::Settling, context)?;
        if let StageInput::Shuffles(inbox) = &self.input {
            inbox.check_backlog(context);
        }
        let is_done = if phase == Phase::Publishing {
            self.publish(context)?;
            let is_published = self.output.held.as_ref().is_none_or(|held| held.is_empty());
            self.is_emitting |= !is_published;
            is_published
        } else {
            !self.is_emitting && !self.dataflow.has_deferred()
        };
        if is_done && phase == Phase::Settling {
            self.save_failures(context)?;
        }
        let mut stepper = self.steps.lock();
        if let Some(round) = stepper.take_barrier(partition) {
            context.send_to_peer(0, partition, numbered_barrier(round));
            context.request_commit();
        }
        stepper.on_main_turn(partition, is_done, self.dataflow.due_at());
        Ok(())
    }

    fn receive_handed(&mut self, context: &mut BatchContext<'_>) -> Result<()> {
        let partition = context.partition();
        let messages = self.steps.lock().take_handed(partition);
        if messages.is_empty() {
            return Ok(());
        }
        let topic: Arc<str> = "".into();
        let timestamp = context.now();
        let to_record = |message| InputRecord {
            topic: Arc::clone(&topic),
            partition,
            offset: -1,
            timestamp,
            key: None,
            value: Some(message),
            headers: Vec::new(),
        };
        let records: Vec<_> = messages.into_iter().map(to_record).collect();
        let count = self.receive(&records, context)?;
        assert_eq!(count, records.len(), "only a barrier waits");
        Ok(())
    }

    fn receive(
        &mut self,
        records: &[InputRecord],
        context: &mut BatchContext<'_>,
    ) -> Result<usize> {
        let StageInput::Shuffles(inbox) = &mut self.input else {
            unreachable!("only the main stage receives rows")
        };
        let now = context.now();
        let mut host = self.output.host(&[], context);
        let received = inbox.receive(records, now, &mut self.dataflow, &mut host)?;
        self.end_batch(context)?;
        for round in received.barriers {
            self.steps.lock().on_barrier(context.partition(), round);
        }
        Ok(received.records)
    }

    /// Lets the operators do the work that needs no input.
    fn run(&mut self, flushes: bool, context: &mut BatchContext<'_>) -> Result<()> {
        let mut host = self.output.host(&[], context);
        self.is_emitting = if flushes {
            self.dataflow.flush(&mut host)?
        } else {
            self.dataflow.advance(&mut host)?
        };
        self.end_batch(context)
    }

    fn end_batch(&mut self, context: &mut BatchContext<'_>) -> Result<()> {
        self.output.end_batch(&mut self.dataflow, context)?;
        let held_bytes = self.output.held.as_ref().map_or(0, |held| held.memory_bytes());
        if held_bytes > 2 * context.cache_bytes() {
            self.store_held(context)?;
        } else if held_bytes > context.cache_bytes() / 2 {
            // The commit may be able to publish the changes, which is cheaper than storing them.
            context.request_commit();
        }
        self.report_output();
        Ok(())
    }

    /// Counts the failed rows of a flushed dataflow.
    fn save_failures(&mut self, context: &mut BatchContext<'_>) -> Result<()> {
        let Some(failures) = &mut self.output.failures else { return Ok(()) };
        failures.save(context)?;
        if self.output.held.is_some() {
            let mut stepper = self.steps.lock();
            if stepper.has_source_failures && context.get(&SOURCE_FAILURES_KEY)?.is_none() {
                context.put(&SOURCE_FAILURES_KEY, Some(&[1]))?;
            }
            stepper.set_failures(context.partition(), failures.has_uncomputed_rows());
        }
        Ok(())
    }

    fn report_output(&mut self) {
        if std::mem::take(&mut self.output.has_uncommitted) {
            let mut stepper = self.steps.lock();
            stepper.on_output();
            let failures = self.output.failures.as_ref().filter(|_| self.stage != Stage::Main);
            stepper.has_source_failures |= failures.is_some_and(FailureLog::has_changes);
        }
    }

    /// Writes some of the held changes to the view's topic.
    fn publish(&mut self, context: &mut BatchContext<'_>) -> Result<()> {
        let Some(held) = &mut self.output.held else { return Ok(()) };
        for batch in held.take(context)? {
            self.write(&batch, context)?;
        }
        self.report_output();
        Ok(())
    }

    fn store_held(&mut self, context: &mut BatchContext<'_>) -> Result<()> {
        let Some(held) = &mut self.output.held else { return Ok(()) };
        held.store(context)?.iter().try_for_each(|batch| self.write(batch, context))
    }

    /// Writes changes of the view's table.
    fn write(&mut self, batch: &Batch, context: &mut BatchContext<'_>) -> Result<()> {
        let indexes = self.indexes.as_ref().expect("the task has a part of a table");
        indexes.around_write(batch, context, |context| self.output.write(batch, &[], context))
    }

    /// Builds or deletes a portion of an index. Returns true if there may be more to do.
    fn advance_indexes(&mut self, context: &mut BatchContext<'_>) -> Result<bool> {
        let Some(indexes) = &mut self.indexes else { return Ok(false) };
        let Some(wanted) = self.steps.lock().indexes.clone() else { return Ok(false) };
        let progress = indexes.advance(&wanted, context)?;
        if progress == Progress::Finished {
            self.steps.lock().on_indexed();
        }
        Ok(progress != Progress::Idle)
    }
}

impl BatchProcessor for SteppedStage {
    fn init(&mut self, context: &mut BatchContext<'_>) -> Result<()> {
        let task = match self.stage {
            Stage::Source(input) => TaskKey::Source(input, context.partition()),
            Stage::Main => TaskKey::Main(context.partition()),
        };
        self.steps.lock().add_task(task, context.now());
        self.task = Some(task);
        if let Some(held) = &mut self.output.held {
            held.restore(context)?;
            let keys = self.steps.lock().keys();
            self.indexes = Some(IndexWriter::restore(keys, context)?);
            self.steps.lock().has_source_failures |= context.get(&SOURCE_FAILURES_KEY)?.is_some();
        }
        self.input.init(&mut self.dataflow, &mut self.output, context)
    }

    fn process(
        &mut self,
        context: &mut BatchContext<'_>,
        input: usize,
        records: &[InputRecord],
    ) -> Result<usize> {
        let TaskKey::Source(topic_index, partition) = self.task() else {
            return if self.is_emitting { Ok(0) } else { self.receive(records, context) };
        };
        let limit = self.steps.lock().limit(topic_index, partition);
        let (records, rest) = records.split_at(records.partition_point(|one| one.offset < limit));
        let (Some(last), StageInput::Topic(topic)) = (records.last(), &mut self.input) else {
            return Ok(0);
        };
        let now = context.now();
        let backlog = context.backlog(input).map(|backlog| backlog + rest.len() as i64);
        let mut host = self.output.host(records, context);
        topic.read(records, backlog, now, &mut self.dataflow, &mut host)?;
        context.set_partition_time(input, topic.time());
        if let Some(failures) = &mut self.output.failures {
            failures.on_consumed(input, records);
        }
        self.steps.lock().on_consumed(topic_index, partition, last.offset + 1);
        self.end_batch(context)?;
        Ok(records.len())
    }

    fn tick(&mut self, context: &mut BatchContext<'_>) -> Result<bool> {
        let task = self.task();
        // One more turn offers the blocked input again without a wait.
        let was_emitting = self.is_emitting;
        match task {
            TaskKey::Source(input, _) => self.source_turn(input, context)?,
            TaskKey::Main(_) => self.main_turn(context)?,
        }
        let is_indexing = self.advance_indexes(context)?;
        let mut stepper = self.steps.lock();
        stepper.end_turn(task, context.now());
        if stepper.needs_commit() {
            context.request_commit();
        }
        Ok(self.is_emitting || was_emitting || is_indexing || stepper.has_news())
    }

    fn flush(&mut self, context: &mut BatchContext<'_>) -> Result<()> {
        if self.stage == Stage::Main {
            self.receive_handed(context)?;
        }
        let has_more = self.dataflow.save(&mut self.output.host(&[], context))?;
        self.is_emitting |= has_more;
        self.report_output();
        self.save_failures(context)?;
        let is_consistent = !has_more
            && !self.dataflow.has_deferred()
            && self.output.held.as_ref().is_some_and(|held| !held.has_stored())
            && self.steps.lock().may_publish_between_cuts();
        if is_consistent {
            self.publish(context)?;
        }
        self.store_held(context)?;
        self.save_failures(context)?;
        self.output.outbox.commit(context)?;
        self.output.has_uncommitted = false;
        match &mut self.input {
            StageInput::Shuffles(inbox) => inbox.save(context),
            StageInput::Topic(_) => Ok(()),
        }
    }

    fn has_deferred(&self) -> bool {
        self.steps.lock().is_busy()
    }

    fn output_to_list(&self) -> Option<usize> {
        let (_, output) = self.output.result.as_ref()?;
        self.steps.lock().needs_listing().then_some(*output)
    }

    fn committed(&mut self, context: &mut BatchContext<'_>, ends: &OutputEnds) -> Result<()> {
        let rows = if self.output.held.is_some() { context.snapshot(RESULT_STORE)? } else { None };
        let has_indexes = self.indexes.as_ref().is_some_and(|indexes| !indexes.is_empty());
        let indexes = if has_indexes { context.snapshot(STATE_STORE)? } else { None };
        let rows = rows.map(|rows| ViewPart { rows, indexes });
        self.steps.lock().on_committed(self.task(), rows, ends, context.now());
        Ok(())
    }
}

impl Drop for SteppedStage {
    fn drop(&mut self) {
        if let Some(task) = self.task {
            self.steps.lock().remove_task(task);
        }
    }
}
