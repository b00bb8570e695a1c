//! A contiguous range of records with the same state.

use std::sync::Arc;

use ottla_time::MonotonicTime;

use crate::dead_letters::DeadLetterCause;
use crate::storage::StoredState;

/// A range of records that ends at `last`. Its first offset is its key in the window.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Run {
    pub last: i64,
    pub state: RecordState,
    /// The delivery count.
    pub deliveries: i16,
    /// Length of the range in which these records were first delivered or loaded.
    pub range_records: i64,
    /// Whether these records have a change that still needs to be written.
    pub is_unsaved: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RecordState {
    /// Can be acquired, either immediately or starting at the time `from`.
    Available {
        from: Option<MonotonicTime>,
    },
    Acquired(Lock),
    Acknowledged,
    /// Waiting for its dead-letter record to be written.
    Archiving(DeadLetterCause),
    Archived,
}

/// The outcome of a delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeliveryOutcome {
    Available,
    Acknowledged,
    Archiving(DeadLetterCause),
    /// Archived without a dead-letter record.
    Dropped(DeadLetterCause),
    Archived,
}

impl DeliveryOutcome {
    fn stored(self) -> StoredState {
        match self {
            Self::Available => StoredState::Available,
            Self::Acknowledged => StoredState::Acknowledged,
            Self::Archiving(_) => StoredState::Archiving,
            Self::Dropped(_) | Self::Archived => StoredState::Archived,
        }
    }
}

/// An acquisition lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Lock {
    pub member: Arc<str>,
    /// The expiration time, or `None` if the lock has ended while an acknowledgment is being
    /// written.
    pub until: Option<MonotonicTime>,
    pub outcome: Option<PendingAcknowledgement>,
}

/// An acknowledgment that has not been persisted yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PendingAcknowledgement {
    pub ending: DeliveryOutcome,
    /// Sequence number of the write that carries it.
    pub write: u64,
}

impl Run {
    /// Creates a run of records that have never been delivered.
    pub fn fresh(last: i64) -> Self {
        Self { state: RecordState::Available { from: None }, ..Self::gap(last) }
    }

    /// Creates a run of offsets that contain no records.
    pub fn gap(last: i64) -> Self {
        Self {
            last,
            state: RecordState::Archived,
            deliveries: 0,
            range_records: 0,
            is_unsaved: false,
        }
    }

    /// Returns true if the run is in a terminal state.
    pub fn is_done(&self) -> bool {
        matches!(self.state, RecordState::Acknowledged | RecordState::Archived)
    }

    /// Returns true if the run is in a terminal state, or will be once its write succeeds.
    pub fn is_delivered(&self) -> bool {
        let outcome = match &self.state {
            RecordState::Acquired(lock) => lock.outcome,
            _ => None,
        };
        let ending = outcome.map(|outcome| outcome.ending);
        self.is_done()
            || matches!(
                ending,
                Some(
                    DeliveryOutcome::Acknowledged
                        | DeliveryOutcome::Dropped(_)
                        | DeliveryOutcome::Archived
                )
            )
    }

    /// Returns the state and delivery count to persist, or `None` if no delivery has ended yet.
    pub fn stored(&self) -> Option<(StoredState, i16)> {
        let stored = match &self.state {
            RecordState::Available { .. } => (StoredState::Available, self.deliveries),
            RecordState::Acknowledged => (StoredState::Acknowledged, self.deliveries),
            RecordState::Archiving(_) => (StoredState::Archiving, self.deliveries),
            RecordState::Archived => (StoredState::Archived, self.deliveries),
            RecordState::Acquired(lock) => match lock.outcome {
                Some(outcome) => (outcome.ending.stored(), self.deliveries),
                // A delivery is counted only once it has ended.
                None => (StoredState::Available, self.deliveries - 1),
            },
        };
        (stored != (StoredState::Available, 0)).then_some(stored)
    }

    /// Returns true if the runs differ only in their offset range.
    pub fn has_same_state(&self, other: &Self) -> bool {
        self.deliveries == other.deliveries
            && self.range_records == other.range_records
            && self.is_unsaved == other.is_unsaved
            && self.state == other.state
    }
}
