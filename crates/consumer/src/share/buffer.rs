//! Buffers fetched records until a poll returns them, and tracks the age of their locks. Performs
//! no I/O.
//!
//! Each broker returns up to `max.poll.records`, but a poll returns only that many in total. The
//! time that the remaining records spend in the buffer must not reduce the application's processing
//! time, so each poll first renews aging locks.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::acknowledgements::{AckRange, RecordOrigin};
use super::acquired::Decoder;
use super::record::{AcknowledgeType, ShareRecord};

/// A lock is renewed once its age exceeds the lock duration divided by this value.
const RENEWAL_DIVISOR: u32 = 10;

/// A partition's buffered records.
#[derive(Debug)]
pub(super) struct AcquiredPartition {
    pub(super) origin: RecordOrigin,
    pub(super) records: Records,
    pub(super) lock: Lock,
}

/// A partition's acquired records that the application does not currently hold.
#[derive(Debug)]
pub(super) enum Records {
    /// Records that are still in their batches.
    Fetched(Box<Decoder>),
    /// Records that the application has renewed, in offset order.
    Renewed(Vec<ShareRecord>),
}

impl Records {
    /// Returns acknowledgements of type `kind` for all of the offsets.
    pub(super) fn ack_ranges(&self, kind: AcknowledgeType) -> Vec<AckRange> {
        match self {
            Self::Fetched(decoder) => decoder.ack_ranges(kind),
            Self::Renewed(records) => {
                let mut acks = Vec::new();
                for offset in records.iter().map(|record| record.offset) {
                    AckRange { first_offset: offset, last_offset: offset, kind: Some(kind) }
                        .append_to(&mut acks);
                }
                acks
            }
        }
    }
}

/// The age of the locks on a set of records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Lock {
    /// When the response that granted or renewed the locks arrived.
    pub(super) since: Instant,
    /// The value of [`RecordBuffer::turn`] at the last renewal attempt. Only one attempt is made per
    /// turn. Otherwise an application that polls rarely would keep renewing and never get records.
    pub(super) renewed_in: Option<u64>,
}

/// The record buffer. It holds at most one response per broker, because nothing is fetched until it
/// is empty.
#[derive(Debug, Default)]
pub(super) struct RecordBuffer {
    queue: VecDeque<AcquiredPartition>,
    /// The number of times that records were handed to the application.
    turn: u64,
}

impl RecordBuffer {
    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub(super) fn turn(&self) -> u64 {
        self.turn
    }

    pub(super) fn push_back(&mut self, acquired: AcquiredPartition) {
        self.queue.push_back(acquired);
    }

    pub(super) fn push_front(&mut self, acquired: AcquiredPartition) {
        self.queue.push_front(acquired);
    }

    pub(super) fn retain(&mut self, is_kept: impl FnMut(&AcquiredPartition) -> bool) {
        self.queue.retain(is_kept);
    }

    pub(super) fn clear(&mut self) {
        self.queue.clear();
    }

    /// Removes the records whose locks need renewing.
    pub(super) fn take_aged(
        &mut self,
        lock_timeout: Duration,
        now: Instant,
    ) -> Vec<AcquiredPartition> {
        let mut aged = Vec::new();
        for mut acquired in std::mem::take(&mut self.queue) {
            let lock = &mut acquired.lock;
            if lock.renewed_in != Some(self.turn)
                && now.duration_since(lock.since) > lock_timeout / RENEWAL_DIVISOR
            {
                lock.renewed_in = Some(self.turn);
                aged.push(acquired);
            } else {
                self.queue.push_back(acquired);
            }
        }
        aged
    }

    /// Removes the next records for the application.
    pub(super) fn pop(&mut self) -> Option<AcquiredPartition> {
        let next = self.queue.pop_front()?;
        self.turn += 1;
        Some(next)
    }
}
