//! Collects records into per-partition batches and decides which batches to send next. Performs no
//! I/O.
//!
//! A batch is first open (accepting records), then sealed (encoded), then in flight. A batch that
//! must be retried returns to its original position in the partition's queue, so no later batch
//! overtakes it.

mod fill;
mod queue;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use ottla_client_core::{Error, TopicPartition};
use ottla_wire::records::{BuildError, Compression, CompressionType};
use tokio::sync::OwnedSemaphorePermit;

use super::batch::{BatchOrder, Millis, RecordContent, SealedBatch};
use super::config::Partitioning;
use super::delivery::{BatchCompletion, PendingDelivery};
use super::partitioner::{Partitioner, PartitionerInput};
use super::sequences::ProducerIdentity;
use queue::{PartitionQueue, SequenceProblem};

/// Settings for building and sending batches.
#[derive(Clone, Debug)]
pub(super) struct BatchConfig {
    pub(super) batch_size: usize,
    pub(super) linger: Millis,
    pub(super) delivery_timeout: Millis,
    pub(super) request_size_max: usize,
    pub(super) compression: Compression,
    /// One batch in flight per partition (`max.in.flight.requests.per.connection=1`).
    pub(super) one_at_a_time: bool,
    pub(super) is_transactional: bool,
    pub(super) partitioning: Partitioning,
}

#[derive(Debug)]
pub(super) struct Accumulator {
    config: BatchConfig,
    partitioner: Partitioner,
    queues: BTreeMap<TopicPartition, PartitionQueue>,
    /// Estimated compression ratio by topic.
    ratios: HashMap<Arc<str>, f32>,
    sealed_count: u64,
    /// The first partition that did not fit in the last request. The next drain starts there.
    resume_at: Option<TopicPartition>,
    /// Number of flushes in progress. While it is nonzero, batches are sent without lingering.
    pub(super) flushes: usize,
    /// The error from the last batch that failed inside the accumulator, to be reported to its
    /// transaction.
    failure: Option<Error>,
}

/// A record that was added.
#[derive(Debug)]
pub(super) struct AppendResult {
    pub(super) delivery: PendingDelivery,
    /// Whether to wake the sender, because the queue's first batch was just created or completed.
    pub(super) wake: bool,
    /// Bytes by which the batch has grown.
    bytes: usize,
    batch_complete: bool,
}

/// The result of a drain.
#[derive(Debug, Default)]
pub(super) struct DrainResult {
    /// The batches to send, one request per leader.
    pub(super) by_leader: BTreeMap<i32, Vec<SealedBatch>>,
    /// Partitions with a ready batch and no leader.
    pub(super) leaderless: Vec<TopicPartition>,
    /// Brokers that have a ready batch but cannot accept another request.
    pub(super) busy: Vec<i32>,
    /// When the next batch will be ready. At or before the current time if another drain could take
    /// a batch immediately.
    pub(super) next: Option<Millis>,
    /// True if a partition is waiting for the next epoch.
    pub(super) needs_new_epoch: bool,
}

/// The inputs to a drain: the leaders, their capacity and the producer identity.
pub(super) struct DrainContext<'a> {
    pub(super) leader: &'a dyn Fn(&TopicPartition) -> Option<i32>,
    /// Returns whether a broker can accept another request now.
    pub(super) may_send: &'a dyn Fn(i32) -> bool,
    /// Returns whether a partition may be written to. Always true without transactions.
    pub(super) may_write: &'a dyn Fn(&TopicPartition) -> bool,
    /// Set for idempotent producers.
    pub(super) identity: Option<ProducerIdentity>,
    /// Whether to send batches without lingering because their transaction is ending.
    pub(super) is_ending: bool,
}

impl Accumulator {
    pub(super) fn new(config: BatchConfig) -> Self {
        Self {
            partitioner: Partitioner::new(config.partitioning, config.batch_size),
            config,
            queues: BTreeMap::new(),
            ratios: HashMap::new(),
            sealed_count: 0,
            resume_at: None,
            flushes: 0,
            failure: None,
        }
    }

