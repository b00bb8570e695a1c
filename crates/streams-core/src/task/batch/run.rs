//! The part of a task that buffers input for its batch stages and calls their processors.

use std::sync::Arc;

use bytes::Bytes;

use super::{
    BatchContext, BatchProcessor, Confirmation, Journal, OutputEnds, RECORDS_MAX, ReadPosition,
    StageLayout,
};
use crate::error::Result;
use crate::task::queue::RecordQueue;
use crate::task::{InputRecord, ProducerRecord, Task};

/// A batch ends with the record that reaches this size.
const BATCH_BYTES: usize = 1024 * 1024;
/// An input is full when the records that its stage has not consumed take this much memory.
const BUFFERED_BYTES_MAX: usize = 256 * 1024;

/// A batch stage in a task.
pub(crate) struct Stage {
    layout: StageLayout,
    processor: Box<dyn BatchProcessor>,
    /// The result of the last tick.
    has_more_work: bool,
}

impl Stage {
    pub fn new(layout: StageLayout, processor: Box<dyn BatchProcessor>) -> Self {
        Self { layout, processor, has_more_work: false }
    }

    /// Returns the input that a source node feeds, if it belongs to this stage.
    pub fn input_of(&self, source: usize) -> Option<usize> {
        self.layout.inputs.iter().position(|(node, _)| *node == source)
    }
}

/// The state of a queue that feeds a batch stage.
#[derive(Default)]
pub(crate) struct InputState {
    flow: Flow,
    /// The number of leading records that have been copied out of their fetch buffers.
    copied: usize,
    pub(super) confirmation: Option<Confirmation>,
    /// The consumer's position, which follows the buffered records.
    pub(super) fetched: Option<ReadPosition>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Flow {
    #[default]
    Open,
    /// The processor consumed nothing.
    Blocked,
    /// Blocked before the last tick. The input is offered again, but does not keep the thread awake.
    Retry,
}

#[doc(hidden)]
impl Task {
    /// Returns true if the task runs a batch stage.
    pub fn has_batch_stages(&self) -> bool {
        !self.stages.is_empty()
    }

    /// Adds consecutive records of one partition.
    pub fn add_records(&mut self, mut records: impl Iterator<Item = InputRecord>) -> Result<()> {
        let Some(first) = records.next() else { return Ok(()) };
        let queue = self.queue_for(&first)?;
        let mut records = std::iter::once(first).chain(records);
        if self.batch_input(queue).is_none() {
            while self.queues[queue].head.is_none()
                && let Some(record) = records.next()
            {
                self.enqueue(queue, record)?;
            }
        }
        self.queues[queue].buffered.extend(records);
        Ok(())
    }

    /// Returns true if no more records should be fetched for an input of a batch stage.
    pub fn is_batch_input_full(&self, topic: &str) -> bool {
        let mut bytes = 0;
        self.buffered(topic).any(|record| {
            bytes += size_of::<InputRecord>() + record.content_bytes();
            bytes >= BUFFERED_BYTES_MAX
        })
    }

    /// Returns the offset of the first buffered record in an input of a batch stage.
    pub fn next_batch_offset(&self, topic: &str) -> Option<i64> {
        self.buffered(topic).next().map(|record| record.offset)
    }

    /// Returns true if a batch stage depends on [`confirm`](Self::confirm).
    pub fn needs_completeness(&self) -> bool {
        self.stages.iter().any(|stage| stage.processor.needs_completeness())
    }

    /// Returns true if a batch stage is waiting for a newer confirmation.
    pub fn awaits_completeness(&self) -> bool {
        self.stages.iter().any(|stage| stage.processor.awaits_completeness())
    }

    /// Updates [`BatchContext::confirmation`] for an input. Its completeness never decreases.
    pub fn confirm(&mut self, topic: &str, new: Confirmation) {
        for queue in self.queues.iter_mut().filter(|queue| *queue.topic == *topic) {
            let old = queue.input.confirmation.unwrap_or(new);
            let complete_at = new.complete_at.max(old.complete_at);
            queue.input.confirmation = Some(Confirmation { complete_at, ..new });
        }
    }

