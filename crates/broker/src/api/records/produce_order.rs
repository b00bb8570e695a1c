//! Keeps an idempotent producer's batch from overtaking an earlier one that it must retry.
//!
//! By the time a producer reads a retriable error, its next batches are in flight, and the
//! partition may accept writes again. Kafka's sequence check then gives one of two harmful results:
//!
//! - A log that does not know the producer accepts any sequence. librdkafka takes the success of
//!   the later batch as an acknowledgment of the earlier one, which is lost.
//! - Otherwise, the later batch gets `OUT_OF_ORDER_SEQUENCE_NUMBER`. librdkafka then aborts its
//!   transaction, or bumps its epoch and duplicates the unacknowledged records of all partitions.
//!
//! For each producer and partition, a connection therefore remembers the latest batch that it has
//! not acknowledged. A batch with a higher sequence is *pipelined*. It is appended only if it
//! directly follows the producer's last batch in the log, which proves that no earlier batch is
//! missing. Otherwise it gets a retriable error too.
//!
//! A batch that waits for its replicas counts as unacknowledged, because a leader change can still
//! remove it, and its error may be decided only after later requests have been handled.
//!
//! A batch with an equal or lower sequence is a retry, and gets Kafka's check. Producers retry
//! their oldest batch first, so one that has given up on a batch learns of the gap with its next
//! retry, and no timer is needed.
//!
//! After a leader change, the earlier batch may instead be in flight to another broker. A new leader
//! therefore also makes an unknown producer retry a batch that does not start at sequence 0.
//!
//! The state belongs to the connection because the log, or even the topic, may not exist on this
//! broker yet.

use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::sync::Arc;

use ottla_replicas::{PartitionAppendError, Predecessor};
use ottla_wire::messages::ProduceRequest;
use ottla_wire::messages::produce_request::TopicProduceData;
use ottla_wire::{ErrorCode, Records};
use parking_lot::Mutex;

use super::produce_batch::{BatchHeader, first_header};

/// An entry is kept for at least this many further updates, and a connection has at most twice as
/// many entries. An entry outlives its use if the producer retries at another broker.
const RETAINED_UPDATES: usize = 16_384;

/// The capacity that an empty map keeps.
const IDLE_CAPACITY: usize = 32;

/// A hash of the name or ID by which a request refers to a topic. An unknown topic's name can be
/// very long, so it is not stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct TopicKey(u64);

impl TopicKey {
    pub(super) fn new(topic: &TopicProduceData) -> Self {
        Self(foldhash::quality::FixedState::default().hash_one((&topic.name, topic.topic_id)))
    }
}

/// One producer's writes to one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Writer {
    topic: TopicKey,
    partition: i32,
    producer_id: i64,
}

/// The position of a batch among its producer's batches for a partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct BatchPosition {
    writer: Writer,
    epoch: i16,
    sequence: i32,
}

impl BatchPosition {
    /// Returns `None` unless the batch's producer is idempotent.
    pub(super) fn new(topic: TopicKey, partition: i32, header: &BatchHeader) -> Option<Self> {
        let sender = header.sender?;
        Some(Self {
            writer: Writer { topic, partition, producer_id: sender.producer.producer_id },
            epoch: sender.producer.producer_epoch,
            sequence: sender.base_sequence,
        })
    }

    fn is_after(&self, entry: &Entry) -> bool {
        // Sequences wrap around from `i32::MAX` to 0.
        let distance = self.sequence.wrapping_sub(entry.sequence) & i32::MAX;
        self.epoch == entry.epoch && (1..=i32::MAX / 2).contains(&distance)
    }
}

#[derive(Debug)]
struct Entry {
    epoch: i16,
    sequence: i32,
    /// The value of [`State::updates`] when the entry was written.
    update: usize,
}

#[derive(Debug, Default)]
struct State {
    entries: HashMap<Writer, Entry, foldhash::fast::RandomState>,
    updates: usize,
}

/// The latest batch of each producer and partition that a connection has not acknowledged. Clones
/// share the same state.
#[derive(Clone, Debug, Default)]
pub struct UnacknowledgedBatches(Arc<Mutex<State>>);

impl UnacknowledgedBatches {
    /// Returns what the connection knows about the batch before this one.
    pub(super) fn predecessor(&self, batch: BatchPosition) -> Predecessor {
        match self.0.lock().entries.get(&batch.writer) {
            Some(entry) if batch.is_after(entry) => Predecessor::Unacknowledged,
            Some(entry) if entry.epoch == batch.epoch => Predecessor::Settled,
            _ if batch.sequence == 0 => Predecessor::Settled,
            _ => Predecessor::Unknown,
        }
    }

