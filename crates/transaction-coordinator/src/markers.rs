//! Transaction markers, which record a transaction's outcome in each of its partitions.
//!
//! A transaction ends in two phases. First the coordinator writes a `PrepareCommit` or
//! `PrepareAbort` record. Once that record is committed, the outcome is final, because any later
//! coordinator will load it. Only then may the markers be written, in any order and more than once.
//! When all markers are written, the coordinator records the transaction as complete.
//!
//! Progress in the second phase is not persisted, so all markers are written again after a reload.
//! This is safe because a duplicate marker has no effect, and the producer cannot start another
//! transaction until the current transaction is complete.

use ottla_ids::ProducerEpoch;
use ottla_state_machine::{Decision, Millis, Offset, Token};

use super::coordinator::{SoftChange, SoftStateUpdate, TransactionCoordinator};
use super::request::{Partitions, Response};
use super::state::{MAX_EPOCH, TxnState};

/// The markers to write for a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Markers {
    pub transactional_id: String,
    /// Offset of the prepare record, which uniquely identifies this commit or abort.
    pub prepared_at: Offset,
    pub producer_id: i64,
    pub producer_epoch: ProducerEpoch,
    pub is_commit: bool,
    /// The `transaction.version` under which the transaction ended.
    pub transaction_version: i16,
    /// May be empty, in which case the caller only has to send
    /// [`Body::MarkersWritten`](super::Body::MarkersWritten).
    pub partitions: Partitions,
}

impl TransactionCoordinator {
    /// Returns the markers for all transactions whose prepare record has an offset in `from..to`.
    #[must_use]
    pub fn markers(&self, from: Offset, to: Offset) -> Vec<Markers> {
        if from >= to {
            return Vec::new();
        }
        let decided = self.preparing.range(from..to);
        let markers = decided.filter_map(|(offset, transactional_id)| {
            let transaction = self.find(transactional_id)?;
            Some(Markers {
                transactional_id: transactional_id.clone(),
                prepared_at: *offset,
                producer_id: transaction.producer_id,
                producer_epoch: transaction.producer_epoch,
                is_commit: transaction.state == TxnState::PrepareCommit,
                transaction_version: match transaction.producer_epoch {
                    // The epoch cannot be bumped, so the marker has the same epoch as the
                    // transaction's records.
                    MAX_EPOCH => 0,
                    _ => transaction.client_version,
                },
                partitions: transaction.pending_markers.clone(),
            })
        });
        markers.collect()
    }

    pub(super) fn markers_written(
        &self,
        token: Token,
        transactional_id: String,
        prepared_at: Offset,
        partitions: Partitions,
        now: Millis,
    ) -> Decision<Self> {
        let decision = Decision::answer(token, Response::Done);
        let transaction = self
            .find(&transactional_id)
            .filter(|transaction| transaction.state.is_preparing())
            .filter(|transaction| transaction.recorded_at == prepared_at);
        // Ignore a stale report: the transaction has completed, or the coordinator has been
        // reloaded.
        let Some(transaction) = transaction else { return decision };
        let mut pending_markers = transaction.pending_markers.clone();
        remove(&mut pending_markers, &partitions);
        if pending_markers.is_empty() {
            let mut complete = self.write(&transactional_id, &transaction.completed(now));
            complete.extend(decision);
            return complete;
        }
        let updates =
            vec![SoftStateUpdate(SoftChange::MarkersWritten { transactional_id, partitions })];
        Decision { touches: updates, ..decision }
    }
}

pub(super) fn remove(from: &mut Partitions, partitions: &Partitions) {
    for (topic, indices) in partitions {
        if let Some(known) = from.get_mut(topic) {
            known.retain(|index| !indices.contains(index));
            if known.is_empty() {
                from.remove(topic);
            }
        }
    }
}