    /// Sets the consumer's position in an input, after its records have been added.
    pub fn set_fetched(&mut self, topic: &str, position: Option<ReadPosition>) {
        for queue in self.queues.iter_mut().filter(|queue| *queue.topic == *topic) {
            queue.input.fetched = position;
        }
    }

    /// Returns a topic whose end offsets the commit that is being prepared must find.
    pub fn topic_to_list(&self) -> Option<Arc<str>> {
        self.stages.iter().find_map(|stage| {
            Some(Arc::clone(&stage.layout.outputs[stage.processor.output_to_list()?].topic))
        })
    }

    /// Tells the batch stages that a transaction is committed, and that the stores are on disk.
    pub fn committed(&mut self, ends: &OutputEnds) -> Result<()> {
        (0..self.stages.len()).try_for_each(|stage| {
            self.call(stage, |processor, context| processor.committed(context, ends))
        })
    }

    /// Returns true if the task can make progress without new records.
    pub fn has_work(&mut self) -> bool {
        let is_open = |queue: &RecordQueue| {
            queue.head.is_none() && !queue.buffered.is_empty() && queue.input.flow == Flow::Open
        };
        self.next_timestamp().is_some() && self.is_ready()
            || self.stages.iter().any(|stage| stage.has_more_work)
            || self.queues.iter().any(is_open)
    }

    /// Returns true if a batch stage has results that may not have left the task.
    pub fn has_deferred(&self) -> bool {
        self.stages.iter().any(|stage| stage.has_more_work || stage.processor.has_deferred())
    }

    /// Offers one batch from each input that is not blocked. Returns the number of consumed records.
    pub fn process_batches(&mut self) -> Result<usize> {
        (0..self.queues.len()).map(|queue| self.offer(queue)).sum()
    }

    /// Returns true if [`take_next_round`](Self::take_next_round) has records.
    pub fn has_rounds(&self) -> bool {
        self.state.journal.as_ref().is_some_and(Journal::has_rounds)
    }

    /// Returns the next records of a commit, which must be sent only after all earlier records are
    /// acknowledged. Call this after [`commit`](Self::commit) and
    /// [`take_produced`](Self::take_produced) until it returns `None`. Only after the last round is
    /// acknowledged may the offsets be committed and the stores be written to disk.
    pub fn take_next_round(&mut self) -> Option<Vec<ProducerRecord>> {
        self.state.journal.as_mut()?.take_next_round()
    }
}

impl Task {
    /// Completes the commit that the task's previous owner was interrupted in, if any.
    pub(in crate::task) fn recover_journal(&mut self) -> Result<()> {
        let Some(journal) = &mut self.state.journal else { return Ok(()) };
        let now = self.state.wall_clock;
        for record in journal.recover(&mut self.state.stores[journal.store])? {
            self.state.wants_commit = true;
            let mut stores = self.state.stores.iter();
            let store = stores.find(|store| store.changelog.as_ref() == Some(&record.topic));
            let mut outputs = self.stages.iter().flat_map(|stage| &stage.layout.outputs);
            let gate = match store {
                Some(store) => store.gate.as_ref(),
                None => outputs
                    .find(|output| output.topic == record.topic)
                    .and_then(|output| output.gate.as_ref()),
            };
            // The topic's limits may have changed, and a rejected record would fail every recovery.
            if gate.is_some_and(|gate| !record.passes(gate, now, None)) {
                self.state.dropped += 1;
                continue;
            }
            if let Some(name) = store.map(|store| Arc::clone(&store.name)) {
                let ProducerRecord { topic, key, value, timestamp, headers, .. } = record.clone();
                let partition = self.state.settings.partition;
                let timestamp = timestamp.unwrap_or(now);
                let logged =
                    InputRecord { topic, partition, offset: -1, timestamp, key, value, headers };
                self.restore(&name, &logged)?;
            }
            self.state.produced.push(record);
        }
        Ok(())
    }

    pub(in crate::task) fn init_stages(&mut self) -> Result<()> {
        (0..self.stages.len())
            .try_for_each(|stage| self.call(stage, |processor, context| processor.init(context)))
    }

