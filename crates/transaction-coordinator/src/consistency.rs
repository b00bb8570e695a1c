//! The invariants of a transactional ID's state and of its transitions.

use super::partitions::is_subset;
use super::state::{Transaction, TxnState};

impl Transaction {
    /// Asserts that the coordinator may replace this state with `next`. This does not apply to
    /// replay, because compaction removes intermediate states.
    pub(super) fn assert_transition(&self, next: &Self) {
        assert!(
            is_valid_transition(self.state, next.state),
            "invalid transaction state transition from {self:?} to {next:?}"
        );
        // Completion switches to the producer ID and epoch that the prepare record names.
        let may_switch_producer = self.is_exhausted() || self.state.is_preparing();
        let keeps_fencing =
            next.producer_id == self.producer_id && next.producer_epoch >= self.producer_epoch;
        assert!(
            may_switch_producer || keeps_fencing,
            "the producer ID changed or its epoch decreased from {self:?} to {next:?}"
        );
    }

    pub(super) fn check_consistency(&self) -> Result<(), String> {
        if self.producer_id < 0 || self.producer_epoch.0 < 0 {
            return Err("the producer ID or epoch is negative".to_owned());
        }
        if self.state.may_expire() && !self.partitions.is_empty() {
            return Err("there are partitions but no open transaction".to_owned());
        }
        if !self.state.is_preparing() && !self.pending_markers.is_empty() {
            return Err("markers are pending outside a prepare state".to_owned());
        }
        if !is_subset(&self.pending_markers, &self.partitions) {
            return Err("a marker is pending for a partition outside the transaction".to_owned());
        }
        Ok(())
    }
}

fn is_valid_transition(from: TxnState, to: TxnState) -> bool {
    match from {
        // A producer may abort without knowing whether its transaction has started (KIP-890).
        TxnState::Empty | TxnState::CompleteCommit | TxnState::CompleteAbort => {
            matches!(to, TxnState::Empty | TxnState::Ongoing | TxnState::PrepareAbort)
        }
        TxnState::Ongoing => to == TxnState::Ongoing || to.is_preparing(),
        TxnState::PrepareCommit => to == TxnState::CompleteCommit,
        TxnState::PrepareAbort => to == TxnState::CompleteAbort,
        TxnState::Dead | TxnState::PrepareEpochFence => false,
    }
}
