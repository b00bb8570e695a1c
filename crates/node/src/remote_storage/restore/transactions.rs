//! Completes the transactions that were open when the snapshots were taken.
//!
//! A coordinator's snapshot may be older or newer than a partition's snapshot. An open transaction
//! is committed only if the coordinator's records show a commit for exactly that transaction;
//! otherwise it is aborted. With KIP-890, the producer epoch identifies the transaction. Older
//! clients reuse an epoch, so their transactions are matched by time.
//!
//! All transactional IDs are also removed. The coordinator's producer epochs may be lower than the
//! epochs in the partitions, and a producer from the lost cluster must not be able to commit
//! records that no longer exist.

use std::collections::{BTreeSet, HashMap};

use ottla_ids::{LeaderEpoch, ProducerEpoch};
use ottla_log::ActiveProducer;
use ottla_transaction_coordinator::{EPOCH_PER_TRANSACTION, Record, TxnState};
use ottla_wire::messages::{TransactionLogKey, TransactionLogValue};
use ottla_wire::records::EndTransactionMarker;

use super::records::{BoxError, RestoredLog};
use super::report::RestoreReport;

/// Commits in `__transaction_state`, by producer ID.
#[derive(Default)]
pub(super) struct Commits(HashMap<i64, Vec<Commit>>);

/// A transaction that the coordinator decided to commit.
struct Commit {
    producer_epoch: ProducerEpoch,
    /// True if the commit bumped the epoch of the transaction's records by one, which makes the
    /// epoch unique to this commit (KIP-890).
    is_bumped: bool,
    started_ms: i64,
    updated_ms: i64,
}

impl Commits {
    /// Collects the commits in a `__transaction_state` partition and appends tombstones for its
    /// transactional IDs.
    pub(super) fn take_from(&mut self, log: &mut RestoredLog) -> Result<(), BoxError> {
        let mut ids = BTreeSet::new();
        log.read(|_, record| {
            let record = Record::decode(record.key.unwrap_or_default(), record.value)?;
            match record {
                Record::Transaction { key, value: Some(value), .. } => {
                    self.record(&value);
                    ids.insert(key.transactional_id);
                }
                Record::Transaction { key, value: None, .. } => {
                    ids.remove(&key.transactional_id);
                }
                Record::Unknown { .. } => {}
            }
            Ok(())
        })?;
        let tombstones = ids.into_iter().map(|transactional_id| {
            let key = TransactionLogKey { transactional_id };
            let (key, value) =
                Record::Transaction { key, value: None, value_version: 0 }.encode()?;
            Ok((Some(key), value))
        });
        log.append(tombstones.collect::<Result<Vec<_>, BoxError>>()?)
    }

    fn record(&mut self, value: &TransactionLogValue) {
        let state = TxnState::from_id(value.transaction_status);
        if matches!(state, Some(TxnState::PrepareCommit | TxnState::CompleteCommit)) {
            self.0.entry(value.producer_id).or_default().push(Commit {
                producer_epoch: ProducerEpoch(value.producer_epoch),
                is_bumped: value.client_transaction_version >= EPOCH_PER_TRANSACTION,
                started_ms: value.transaction_start_timestamp_ms,
                updated_ms: value.transaction_last_update_timestamp_ms,
            });
        }
    }

    /// Writes a marker for every open transaction in a log whose snapshot was taken at `as_of_ms`.
    pub(super) fn end_open_transactions(
        &self,
        log: &mut RestoredLog,
        as_of_ms: i64,
        report: &mut RestoreReport,
    ) -> Result<(), BoxError> {
        let producers = log.log.active_producers();
        for open in producers.iter().filter(|one| one.current_transaction_start_offset >= 0) {
            let is_commit = self.has_committed(open, as_of_ms);
            let coordinator_epoch = open.coordinator_epoch.max(LeaderEpoch(0));
            let marker = EndTransactionMarker { is_commit, coordinator_epoch: coordinator_epoch.0 };
            let batch = marker.batch(open.producer_id, open.producer_epoch.0, log.now_ms)?;
            log.append_batch(batch.freeze())?;
            report.committed_transactions += usize::from(is_commit);
            report.aborted_transactions += usize::from(!is_commit);
        }
        Ok(())
    }

    fn has_committed(&self, open: &ActiveProducer, as_of_ms: i64) -> bool {
        // A journal or a remote segment may be newer than the snapshot.
        let open_ms = as_of_ms.max(open.last_timestamp);
        let mut commits = self.0.get(&open.producer_id).into_iter().flatten();
        commits.any(|commit| {
            if commit.is_bumped {
                open.producer_epoch.0.checked_add(1).map(ProducerEpoch)
                    == Some(commit.producer_epoch)
            } else {
                // Older clients reuse an epoch across transactions, so only the time tells them
                // apart.
                commit.producer_epoch == open.producer_epoch
                    && (commit.started_ms..=commit.updated_ms).contains(&open_ms)
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_commit_of_the_open_transaction_counts() {
        let open = ActiveProducer {
            producer_id: 7,
            producer_epoch: ProducerEpoch(4),
            last_sequence: 0,
            last_timestamp: 50,
            coordinator_epoch: LeaderEpoch::NONE,
            current_transaction_start_offset: 0,
        };
        for (label, state, (version, epoch), (started, updated), expected) in [
            ("decided", TxnState::PrepareCommit, (2, 5), (0, 0), true),
            ("complete", TxnState::CompleteCommit, (2, 5), (0, 0), true),
            ("aborted", TxnState::CompleteAbort, (2, 5), (0, 200), false),
            ("open", TxnState::Ongoing, (2, 4), (0, 200), false),
            ("the one before", TxnState::CompleteCommit, (2, 4), (0, 200), false),
            ("the one after", TxnState::CompleteCommit, (2, 6), (0, 200), false),
            ("an older client's", TxnState::CompleteCommit, (0, 4), (40, 110), true),
            ("its one before", TxnState::CompleteCommit, (0, 4), (10, 90), false),
            ("its one after", TxnState::CompleteCommit, (0, 4), (110, 120), false),
        ] {
            let mut commits = Commits::default();
            commits.record(&TransactionLogValue {
                producer_id: 7,
                producer_epoch: epoch,
                transaction_status: state.id(),
                client_transaction_version: version,
                transaction_start_timestamp_ms: started,
                transaction_last_update_timestamp_ms: updated,
                ..TransactionLogValue::default()
            });
            assert_eq!(commits.has_committed(&open, 100), expected, "{label}");
        }
    }
}
