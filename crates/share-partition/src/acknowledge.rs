//! Validates and applies members' acknowledgments.

use std::fmt;

use ottla_time::MonotonicTime;

use crate::dead_letters::DeadLetterCause;
use crate::share_partition::SharePartition;
use crate::window::{DeliveryOutcome, PendingAcknowledgement, RecordState};

/// How a member acknowledges a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// There is no record at that offset.
    Gap,
    Accept,
    /// The record should be redelivered.
    Release,
    Reject,
    /// Extends the acquisition lock (KIP-1222).
    Renew,
}

/// An acknowledgment of a contiguous offset range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Acknowledgement {
    pub first_offset: i64,
    pub last_offset: i64,
    pub kind: AcknowledgeType,
}

/// Why an acknowledgment was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcknowledgeError {
    /// The whole range is past the acquired records.
    PastAcquired,
    /// The end of the range is past the acquired records.
    EndPastAcquired,
    /// Nothing is in flight.
    NotFound,
    NotAcquired,
    /// Another member has acquired the records.
    NotOwner,
    /// An earlier acknowledgment is still being persisted.
    InTransition,
    RenewalDisabled,
}

impl fmt::Display for AcknowledgeError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::PastAcquired => {
                "Batch record not found. The first offset in request is past acquired records."
            }
            Self::EndPastAcquired => {
                "Batch record not found. The last offset in request is past acquired records."
            }
            Self::NotFound => {
                "Batch record not found. The request batch offsets are not found in the cache."
            }
            Self::NotAcquired => {
                "The offset cannot be acknowledged. The offset is not acquired."
            }
            Self::NotOwner => "Member is not the owner of batch record",
            Self::InTransition => {
                "The record state is invalid. The acknowledgement of delivery could not be completed."
            }
            Self::RenewalDisabled => "Renewing acquisition locks is not enabled for the group.",
        })
    }
}

impl SharePartition {
    /// Applies a member's acknowledgments atomically. Returns the sequence number of the write that
    /// will persist them, or `None` if there is nothing to persist.
    ///
    /// # Errors
    /// Fails if the member does not currently hold one of the records.
    pub fn acknowledge(
        &mut self,
        member: &str,
        acknowledgements: &[Acknowledgement],
        now: MonotonicTime,
    ) -> Result<Option<u64>, AcknowledgeError> {
        for acknowledgement in acknowledgements {
            self.check(member, acknowledgement)?;
        }
        // A write that is already in progress does not include these acknowledgments.
        let write = self.next_write;
        let mut waits = false;
        for acknowledgement in acknowledgements {
            waits |= self.apply(acknowledgement, write, now);
        }
        self.is_due |= waits;
        Ok(waits.then_some(write))
    }

    fn check(
        &self,
        member: &str,
        acknowledgement: &Acknowledgement,
    ) -> Result<(), AcknowledgeError> {
        let Acknowledgement { first_offset, last_offset, kind } = *acknowledgement;
        let first = first_offset.max(self.window.start());
        if last_offset < first {
            return Ok(());
        }
        if self.window.len() == 0 {
            return Err(AcknowledgeError::NotFound);
        }
        if last_offset >= self.window.end() {
            let is_all_past = first_offset >= self.window.end();
            return Err(if is_all_past {
                AcknowledgeError::PastAcquired
            } else {
                AcknowledgeError::EndPastAcquired
            });
        }
        for (_, run) in self.window.between(first, last_offset) {
            let RecordState::Acquired(lock) = &run.state else {
                return Err(AcknowledgeError::NotAcquired);
            };
            if *lock.member != *member {
                return Err(AcknowledgeError::NotOwner);
            }
            if lock.outcome.is_some() {
                return Err(AcknowledgeError::InTransition);
            }
        }
        match kind {
            AcknowledgeType::Renew if !self.limits.may_renew => {
                Err(AcknowledgeError::RenewalDisabled)
            }
            _ => Ok(()),
        }
    }

    /// Applies one acknowledgment. Returns true if it must be persisted.
    fn apply(&mut self, acknowledgement: &Acknowledgement, write: u64, now: MonotonicTime) -> bool {
        let Acknowledgement { first_offset, last_offset, kind } = *acknowledgement;
        let first = first_offset.max(self.window.start());
        if last_offset < first {
            return false;
        }
        let limits = self.limits;
        self.window.update(first, last_offset, |run| {
            let RecordState::Acquired(lock) = &mut run.state else { return };
            let ending = match kind {
                AcknowledgeType::Renew => {
                    lock.until = Some(now + limits.lock_duration);
                    return;
                }
                AcknowledgeType::Accept => DeliveryOutcome::Acknowledged,
                AcknowledgeType::Release => limits.released(run.deliveries),
                AcknowledgeType::Reject => limits.undeliverable(DeadLetterCause::Rejected),
                AcknowledgeType::Gap => DeliveryOutcome::Archived,
            };
            lock.outcome = Some(PendingAcknowledgement { ending, write });
            run.is_unsaved = true;
        });
        kind != AcknowledgeType::Renew
    }
}
