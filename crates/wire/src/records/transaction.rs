//! Producer identities and transaction outcomes, as recorded in batches.
use super::EndTransactionMarker;

/// A producer ID and epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProducerIdAndEpoch {
    /// The producer ID.
    pub producer_id: i64,
    /// The producer epoch.
    pub producer_epoch: i16,
}

impl ProducerIdAndEpoch {
    /// The value that responses use for "no producer".
    pub const NONE: Self = Self { producer_id: -1, producer_epoch: -1 };
}

/// A completed transaction, as described by its marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct EndedTransaction {
    /// The transaction's producer.
    pub producer: ProducerIdAndEpoch,
    /// True for a committed transaction, false for an aborted one.
    pub is_commit: bool,
    /// The transaction coordinator epoch.
    pub coordinator_epoch: i32,
    /// The `transaction.version` with which the transaction ended. It determines how the log
    /// validates the producer epoch.
    pub transaction_version: i16,
}

impl EndedTransaction {
    /// Returns the transaction's commit or abort marker.
    #[must_use]
    pub fn marker(&self) -> EndTransactionMarker {
        let Self { is_commit, coordinator_epoch, .. } = *self;
        EndTransactionMarker { is_commit, coordinator_epoch }
    }
}
