//! A partition's batches and sequence numbers. Performs no I/O.
//!
//! A broker detects a retried batch by its epoch and sequence numbers, and remembers only the last
//! five batches of each producer. Two rules therefore prevent duplicates. A batch that may have
//! been written keeps its sequence numbers until it completes. And no new batch is sent if it could
//! evict an in-flight batch from the broker's cache.
//!
//! When a batch fails permanently and it is unknown what was written, the partition becomes
//! `Unresolved`, and only retries are sent until all numbered batches have completed. If the last
//! assigned sequence number has been acknowledged by then, the partition continues normally.
//! Otherwise there is a `Gap`: the partition waits for a new producer epoch and for its in-flight
//! batches, then renumbers the remaining batches from 0.

use std::collections::VecDeque;
use std::sync::Arc;

use ottla_client_core::TopicPartition;
use ottla_wire::records::BuildError;
use tokio::sync::OwnedSemaphorePermit;

use super::{AppendResult, BatchConfig};
use crate::batch::{BatchOrder, Millis, OpenBatch, RecordContent, SealedBatch};
use crate::config::IDEMPOTENT_IN_FLIGHT_MAX;
use crate::delivery::{BatchCompletion, PendingDelivery};
use crate::sequences::{ProducerIdentity, Sequences};

/// A partition's batches.
#[derive(Debug, Default)]
pub(super) struct PartitionQueue {
    /// Batches awaiting a retry, in order. They are sent before the open batches.
    pub(super) retries: VecDeque<SealedBatch>,
    /// Batches that have not been sent yet. Only the last one accepts records.
    pub(super) open: VecDeque<OpenBatch>,
    pub(super) in_flight: Vec<InFlightBatch>,
    /// The most recently sent batches with sequence numbers, as many as a broker caches per
    /// producer.
    recently_sent: VecDeque<BatchOrder>,
    pub(super) sequences: Sequences,
    pub(super) problem: Option<SequenceProblem>,
}

/// A problem that keeps a partition from using its next sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SequenceProblem {
    /// A failed batch, or an earlier batch, may have been written. All other batches must first
    /// complete with their current sequence numbers, because resending a written batch with new
    /// numbers would duplicate it.
    Unresolved,
    /// There is a gap, and nothing after it was written. Sequence numbers restart at 0 in the next
    /// epoch.
    Gap,
}

/// A batch in a request to the broker.
#[derive(Debug)]
pub(super) struct InFlightBatch {
    order: BatchOrder,
    pub(super) expires_at: Millis,
    pub(super) count: i32,
    pub(super) completion: Arc<BatchCompletion>,
}

impl PartitionQueue {
    /// Adds a record to the last batch, or to a new one if there is memory for it.
    pub(super) fn add(
        &mut self,
        config: &BatchConfig,
        ratio: f32,
        partition: &TopicPartition,
        content: &RecordContent<'_>,
        memory: &mut Option<OwnedSemaphorePermit>,
        now: Millis,
    ) -> Result<Option<AppendResult>, BuildError> {
        let size = config.batch_size;
        let needs_new_batch =
            !self.open.back().is_some_and(|last| last.has_room(content, ratio, size));
        if needs_new_batch {
            let Some(permit) = memory.take() else { return Ok(None) };
            let BatchConfig { compression, is_transactional, .. } = *config;
            let partition = partition.clone();
            let memory = Some(permit);
            let batch = OpenBatch::new(partition, compression, is_transactional, now, memory, size);
            self.open.push_back(batch);
        }
        let waiting = self.open.len();
        let Some(last) = self.open.back_mut() else { return Ok(None) };
        let bytes_before = last.size();
        let record = match last.append(content) {
            Ok(added) => added,
            Err(error) => {
                if needs_new_batch {
                    self.open.pop_back();
                }
                return Err(error);
            }
        };
        let batch_complete = last.is_full(ratio, size);
        let completion = Arc::clone(last.completion());
        Ok(Some(AppendResult {
            delivery: PendingDelivery { completion, first: record.index, record },
            // If an earlier complete batch is queued, the sender has already been woken and is
            // waiting for the broker.
            wake: if needs_new_batch { waiting <= 2 } else { batch_complete && waiting == 1 },
            bytes: last.size() - bytes_before,
            batch_complete,
        }))
    }

    pub(super) fn is_idle(&self) -> bool {
        self.retries.is_empty() && self.open.is_empty() && self.in_flight.is_empty()
    }

    pub(super) fn has_queued_batches(&self) -> bool {
        !self.retries.is_empty() || !self.open.is_empty()
    }

    /// Returns when the first batch will be ready, or `None` if it must wait for another batch.
    pub(super) fn ready_at(
        &self,
        config: &BatchConfig,
        ratio: f32,
        flushing: bool,
    ) -> Option<Millis> {
        if config.one_at_a_time && !self.in_flight.is_empty() {
            return None;
        }
        if let Some(front) = self.retries.front() {
            // In-flight batches with lower sequence numbers must go first, or the broker sees a
            // gap.
            let overtakes = self.in_flight.iter().any(|batch| batch.order < front.order);
            let ordered = front.base_sequence.is_some() || config.one_at_a_time;
            return if overtakes && ordered { None } else { Some(front.not_before) };
        }
        // After a disconnect, batches are requeued one at a time, so some are resent while others
        // still count as in flight. A new batch could evict the latter from the broker's small
        // duplicate-detection cache.
        if self.in_flight.len() >= self.sequences.in_flight_max()
            || self.would_evict_in_flight_batch()
        {
            return None;
        }
        let front = self.open.front()?;
        if self.open.len() > 1 || flushing || front.is_full(ratio, config.batch_size) {
            return Some(0);
        }
        Some(front.created_at.saturating_add(config.linger))
    }

