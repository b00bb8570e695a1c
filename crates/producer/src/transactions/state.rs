//! The states of a transactional producer, named as in the Java client.

/// Transactional producer state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TransactionState {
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

impl TransactionState {
    #[cfg(test)]
    pub(super) const ALL: [TransactionState; 8] = [
        TransactionState::Uninitialized,
        TransactionState::Initializing,
        TransactionState::Ready,
        TransactionState::InTransaction,
        TransactionState::Committing,
        TransactionState::Aborting,
        TransactionState::AbortableError,
        TransactionState::FatalError,
    ];

    /// Returns the name that the Java client uses in its messages.
    pub(super) const fn name(self) -> &'static str {
        match self {
            TransactionState::Uninitialized => "UNINITIALIZED",
            TransactionState::Initializing => "INITIALIZING",
            TransactionState::Ready => "READY",
            TransactionState::InTransaction => "IN_TRANSACTION",
            TransactionState::Committing => "COMMITTING_TRANSACTION",
            TransactionState::Aborting => "ABORTING_TRANSACTION",
            TransactionState::AbortableError => "ABORTABLE_ERROR",
            TransactionState::FatalError => "FATAL_ERROR",
        }
    }

    /// Returns whether the transition to `next` is valid.
    pub(super) const fn can_transition_to(self, next: TransactionState) -> bool {
        use TransactionState::*;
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
