//! Fetched records that wait for a poll, while their locks run. Pure.
//!
//! Each broker answers with up to `max.poll.records`, and a poll returns only that many in total. The time for which the
//! others wait must not be charged to the application, so each poll first renews the locks that have aged.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::acknowledgements::{Decision, Origin};
use super::acquired::Decoder;
use super::record::{AcknowledgeType, ShareRecord};

/// A lock is renewed once it has lost one in this many parts of its duration.
const RENEWAL_DIVISOR: u32 = 10;

/// Records of one partition that wait for a poll.
#[derive(Debug)]
pub(super) struct Acquired {
    pub(super) origin: Origin,
    pub(super) records: Records,
    pub(super) lock: Lock,
}

/// Acquired records of one partition that the application does not have.
#[derive(Debug)]
pub(super) enum Records {
    /// Records that are still in their batches.
    Fetched(Box<Decoder>),
    /// Records that the application has renewed, in the order of their offsets.
    Renewed(Vec<ShareRecord>),
}

impl Records {
    /// The same decision for all of their offsets.
    pub(super) fn decisions(&self, kind: AcknowledgeType) -> Vec<Decision> {
        match self {
            Self::Fetched(decoder) => decoder.decisions(kind),
            Self::Renewed(records) => {
                let mut decisions = Vec::new();
                for offset in records.iter().map(|record| record.offset) {
                    Decision { first_offset: offset, last_offset: offset, kind: Some(kind) }
                        .append_to(&mut decisions);
                }
                decisions
            }
        }
    }
}

/// The age of the locks of some records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Lock {
    /// The arrival of the response that granted or renewed them.
    pub(super) since: Instant,
    /// [`Waiting::turn`] at the last attempt to renew them. There is one attempt per turn, or an application that polls
    /// rarely would only ever renew.
    pub(super) renewed_in: Option<u64>,
}

/// At most one response of each broker: nothing is fetched while records wait here.
#[derive(Debug, Default)]
pub(super) struct Waiting {
    queue: VecDeque<Acquired>,
    /// The number of times that records were handed to the application.
    turn: u64,
}

impl Waiting {
    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub(super) fn turn(&self) -> u64 {
        self.turn
    }

    pub(super) fn push_back(&mut self, acquired: Acquired) {
        self.queue.push_back(acquired);
    }

    pub(super) fn push_front(&mut self, acquired: Acquired) {
        self.queue.push_front(acquired);
    }

    pub(super) fn retain(&mut self, is_kept: impl FnMut(&Acquired) -> bool) {
        self.queue.retain(is_kept);
    }

    pub(super) fn clear(&mut self) {
        self.queue.clear();
    }

    /// Removes the records whose locks need a renewal.
    pub(super) fn take_aged(&mut self, lock_timeout: Duration, now: Instant) -> Vec<Acquired> {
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
    pub(super) fn pop(&mut self) -> Option<Acquired> {
        let next = self.queue.pop_front()?;
        self.turn += 1;
        Some(next)
    }
}