    /// Chooses a partition for a record that does not specify one. `random` returns random numbers.
    pub(super) fn choose_partition(
        &mut self,
        input: &PartitionerInput<'_>,
        random: impl Fn() -> u64,
    ) -> i32 {
        let queued = |partition: i32| {
            let key = TopicPartition::new(Arc::clone(input.topic), partition);
            self.queues.get(&key).map_or(0, |queue| queue.open.len() + queue.retries.len())
        };
        self.partitioner.choose(input, queued, random)
    }

    /// Adds a record to the partition's last batch. `Ok(None)` means that a new batch is needed: call again with
    /// `memory` for it.
    pub(super) fn add(
        &mut self,
        partition: &TopicPartition,
        content: &RecordContent<'_>,
        memory: &mut Option<OwnedSemaphorePermit>,
        now: Millis,
    ) -> Result<Option<AppendResult>, BuildError> {
        let ratio = self.effective_ratio(&partition.topic);
        let added = match self.queues.get_mut(partition) {
            Some(queue) => queue.add(&self.config, ratio, partition, content, memory, now),
            None => {
                let queue = self.queues.entry(partition.clone()).or_default();
                queue.add(&self.config, ratio, partition, content, memory, now)
            }
        }?;
        if !self.config.partitioning.uses_key(content.key) {
            // If the record did not fit in the last batch, that batch counts as complete.
            let (bytes, is_complete) =
                added.as_ref().map_or((0, true), |added| (added.bytes, added.batch_complete));
            self.partitioner.produced(&partition.topic, partition.partition, bytes, is_complete);
        }
        Ok(added)
    }

    /// Returns the compression ratio by which a topic's batches are filled.
    fn effective_ratio(&self, topic: &Arc<str>) -> f32 {
        match self.config.compression.kind() {
            CompressionType::None => 1.0,
            _ => self.ratio(topic),
        }
    }

