//! Per-producer state.
use std::collections::VecDeque;

use ottla_ids::{LeaderEpoch, ProducerEpoch};
use ottla_wire::records::{BatchHeader, NO_SEQUENCE, decrement_sequence, increment_sequence};

use super::ActiveProducer;

/// Number of batches retained per producer, which equals its maximum number of in-flight requests.
const RETAINED_BATCHES: usize = 5;

/// Metadata of an appended batch, retained for duplicate detection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BatchMetadata {
    pub(crate) last_sequence: i32,
    pub(crate) last_offset: i64,
    pub(crate) offset_delta: i32,
    pub(crate) timestamp: i64,
}

impl BatchMetadata {
    pub(crate) fn first_offset(&self) -> i64 {
        self.last_offset - i64::from(self.offset_delta)
    }

    fn first_sequence(&self) -> i32 {
        decrement_sequence(self.last_sequence, self.offset_delta)
    }
}

#[derive(Clone, Debug)]
pub(super) struct Producer {
    pub(super) producer_id: i64,
    pub(super) epoch: ProducerEpoch,
    pub(super) coordinator_epoch: LeaderEpoch,
    pub(super) last_timestamp: i64,
    pub(super) transaction_start: Option<i64>,
    /// Last offset of the producer's latest batch or marker, or -1 if the producer is known only
    /// from a snapshot.
    pub(super) newest_offset: i64,
    batches: VecDeque<BatchMetadata>,
}

impl Producer {
    pub(super) fn new(producer_id: i64) -> Producer {
        Producer {
            producer_id,
            epoch: ProducerEpoch::NONE,
            coordinator_epoch: LeaderEpoch::NONE,
            last_timestamp: -1,
            transaction_start: None,
            newest_offset: -1,
            batches: VecDeque::new(),
        }
    }

    /// Applies an appended data batch.
    pub(super) fn add(&mut self, header: &BatchHeader) {
        self.bump(header);
        self.remember(BatchMetadata {
            last_sequence: header.last_sequence(),
            last_offset: header.last_offset(),
            offset_delta: header.last_offset_delta,
            timestamp: header.max_timestamp,
        });
    }

    pub(super) fn remember(&mut self, batch: BatchMetadata) {
        if self.batches.len() == RETAINED_BATCHES {
            self.batches.pop_front();
        }
        self.batches.push_back(batch);
    }

    /// Updates the epoch and timestamp from a batch. A new epoch resets the sequence.
    pub(super) fn bump(&mut self, header: &BatchHeader) {
        if self.epoch != ProducerEpoch(header.producer_epoch) {
            self.batches.clear();
            self.epoch = ProducerEpoch(header.producer_epoch);
        }
        self.last_timestamp = header.max_timestamp;
        self.newest_offset = header.last_offset();
    }

    /// Returns true if there may be batches of `epoch` below `offset` that are not retained here.
    pub(super) fn may_have_earlier(&self, epoch: ProducerEpoch, offset: i64) -> bool {
        self.epoch == epoch
            && self.batches.len() < RETAINED_BATCHES
            && self.batches.front().is_some_and(|first| first.first_offset() < offset)
    }

    /// Prepends batches from `earlier` for as long as their sequences are contiguous.
    pub(super) fn remember_earlier(&mut self, earlier: &Producer) {
        if earlier.epoch != self.epoch {
            return;
        }
        for batch in earlier.batches.iter().rev() {
            let Some(first) = self.batches.front() else { return };
            if batch.last_offset >= first.first_offset() {
                continue;
            }
            let joins = increment_sequence(batch.last_sequence, 1) == first.first_sequence();
            if !joins || self.batches.len() == RETAINED_BATCHES {
                return;
            }
            self.batches.push_front(*batch);
        }
    }

    /// Returns all retained batches except the last, oldest first.
    pub(super) fn earlier(&self) -> impl Iterator<Item = &BatchMetadata> {
        self.batches.range(..self.batches.len().saturating_sub(1))
    }

    pub(super) fn last(&self) -> Option<&BatchMetadata> {
        self.batches.back()
    }

    pub(super) fn last_sequence(&self) -> i32 {
        self.last().map_or(NO_SEQUENCE, |batch| batch.last_sequence)
    }

    /// Returns the retained batch that `header` duplicates, if any.
    pub(super) fn find_duplicate(&self, header: &BatchHeader) -> Option<BatchMetadata> {
        if ProducerEpoch(header.producer_epoch) != self.epoch {
            return None;
        }
        let same = |batch: &&BatchMetadata| {
            batch.first_sequence() == header.base_sequence
                && batch.last_sequence == header.last_sequence()
        };
        self.batches.iter().find(same).copied()
    }

    pub(super) fn describe(&self) -> ActiveProducer {
        ActiveProducer {
            producer_id: self.producer_id,
            producer_epoch: self.epoch,
            last_sequence: self.last_sequence(),
            last_timestamp: self.last_timestamp,
            coordinator_epoch: self.coordinator_epoch,
            current_transaction_start_offset: self.transaction_start.unwrap_or(-1),
        }
    }
}
