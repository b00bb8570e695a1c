//! A producer with its transaction and its unacknowledged batches.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use ottla_time::MonotonicMillis;
use ottla_wire::records::ProducerIdAndEpoch;

use super::partition_log::ProducerBatch;

/// A transaction's number in this simulation.
pub(super) type Tag = u64;

/// Maximum number of in-flight batches, which equals the number of batches that a log retains per
/// producer for deduplication.
const IN_FLIGHT_MAX: i32 = 5;

/// A producer's open transaction.
#[derive(Clone, Debug)]
pub(super) struct OpenTransaction {
    pub(super) tag: Tag,
    /// Targets that the transaction has written to. All of them are registered with the transaction
    /// coordinator.
    pub(super) added: BTreeSet<usize>,
    /// The requested outcome (true for commit), until it is acknowledged.
    pub(super) ending: Option<bool>,
}

/// A producer's sequence numbers and unacknowledged batches for one partition.
#[derive(Clone, Debug, Default)]
pub(super) struct Sender {
    next_sequence: i32,
    pub(super) unacknowledged: VecDeque<ProducerBatch>,
}

impl Sender {
    pub(super) fn has_room(&self) -> bool {
        // As in Kafka, a log with no state for the producer accepts any initial sequence number, so
        // no batch may overtake the first.
        let follows = |oldest: &ProducerBatch| {
            oldest.sequence > 0 && self.next_sequence - oldest.sequence < IN_FLIGHT_MAX
        };
        self.unacknowledged.front().is_none_or(follows)
    }

    pub(super) fn add(
        &mut self,
        producer: ProducerIdAndEpoch,
        message: u64,
        is_transactional: bool,
    ) -> ProducerBatch {
        let sent =
            ProducerBatch { producer, sequence: self.next_sequence, is_transactional, message };
        self.next_sequence += 1;
        self.unacknowledged.push_back(sent);
        sent
    }

    pub(super) fn is_oldest(&self, sent: &ProducerBatch) -> bool {
        self.unacknowledged.front().is_some_and(|oldest| oldest.message == sent.message)
    }

    pub(super) fn waits_for(&self, sent: &ProducerBatch) -> bool {
        self.unacknowledged.iter().any(|waiting| waiting.message == sent.message)
    }

    pub(super) fn acknowledge(&mut self, sent: &ProducerBatch) {
        self.unacknowledged.retain(|waiting| waiting.message != sent.message);
    }
}

#[derive(Debug)]
pub(super) struct Producer {
    /// The transactional ID, or `None` for an idempotent-only producer.
    pub(super) id: Option<u64>,
    /// The incarnation number, which is unique across all producers.
    pub(super) incarnation: u64,
    pub(super) producer: Option<ProducerIdAndEpoch>,
    /// The producer ID and epoch from before a recoverable error (KIP-360).
    pub(super) expected: Option<ProducerIdAndEpoch>,
    /// Set if the producer keeps running even though another producer owns its transactional ID.
    pub(super) is_fenced: bool,
    pub(super) open: Option<OpenTransaction>,
    pub(super) senders: BTreeMap<usize, Sender>,
    pub(super) asleep_until: MonotonicMillis,
    /// Set after resuming a prepared transaction. The previous producer can still write to the
    /// transaction's partitions until they receive the marker (KIP-939), so it is considered fenced
    /// only from the next transaction.
    pub(super) took_over: bool,
}

impl Producer {
    pub(super) fn new(id: Option<u64>, incarnation: u64) -> Self {
        Self {
            id,
            incarnation,
            producer: None,
            expected: None,
            is_fenced: false,
            open: None,
            senders: BTreeMap::new(),
            asleep_until: MonotonicMillis::ZERO,
            took_over: false,
        }
    }

    /// Restarts the application.
    pub(super) fn restart(&mut self, incarnation: u64) {
        *self = Self { asleep_until: self.asleep_until, ..Self::new(self.id, incarnation) };
    }

    /// Switches to a new producer ID or epoch and resets the sequence numbers to 0.
    pub(super) fn begin(&mut self, producer: ProducerIdAndEpoch) {
        if self.producer != Some(producer) {
            self.senders.clear();
        }
        self.producer = Some(producer);
        self.expected = None;
    }

    /// Returns a partition that has an unacknowledged batch, if any.
    pub(super) fn waits_for(&self) -> Option<usize> {
        let waits = |(_, sender): &(&usize, &Sender)| !sender.unacknowledged.is_empty();
        self.senders.iter().find(waits).map(|(partition, _)| *partition)
    }
}
