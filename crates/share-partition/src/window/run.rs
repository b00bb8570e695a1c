//! Neighbouring records with the same state.

use std::sync::Arc;
use std::time::Duration;

use crate::dead_letters::Cause;
use crate::storage::StoredState;

/// Records from a first offset, the key of the run, to a last one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Run {
    pub last: i64,
    pub state: State,
    /// The number of times that these records were given out.
    pub deliveries: i16,
    /// The length of the range in which they were given out first, or loaded.
    pub range_records: i64,
    /// True while the stored state lacks a change of these records.
    pub is_unsaved: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// Can be acquired, at once or from a time on.
    Available {
        from: Option<Duration>,
    },
    Acquired(Lock),
    Acknowledged,
    /// Given up; waits for its dead letter.
    Archiving(Cause),
    Archived,
}

/// The end of a delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    Available,
    Acknowledged,
    Archiving(Cause),
    Archived,
}

impl Ending {
    fn stored(self) -> StoredState {
        match self {
            Self::Available => StoredState::Available,
            Self::Acknowledged => StoredState::Acknowledged,
            Self::Archiving(_) => StoredState::Archiving,
            Self::Archived => StoredState::Archived,
        }
    }
}

/// A member's hold on records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Lock {
    pub member: Arc<str>,
    /// `None` once the time is over and only a write decides.
    pub until: Option<Duration>,
    pub outcome: Option<Outcome>,
}

/// A member's acknowledgement, not stored yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Outcome {
    pub ending: Ending,
    /// Number of the write that carries it.
    pub write: u64,
}

impl Run {
    /// Records that were never given out.
    pub fn fresh(last: i64) -> Self {
        Self { state: State::Available { from: None }, ..Self::gap(last) }
    }

    /// Offsets without records.
    pub fn gap(last: i64) -> Self {
        Self { last, state: State::Archived, deliveries: 0, range_records: 0, is_unsaved: false }
    }

    /// True when the run needs nothing more.
    pub fn is_done(&self) -> bool {
        matches!(self.state, State::Acknowledged | State::Archived)
    }

    /// True when the run is done, or will be once its write has succeeded.
    pub fn is_delivered(&self) -> bool {
        let outcome = match &self.state {
            State::Acquired(lock) => lock.outcome,
            _ => None,
        };
        let ending = outcome.map(|outcome| outcome.ending);
        self.is_done() || matches!(ending, Some(Ending::Acknowledged | Ending::Archived))
    }

    /// The stored state of these records; `None` for those that were never given back.
    pub fn stored(&self) -> Option<(StoredState, i16)> {
        let stored = match &self.state {
            State::Available { .. } => (StoredState::Available, self.deliveries),
            State::Acknowledged => (StoredState::Acknowledged, self.deliveries),
            State::Archiving(_) => (StoredState::Archiving, self.deliveries),
            State::Archived => (StoredState::Archived, self.deliveries),
            State::Acquired(lock) => match lock.outcome {
                Some(outcome) => (outcome.ending.stored(), self.deliveries),
                // A delivery counts once it has ended.
                None => (StoredState::Available, self.deliveries - 1),
            },
        };
        (stored != (StoredState::Available, 0)).then_some(stored)
    }

    /// True when only the range differs.
    pub fn equals(&self, other: &Self) -> bool {
        self.deliveries == other.deliveries
            && self.range_records == other.range_records
            && self.is_unsaved == other.is_unsaved
            && self.state == other.state
    }
}
