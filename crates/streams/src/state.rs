//! Instance and thread lifecycle states.

use std::fmt;

/// [`KafkaStreams`](crate::KafkaStreams) state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum State {
    /// Not started yet.
    Created,
    /// Tasks are being assigned or restored.
    Rebalancing,
    /// All threads are processing their tasks.
    Running,
    /// Closing.
    PendingShutdown,
    /// Closed.
    NotRunning,
    /// Closing after a failure.
    PendingError,
    /// Closed after a failure.
    Error,
}

impl State {
    /// Returns true if Kafka Streams allows the transition from this state to `next`.
    pub fn can_become(self, next: State) -> bool {
        match self {
            Self::Created => matches!(next, Self::Rebalancing | Self::PendingShutdown),
            Self::Rebalancing => {
                matches!(next, Self::Running | Self::PendingShutdown | Self::PendingError)
            }
            Self::Running => matches!(
                next,
                Self::Rebalancing | Self::Running | Self::PendingShutdown | Self::PendingError
            ),
            Self::PendingShutdown => next == Self::NotRunning,
            Self::PendingError => next == Self::Error,
            Self::NotRunning | Self::Error => false,
        }
    }

    /// True while tasks are running or about to run.
    pub fn is_running_or_rebalancing(self) -> bool {
        matches!(self, Self::Running | Self::Rebalancing)
    }

    /// Returns true once the instance has shut down.
    pub fn has_completed_shutdown(self) -> bool {
        matches!(self, Self::NotRunning | Self::Error)
    }

    /// Derives the next state from the thread states. Returns `None` if it is unchanged.
    pub(crate) fn after_threads(self, threads: &[ThreadState]) -> Option<State> {
        if !self.is_running_or_rebalancing() {
            return None;
        }
        let mut alive = threads.iter().filter(|state| **state != ThreadState::Dead);
        let next = if alive.all(|state| *state == ThreadState::Running) {
            Self::Running
        } else {
            Self::Rebalancing
        };
        (next != self).then_some(next)
    }
}

/// Kafka's name for the state, such as `PENDING_SHUTDOWN`.
impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Created => "CREATED",
            Self::Rebalancing => "REBALANCING",
            Self::Running => "RUNNING",
            Self::PendingShutdown => "PENDING_SHUTDOWN",
            Self::NotRunning => "NOT_RUNNING",
            Self::PendingError => "PENDING_ERROR",
            Self::Error => "ERROR",
        })
    }
}

/// Stream thread state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ThreadState {
    /// Has no tasks yet, or is waiting for them to be restored.
    Starting,
    Running,
    Dead,
}

/// Kafka's name for the state.
impl fmt::Display for ThreadState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Starting => "PARTITIONS_ASSIGNED",
            Self::Running => "RUNNING",
            Self::Dead => "DEAD",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instances_run_once_all_live_threads_do() {
        use ThreadState::{Dead, Running, Starting};
        let after = |threads: &[ThreadState]| State::Rebalancing.after_threads(threads);
        assert_eq!(after(&[Running, Starting]), None);
        assert_eq!(after(&[Running, Dead, Running]), Some(State::Running));
        assert_eq!(State::Running.after_threads(&[Running, Starting]), Some(State::Rebalancing));
        assert_eq!(State::PendingShutdown.after_threads(&[Running]), None);
    }

    #[test]
    fn closed_instances_stay_closed() {
        let all = [State::Created, State::Rebalancing, State::Running, State::PendingShutdown];
        assert!(all.into_iter().all(|next| !State::NotRunning.can_become(next)));
        assert!(State::Created.can_become(State::PendingShutdown));
        assert!(!State::Created.can_become(State::Running));
    }
}
