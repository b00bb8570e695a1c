//! Sequence numbers, which brokers use to detect duplicates. Performs no I/O.
//!
//! Each partition numbers its records under an identity, which consists of the producer ID and
//! epoch. When a gap cannot be filled, the producer bumps the epoch. Each partition then restarts
//! at 0 once all of its batches with old sequence numbers have completed.

use ottla_wire::records::{decrement_sequence, increment_sequence};

use super::batch::Millis;
use super::config::IDEMPOTENT_IN_FLIGHT_MAX;

/// Maximum forward distance at which a sequence number is considered later. Beyond that, it is
/// considered earlier because of wraparound.
const AHEAD_MAX: i32 = 1 << 30;

/// After this long without records, the leader may have restarted or changed unnoticed.
const IDLE_MAX: Millis = 1000;

/// Producer ID and epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ProducerIdentity {
    pub(super) producer_id: i64,
    pub(super) epoch: i16,
}

impl ProducerIdentity {
    /// Returns the identity with the next epoch, or `None` if the epoch is exhausted.
    pub(super) fn next(self) -> Option<ProducerIdentity> {
        let epoch = self.epoch.checked_add(1)?;
        Some(ProducerIdentity { epoch, ..self })
    }
}

/// A partition's sequence numbers.
#[derive(Debug, Default)]
pub(super) struct Sequences {
    identity: Option<ProducerIdentity>,
    next: i32,
    /// The last acknowledged sequence number.
    acknowledged: Option<i32>,
    /// The broker to which the last batch was sent.
    leader: Option<i32>,
    last_sent_at: Millis,
    /// Whether a batch was acknowledged since the last failed attempt, leader change or idle period.
    is_known_to_leader: bool,
}

impl Sequences {
    /// Returns true if the sequences belong to another identity.
    pub(super) fn is_stale(&self, identity: ProducerIdentity) -> bool {
        self.identity != Some(identity)
    }

    /// Returns the maximum number of in-flight batches, which is 1 until the leader acknowledges one.
    /// A broker accepts any initial sequence number from an unknown producer, so if it rejected the
    /// first batch and accepted the second, the first could never be written.
    pub(super) fn in_flight_max(&self) -> usize {
        match (self.identity, self.is_known_to_leader) {
            (None, _) => usize::MAX,
            (Some(_), false) => 1,
            (Some(_), true) => IDEMPOTENT_IN_FLIGHT_MAX,
        }
    }

    /// Returns true if the last batch with sequence numbers was sent to another broker.
    pub(super) fn is_new_leader(&self, leader: i32) -> bool {
        self.identity.is_some() && self.leader != Some(leader)
    }

    /// Records the sending of a batch whose first record arrived at `created_at`. A new leader does
    /// not know this producer if the producer's records were deleted before it replicated them.
    pub(super) fn on_sent(&mut self, leader: i32, created_at: Millis, now: Millis) {
        let was_idle = created_at.saturating_sub(self.last_sent_at) > IDLE_MAX;
        if was_idle || self.is_new_leader(leader) {
            self.is_known_to_leader = false;
        }
        self.leader = Some(leader);
        self.last_sent_at = now;
    }

    /// Records a failed attempt. The leader may have restarted, and then forgets the producers
    /// whose records were deleted.
    pub(super) fn on_retry(&mut self) {
        self.is_known_to_leader = false;
    }

    /// Starts at 0 under `identity`.
    pub(super) fn restart(&mut self, identity: ProducerIdentity) {
        *self = Self { identity: Some(identity), ..Self::default() };
    }

    /// Allocates sequence numbers for `count` records and returns the first.
    pub(super) fn take(&mut self, count: i32) -> i32 {
        let first = self.next;
        self.next = increment_sequence(first, count);
        first
    }

    /// Marks `count` records starting at `first` as written. Acknowledgements of retried batches
    /// may arrive late.
    pub(super) fn acknowledge(&mut self, first: i32, count: i32) {
        let last = increment_sequence(first, count - 1);
        let is_ahead = |known: i32| (last.wrapping_sub(known) & i32::MAX) < AHEAD_MAX;
        if self.acknowledged.is_none_or(is_ahead) {
            self.acknowledged = Some(last);
        }
        self.is_known_to_leader = true;
    }

    /// Returns whether the last allocated sequence number has been acknowledged.
    pub(super) fn is_complete(&self) -> bool {
        match self.acknowledged {
            None => self.next == 0,
            Some(last) => decrement_sequence(self.next, 1) == last,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counting_wraps_and_restarts() {
        let first = ProducerIdentity { producer_id: 7, epoch: 0 };
        let mut sequences = Sequences::default();
        assert!(sequences.is_stale(first));
        sequences.restart(first);
        assert_eq!((sequences.take(3), sequences.take(2), sequences.take(1)), (0, 3, 5));
        assert_eq!(sequences.in_flight_max(), 1);
        sequences.acknowledge(0, 3);
        assert_eq!(sequences.in_flight_max(), IDEMPOTENT_IN_FLIGHT_MAX);
        assert!(!sequences.is_complete());
        sequences.acknowledge(3, 3);
        assert!(sequences.is_complete());
        sequences.next = i32::MAX;
        sequences.acknowledged = Some(i32::MAX - 1);
        assert_eq!((sequences.take(2), sequences.take(1)), (i32::MAX, 1));
        sequences.acknowledge(i32::MAX, 2);
        assert!(!sequences.is_complete());
        sequences.acknowledge(1, 1);
        assert!(sequences.is_complete());
        sequences.acknowledge(i32::MAX - 4, 5);
        assert!(sequences.is_complete(), "a stale acknowledgement has no effect");
        let second = first.next().expect("the epoch is not exhausted");
        assert!(sequences.is_stale(second));
        sequences.restart(second);
        assert_eq!(sequences.take(1), 0);
        assert_eq!(ProducerIdentity { producer_id: 7, epoch: i16::MAX }.next(), None);
    }
}