    pub(crate) fn tick_stages(&mut self) -> Result<()> {
        for stage in 0..self.stages.len() {
            self.stages[stage].has_more_work =
                self.call(stage, |processor, context| processor.tick(context))?;
        }
        for queue in self.queues.iter_mut().filter(|queue| queue.input.flow == Flow::Blocked) {
            queue.input.flow = Flow::Retry;
        }
        Ok(())
    }

    pub(in crate::task) fn flush_stages(&mut self) -> Result<()> {
        (0..self.stages.len())
            .try_for_each(|stage| self.call(stage, |processor, context| processor.flush(context)))
    }

    /// Returns the stage and the input that a queue feeds, or `None` for an ordinary source.
    pub(in crate::task) fn batch_input(&self, queue: usize) -> Option<(usize, usize)> {
        let mut stages = self.stages.iter().enumerate();
        stages.find_map(|(index, stage)| Some((index, stage.input_of(self.queues[queue].node)?)))
    }

    fn buffered(&self, topic: &str) -> impl Iterator<Item = &InputRecord> {
        let queues = self.queues.iter().filter(move |queue| *queue.topic == *topic);
        queues.flat_map(|queue| &queue.buffered)
    }

    /// Offers the next batch of a queue to its stage. Returns the number of consumed records.
    fn offer(&mut self, id: usize) -> Result<usize> {
        let Some((stage, input)) = self.batch_input(id) else { return Ok(0) };
        let queue = &mut self.queues[id];
        if queue.buffered.is_empty() || queue.input.flow == Flow::Blocked {
            return Ok(0);
        }
        let node = queue.node;
        let mut buffered = std::mem::take(&mut queue.buffered);
        let records = buffered.make_contiguous();
        let offered = batch_length(records);
        let started_at = self.context().start_timer();
        let outcome = self.call(stage, |processor, context| {
            context.current = Some((input, records.len() - offered));
            processor.process(context, input, &records[..offered])
        });
        let consumed = *outcome.as_ref().unwrap_or(&0);
        assert!(
            consumed <= offered,
            "a batch processor consumes only the records that it received"
        );
        if let Some(last) = records[..consumed].last() {
            self.mark_processed(id, last.partition, last.offset + 1);
            let now = self.state.wall_clock;
            self.state.meters.record_batch(node, &records[..consumed], started_at, now);
            self.queues.iter_mut().for_each(|queue| queue.input.flow = Flow::Open);
        } else {
            self.queues[id].input.flow = Flow::Blocked;
        }
        buffered.drain(..consumed);
        let queue = &mut self.queues[id];
        queue.input.copied = queue.input.copied.saturating_sub(consumed);
        if consumed < offered {
            // These records may wait for long, and each could keep a whole fetch buffer alive.
            for record in buffered.range_mut(queue.input.copied..) {
                record.key = record.key.as_deref().map(Bytes::copy_from_slice);
                record.value = record.value.as_deref().map(Bytes::copy_from_slice);
            }
            queue.input.copied = buffered.len();
        }
        // An empty buffer is freed, so that memory does not grow with the number of partitions.
        if !buffered.is_empty() {
            queue.buffered = buffered;
        }
        outcome
    }

    fn call<T>(
        &mut self,
        stage: usize,
        method: impl FnOnce(&mut dyn BatchProcessor, &mut BatchContext<'_>) -> Result<T>,
    ) -> Result<T> {
        let cache_bytes = self.state.settings.cache_size / self.stages.len();
        let Stage { layout, processor, .. } = &mut self.stages[stage];
        let mut context = BatchContext {
            layout,
            nodes: &self.nodes,
            state: &mut self.state,
            queues: &mut self.queues,
            cache_bytes,
            current: None,
            source: None,
        };
        let outcome = method(&mut **processor, &mut context);
        self.state.record = None;
        outcome
    }
}

/// Returns the number of leading records that form a batch.
fn batch_length(records: &[InputRecord]) -> usize {
    let mut bytes = 0;
    let fits = |record: &&InputRecord| {
        let has_room = bytes < BATCH_BYTES;
        bytes += record.content_bytes();
        has_room && record.partition == records[0].partition
    };
    records.iter().take(RECORDS_MAX).take_while(fits).count()
}