    /// Returns the partitions with queued or in-flight batches.
    pub(super) fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.queues.iter().filter(|(_, queue)| !queue.is_idle()).map(|(partition, _)| partition)
    }

    /// Returns the topics with queued or in-flight batches.
    pub(super) fn topics(&self) -> Vec<Arc<str>> {
        let mut topics: Vec<Arc<str>> =
            self.partitions().map(|partition| Arc::clone(&partition.topic)).collect();
        topics.dedup();
        topics
    }

    /// Returns true if no batch is queued or in flight.
    pub(super) fn is_empty(&self) -> bool {
        self.queues.values().all(PartitionQueue::is_idle)
    }

    /// Returns the outcomes of all queued and in-flight batches.
    pub(super) fn completions(&self) -> Vec<Arc<BatchCompletion>> {
        let mut completions = Vec::new();
        for queue in self.queues.values() {
            completions.extend(queue.in_flight.iter().map(|batch| Arc::clone(&batch.completion)));
            completions.extend(queue.retries.iter().map(|batch| Arc::clone(&batch.completion)));
            completions.extend(queue.open.iter().map(|batch| Arc::clone(batch.completion())));
        }
        completions
    }

    /// Takes ready batches for brokers with capacity. They are in flight until `settled`, `abandoned` or `returned`.
    pub(super) fn drain(&mut self, now: Millis, drain_context: &DrainContext<'_>) -> DrainResult {
        let mut drained = DrainResult::default();
        let mut room: HashMap<i32, usize> = HashMap::new();
        let mut keys: Vec<TopicPartition> = self
            .queues
            .iter()
            .filter(|(_, queue)| queue.has_queued_batches())
            .map(|(key, _)| key.clone())
            .collect();
        if let Some(last) = self.resume_at.take() {
            let start = keys.partition_point(|key| *key < last);
            keys.rotate_left(start);
        }
        let is_flushing = self.flushes > 0 || drain_context.is_ending;
        for key in keys {
            let Some(queue) = self.queues.get_mut(&key) else { continue };
            drained.needs_new_epoch |= queue.needs_new_epoch(drain_context.identity);
            let ratio = self.ratios.get(&key.topic).copied().unwrap_or(1.0);
            match queue.ready_at(&self.config, ratio, is_flushing) {
                None => continue,
                Some(at) if at > now => {
                    drained.next = Some(drained.next.map_or(at, |next| next.min(at)));
                    continue;
                }
                Some(_) => {}
            }
            if !(drain_context.may_write)(&key) {
                continue;
            }
            let Some(leader) = (drain_context.leader)(&key) else {
                drained.leaderless.push(key);
                continue;
            };
            if queue.waits_for_previous_leader(leader) {
                continue;
            }
            if !(drain_context.may_send)(leader) {
                drained.busy.push(leader);
                continue;
            }
            if !queue.prepare_to_send(drain_context.identity) {
                continue;
            }
            let left = room.entry(leader).or_insert(self.config.request_size_max);
            let batches = drained.by_leader.entry(leader).or_default();
            let size = queue.front_size();
            if size > *left && !batches.is_empty() {
                self.resume_at.get_or_insert(key);
                drained.next = Some(now);
                continue;
            }
            *left = left.saturating_sub(size);
            match queue.take(self.sealed_count, drain_context.identity) {
                Ok(batch) => {
                    self.sealed_count += 1;
                    queue.sequences.on_sent(leader, batch.created_at, now);
                    queue.add_in_flight(&batch, self.config.delivery_timeout);
                    update_compression_ratio(&mut self.ratios, &batch);
                    batches.push(batch);
                    // The partition's next batch may be ready immediately, for a separate request.
                    let next = queue.ready_at(&self.config, ratio, is_flushing);
                    drained.next = [drained.next, next].into_iter().flatten().min();
                }
                Err((completion, error)) => {
                    // The failed batch leaves a gap in the sequence numbers.
                    queue.mark_unwritten(&BatchOrder::new(self.sealed_count));
                    let error = Error::Misuse { detail: error.to_string() };
                    self.failure = Some(error.clone());
                    completion.fail(error);
                    // No request is in flight whose response would wake the sender for the
                    // following batches.
                    drained.next = Some(now);
                }
            }
        }
        drained.by_leader.retain(|_, batches| !batches.is_empty());
        drained
    }

    /// Records that the batch was written, by this attempt or an earlier one.
    pub(super) fn complete(&mut self, batch: &SealedBatch) {
        let Some(queue) = self.queues.get_mut(&batch.partition) else { return };
        queue.remove_in_flight(&batch.order);
        if let Some(first) = batch.base_sequence {
            queue.sequences.acknowledge(first, batch.count);
        }
    }

    /// Records that the batch failed permanently. If it was not written, brokers will reject
    /// batches with later sequence numbers.
    pub(super) fn abandon(&mut self, batch: &SealedBatch) {
        let Some(queue) = self.queues.get_mut(&batch.partition) else { return };
        queue.remove_in_flight(&batch.order);
        queue.abandon(batch);
    }

    /// Records that the batch was dropped without being written.
    pub(super) fn discard(&mut self, partition: &TopicPartition, order: &BatchOrder) {
        if let Some(queue) = self.queues.get_mut(partition) {
            queue.remove_in_flight(order);
            queue.mark_unwritten(order);
        }
    }

    /// Requeues the batch, or the parts it was split into, for a retry.
    pub(super) fn requeue(&mut self, order: &BatchOrder, batches: Vec<SealedBatch>) {
        let Some(first) = batches.first() else { return };
        let Some(queue) = self.queues.get_mut(&first.partition) else { return };
        queue.remove_in_flight(order);
        queue.sequences.on_retry();
        for batch in batches {
            let position = queue.retries.partition_point(|other| other.order < batch.order);
            queue.retries.insert(position, batch);
        }
    }

    /// Returns true if no earlier batch is outstanding, which means that a sequence gap before this
    /// batch can never be filled. Acknowledged batches prove nothing, because a broker that lost
    /// the producer's state accepts any sequence number.
    pub(super) fn is_next(&self, batch: &SealedBatch) -> bool {
        let queue = self.queues.get(&batch.partition);
        // If a gap is already known, the batch will be renumbered anyway.
        queue.is_some_and(|queue| {
            queue.problem != Some(SequenceProblem::Gap)
                && !queue.has_outstanding_before(&batch.order)
        })
    }

    /// Records that the broker expects different sequence numbers for the partition.
    pub(super) fn mark_sequence_mismatch(&mut self, partition: &TopicPartition) {
        if let Some(queue) = self.queues.get_mut(partition) {
            queue.report(SequenceProblem::Gap);
        }
    }

    /// Fails batches older than `delivery.timeout.ms`; returns the time at which the next one expires.
    pub(super) fn expire(&mut self, now: Millis) -> Option<Millis> {
        let timeout = self.config.delivery_timeout;
        let mut next: Option<Millis> = None;
        let mut failure = None;
        let mut fail = |completion: &BatchCompletion, error: Error| {
            failure = Some(error.clone());
            completion.fail(error);
        };
        let mut note = |at: Millis| next = Some(next.map_or(at, |known| known.min(at)));
        for (key, queue) in &mut self.queues {
            while let Some(oldest) = queue.retries.front() {
                let expires_at = oldest.created_at.saturating_add(timeout);
                if expires_at > now {
                    note(expires_at);
                    break;
                }
                let age = now - oldest.created_at;
                fail(&oldest.completion, expiration_error(key, oldest.count, age));
                if let Some(oldest) = queue.retries.pop_front() {
                    queue.abandon(&oldest);
                }
            }
            while let Some(oldest) = queue.open.front() {
                let expires_at = oldest.created_at.saturating_add(timeout);
                if expires_at > now {
                    note(expires_at);
                    break;
                }
                let age = now - oldest.created_at;
                fail(oldest.completion(), expiration_error(key, oldest.count(), age));
                queue.open.pop_front();
            }
            for batch in &queue.in_flight {
                if batch.expires_at > now {
                    note(batch.expires_at);
                } else if !batch.completion.is_complete() {
                    let age = now + timeout - batch.expires_at;
                    fail(&batch.completion, expiration_error(key, batch.count, age));
                }
            }
        }
        if failure.is_some() {
            self.failure = failure;
        }
        next
    }

    /// Takes the failure of a batch that expired, could not be encoded or was discarded since the
    /// last call.
    pub(super) fn take_failure(&mut self) -> Option<Error> {
        self.failure.take()
    }

    /// Returns true if there is a failure to take.
    pub(super) fn has_failure(&self) -> bool {
        self.failure.is_some()
    }

    /// Fails the batches that are known to be unwritten: batches that were never sent, and batches
    /// after a sequence gap.
    pub(super) fn fail_unwritten(&mut self, error: &Error) {
        for queue in self.queues.values_mut() {
            if queue.problem == Some(SequenceProblem::Gap) {
                for sealed in queue.retries.drain(..) {
                    sealed.completion.fail(error.clone());
                }
            }
            for open in queue.open.drain(..) {
                open.completion().fail(error.clone());
            }
        }
    }

    /// Fails all batches.
    pub(super) fn fail_all(&mut self, error: &Error) {
        for queue in self.queues.values_mut() {
            let retries = queue.retries.drain(..).map(|batch| batch.completion);
            let open = queue.open.drain(..).map(|batch| Arc::clone(batch.completion()));
            let in_flight = queue.in_flight.iter().map(|batch| Arc::clone(&batch.completion));
            for completion in retries.chain(open).chain(in_flight) {
                completion.fail(error.clone());
            }
        }
    }

    /// Fails all batches because the producer is closed. The failure keeps a pending commit from
    /// completing without them.
    pub(super) fn close(&mut self) {
        if !self.is_empty() {
            self.failure = Some(Error::Closed);
        }
        self.fail_all(&Error::Closed);
    }

    fn ratio(&self, topic: &Arc<str>) -> f32 {
        self.ratios.get(topic).copied().unwrap_or(1.0)
    }
}

/// Step sizes for adjusting the estimated compression ratio when batches compress better or worse.
const RATIO_IMPROVING_STEP: f32 = 0.005;
const RATIO_DETERIORATING_STEP: f32 = 0.05;

fn update_compression_ratio(ratios: &mut HashMap<Arc<str>, f32>, batch: &SealedBatch) {
    let observed = batch.bytes.len() as f32 / batch.uncompressed.max(1) as f32;
    let ratio = ratios.entry(Arc::clone(&batch.partition.topic)).or_insert(1.0);
    *ratio = if observed > *ratio {
        (*ratio + RATIO_DETERIORATING_STEP).max(observed)
    } else {
        (*ratio - RATIO_IMPROVING_STEP).max(observed)
    };
}

fn expiration_error(partition: &TopicPartition, count: i32, age: Millis) -> Error {
    Error::Expired { partition: partition.clone(), count, age_ms: age }
}

#[cfg(test)]
mod tests;