    /// Records a batch that waits for its acknowledgment or for its retry.
    pub(super) fn insert(&self, batch: BatchPosition) {
        let State { entries, updates } = &mut *self.0.lock();
        if entries.len() >= 2 * RETAINED_UPDATES {
            entries.retain(|_, entry| updates.wrapping_sub(entry.update) < RETAINED_UPDATES);
        }
        *updates = updates.wrapping_add(1);
        let entry = Entry { epoch: batch.epoch, sequence: batch.sequence, update: *updates };
        entries.insert(batch.writer, entry);
    }

    /// Records the result of a batch that does not wait for its acknowledgment.
    pub(super) fn record(&self, batch: BatchPosition, code: ErrorCode) {
        // Producers split a batch that is too large, and send its parts with the same sequences.
        if code.is_retriable() || code == ErrorCode::MessageTooLarge {
            self.insert(batch);
        } else {
            // The final rejection of a pipelined batch does not settle the batch before it.
            self.remove_if(batch, |entry| code == ErrorCode::None || !batch.is_after(entry));
        }
    }

    /// Records the acknowledgment of a batch that has waited. Later batches may still be waiting.
    pub(super) fn acknowledge(&self, batch: BatchPosition) {
        self.remove_if(batch, |entry| {
            entry.epoch == batch.epoch && entry.sequence == batch.sequence
        });
    }

    /// Records an error that an [`Interceptor`](crate::request::Interceptor) returns for all
    /// batches in a request.
    pub fn record_rejection(&self, request: &ProduceRequest, code: ErrorCode) {
        for topic in &request.topic_data {
            let key = TopicKey::new(topic);
            let batches = topic.partition_data.iter().filter_map(|data| {
                let header =
                    first_header(data.records.as_ref().and_then(Records::bytes)?).ok()??;
                BatchPosition::new(key, data.index, &header)
            });
            batches.for_each(|batch| self.record(batch, code));
        }
    }

    fn remove_if(&self, batch: BatchPosition, is_settled: impl FnOnce(&Entry) -> bool) {
        let entries = &mut self.0.lock().entries;
        if entries.get(&batch.writer).is_some_and(is_settled) {
            entries.remove(&batch.writer);
            if entries.is_empty() {
                entries.shrink_to(IDLE_CAPACITY);
            }
        }
    }
}

/// Replaces a sequence error that an earlier batch may have caused. All clients retry after
/// `NOT_ENOUGH_REPLICAS`, and know that the batch was not appended.
pub(super) fn hold_back(
    failure: PartitionAppendError,
    predecessor: Predecessor,
) -> PartitionAppendError {
    let is_held_back = match failure.code {
        ErrorCode::UnknownProducerId => true,
        ErrorCode::OutOfOrderSequenceNumber => predecessor == Predecessor::Unacknowledged,
        _ => false,
    };
    if !is_held_back {
        return failure;
    }
    PartitionAppendError {
        code: ErrorCode::NotEnoughReplicas,
        message: "The batch must be retried, because an earlier one may be missing".to_owned(),
        includes_message: true,
        ..failure
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position(partition: usize, sequence: i32) -> BatchPosition {
        let partition = i32::try_from(partition).unwrap();
        let writer = Writer { topic: TopicKey(1), partition, producer_id: 7 };
        BatchPosition { writer, epoch: 0, sequence }
    }

    fn is_pipelined(batches: &UnacknowledgedBatches, batch: BatchPosition) -> bool {
        batches.predecessor(batch) == Predecessor::Unacknowledged
    }

    #[test]
    fn sequences_are_compared_across_the_wraparound_and_within_an_epoch() {
        let batches = UnacknowledgedBatches::default();
        for (rejected, next, expected) in [
            (0, 1, true),
            (1, 1, false),
            (1, 0, false),
            (i32::MAX, 0, true),
            (i32::MAX - 2, 5, true),
            (5, i32::MAX - 2, false),
        ] {
            batches.record(position(0, rejected), ErrorCode::NotLeaderOrFollower);
            assert_eq!(is_pipelined(&batches, position(0, next)), expected, "{rejected}, {next}");
            assert!(!is_pipelined(&batches, BatchPosition { epoch: 1, ..position(0, next) }));
        }
    }

    #[test]
    fn acknowledged_batches_leave_no_entries() {
        let batches = UnacknowledgedBatches::default();
        batches.insert(position(0, 0));
        batches.insert(position(0, 1));
        batches.acknowledge(position(0, 0));
        assert!(is_pipelined(&batches, position(0, 2)));
        batches.acknowledge(position(0, 1));
        assert!(batches.0.lock().entries.is_empty());
    }

    #[test]
    fn only_the_oldest_entries_are_dropped_at_the_limit() {
        let batches = UnacknowledgedBatches::default();
        for partition in 0..5 * RETAINED_UPDATES {
            batches.insert(position(partition, 0));
            assert!(batches.0.lock().entries.len() <= 2 * RETAINED_UPDATES);
            let oldest_retained = partition.saturating_sub(RETAINED_UPDATES);
            assert!(is_pipelined(&batches, position(oldest_retained, 1)));
        }
    }
}
