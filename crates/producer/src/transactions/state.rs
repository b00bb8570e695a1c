//! The states of a transactional producer, named as in the Java client.

/// Transactional producer state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// `init_transactions` has not been called, or was rejected.
    Uninitialized,
    /// Waiting for a producer ID or a new epoch.
    Initializing,
    /// No transaction is open.
    Ready,
    /// A transaction is open.
    InTransaction,
    /// `commit_transaction` was called.
    Committing,
    /// `abort_transaction` was called.
    Aborting,
    /// The transaction must be aborted.
    AbortableError,
    /// The producer must be closed.
    FatalError,
}

impl State {
    #[cfg(test)]
    pub(super) const ALL: [State; 8] = [
        State::Uninitialized,
        State::Initializing,
        State::Ready,
        State::InTransaction,
        State::Committing,
        State::Aborting,
        State::AbortableError,
        State::FatalError,
    ];

    /// Returns the name that the Java client uses in its messages.
    pub(super) const fn name(self) -> &'static str {
        match self {
            State::Uninitialized => "UNINITIALIZED",
            State::Initializing => "INITIALIZING",
            State::Ready => "READY",
            State::InTransaction => "IN_TRANSACTION",
            State::Committing => "COMMITTING_TRANSACTION",
            State::Aborting => "ABORTING_TRANSACTION",
            State::AbortableError => "ABORTABLE_ERROR",
            State::FatalError => "FATAL_ERROR",
        }
    }

    /// Returns whether the transition to `next` is valid.
    pub(super) const fn may_become(self, next: State) -> bool {
        use State::*;
        match next {
            Uninitialized => matches!(self, Ready | AbortableError),
            Initializing => matches!(self, Uninitialized | Committing | Aborting),
            Ready => matches!(self, Initializing | Committing | Aborting),
            InTransaction => matches!(self, Ready),
            Committing => matches!(self, InTransaction),
            Aborting => matches!(self, InTransaction | AbortableError),
            AbortableError => {
                matches!(self, Initializing | InTransaction | Committing | AbortableError)
            }
            FatalError => true,
        }
    }
}