    /// Returns true if a new batch for `leader` could overtake one that is in flight to another broker.
    pub(super) fn waits_for_previous_leader(&self, leader: i32) -> bool {
        self.sequences.is_new_leader(leader)
            && self.retries.is_empty()
            && !self.in_flight.is_empty()
    }

    /// Returns true if another batch would evict an in-flight batch from the broker's
    /// duplicate-detection cache. The broker would then reject a retry of the evicted batch as out
    /// of order. A request can be outstanding for that long if its broker hangs while another
    /// broker has already become the leader.
    fn would_evict_in_flight_batch(&self) -> bool {
        let oldest = self
            .recently_sent
            .front()
            .filter(|_| self.recently_sent.len() == IDEMPOTENT_IN_FLIGHT_MAX);
        oldest.is_some_and(|oldest| self.in_flight.iter().any(|batch| batch.order == *oldest))
    }

    pub(super) fn report(&mut self, problem: SequenceProblem) {
        // A gap is definite, so never downgrade it.
        if self.problem != Some(SequenceProblem::Gap) {
            self.problem = Some(problem);
        }
    }

    pub(super) fn abandon(&mut self, batch: &SealedBatch) {
        match batch.base_sequence {
            Some(_) if batch.may_be_written => self.report(SequenceProblem::Unresolved),
            Some(_) => self.mark_unwritten(&batch.order),
            None => {}
        }
    }

    /// Records that a batch failed without being written. Earlier batches may have been written.
    pub(super) fn mark_unwritten(&mut self, order: &BatchOrder) {
        let is_last = !self.has_outstanding_before(order);
        self.report(if is_last { SequenceProblem::Gap } else { SequenceProblem::Unresolved });
    }

    pub(super) fn has_outstanding_before(&self, order: &BatchOrder) -> bool {
        let in_flight = self.in_flight.iter().map(|batch| &batch.order);
        let mut open = in_flight.chain(self.retries.iter().map(|batch| &batch.order));
        open.any(|other| other < order)
    }

    /// Returns whether the partition needs a newer epoch than that of `identity`. Also resolves
    /// failed batches once all other batches have completed.
    pub(super) fn needs_new_epoch(&mut self, identity: Option<ProducerIdentity>) -> bool {
        let Some(identity) = identity else { return false };
        let is_complete = self.retries.is_empty() && self.in_flight.is_empty();
        if self.problem == Some(SequenceProblem::Unresolved) && is_complete {
            // If the broker accepted a later sequence number, it must have the failed batch too.
            self.problem = (!self.sequences.is_complete()).then_some(SequenceProblem::Gap);
        }
        self.problem == Some(SequenceProblem::Gap) && !self.sequences.is_stale(identity)
    }

    /// Returns whether the first batch can be sent, renumbering the queued retries for `identity`
    /// if necessary.
    pub(super) fn prepare_to_send(&mut self, identity: Option<ProducerIdentity>) -> bool {
        let Some(identity) = identity else { return true };
        let is_stale = self.sequences.is_stale(identity);
        match self.problem {
            Some(SequenceProblem::Unresolved) => return !self.retries.is_empty(),
            Some(SequenceProblem::Gap) if !is_stale || !self.in_flight.is_empty() => return false,
            // Batches keep their sequence numbers until they complete.
            None if !is_stale || !self.retries.is_empty() => return true,
            None if !self.in_flight.is_empty() => return false,
            Some(SequenceProblem::Gap) | None => {}
        }
        self.problem = None;
        self.recently_sent.clear();
        self.sequences.restart(identity);
        for batch in &mut self.retries {
            let first = self.sequences.take(batch.count);
            batch.renumber(identity, first);
        }
        true
    }

    pub(super) fn front_size(&self) -> usize {
        match self.retries.front() {
            Some(sealed) => sealed.bytes.len(),
            None => self.open.front().map_or(0, OpenBatch::size),
        }
    }

    pub(super) fn take(
        &mut self,
        order: u64,
        identity: Option<ProducerIdentity>,
    ) -> Result<SealedBatch, (Arc<BatchCompletion>, BuildError)> {
        if let Some(sealed) = self.retries.pop_front() {
            return Ok(sealed);
        }
        let open = self.open.pop_front().expect("the queue has a ready batch");
        let numbers = identity.map(|identity| (identity, self.sequences.take(open.count())));
        open.seal(BatchOrder::new(order), numbers)
    }

    pub(super) fn add_in_flight(&mut self, batch: &SealedBatch, delivery_timeout: Millis) {
        if batch.base_sequence.is_some() && !self.recently_sent.contains(&batch.order) {
            if self.recently_sent.len() == IDEMPOTENT_IN_FLIGHT_MAX {
                self.recently_sent.pop_front();
            }
            self.recently_sent.push_back(batch.order.clone());
        }
        self.in_flight.push(InFlightBatch {
            order: batch.order.clone(),
            expires_at: batch.created_at.saturating_add(delivery_timeout),
            count: batch.count,
            completion: Arc::clone(&batch.completion),
        });
    }

    pub(super) fn remove_in_flight(&mut self, order: &BatchOrder) {
        self.in_flight.retain(|batch| batch.order != *order);
    }
}
