//! Every batch that was seen in a partition, against which each replica's log is compared.
//!
//! A batch is represented by its header, whose checksum stands for the records. Entries outlive the
//! replicas, so a batch that changes on all replicas at once is detected too.

use std::collections::BTreeMap;

use ottla_wire::records::BatchHeader;

use super::require;
use super::snapshot::ReplicaSnapshot;
use crate::Violation;
use crate::exemptions::Exemption;

#[derive(Default)]
pub(super) struct Ledger {
    /// True if any replica may have compacted its log.
    pub is_compacted: bool,
    /// True if coordinators write the batches, which then have no meaningful sequence numbers.
    pub is_internal: bool,
    /// True if the partition is or was mirrored.
    pub is_mirrored: bool,
    /// The first leader epoch of each stop in either cluster, from which producer IDs can be reused.
    pub stop_epochs: Vec<i32>,
    /// The highest log start offset of any current or former leader.
    pub deleted_before: i64,
    /// All batches, committed or not, by leader epoch and base offset.
    written: BTreeMap<(i32, i64), BatchHeader>,
    /// The leader epoch of the preceding batch, with the same keys as `written`.
    preceding_epochs: BTreeMap<(i32, i64), i32>,
    /// By base offset.
    committed: BTreeMap<i64, BatchHeader>,
    /// The last batch of each producer ID and epoch since the last gap in `committed`.
    producers: BTreeMap<(i64, i16), BatchHeader>,
}

impl Ledger {
    /// Checks that a leader epoch and an offset determine a batch and its predecessor. Followers
    /// rely on this to detect divergence, so it must hold even when committed records are lost.
    pub fn check_written(&mut self, replica: &mut ReplicaSnapshot) -> Result<(), Violation> {
        for (index, batch) in replica.batches.iter().enumerate().skip(replica.checked_written) {
            let key = (batch.partition_leader_epoch, batch.base_offset);
            let known = *self.written.entry(key).or_insert(*batch);
            require!(
                is_same_batch(&known, batch, self.is_compacted),
                "log matching",
                "found {batch:?}, but the same epoch also wrote {known:?}"
            );
            if let Some(preceding) = replica.batches[..index].last()
                && preceding.next_offset() == batch.base_offset
                && batch.base_offset > replica.status.local_log_start
            {
                let found = preceding.partition_leader_epoch;
                let expected = *self.preceding_epochs.entry(key).or_insert(found);
                require!(
                    found == expected,
                    "log matching",
                    "{batch:?} follows a batch of epoch {found} instead of {expected}"
                );
            }
        }
        replica.checked_written = replica.batches.len();
        Ok(())
    }

    /// Checks that the local log consists of the committed batches up to `end`.
    pub fn check_committed(
        &mut self,
        replica: &mut ReplicaSnapshot,
        end: i64,
    ) -> Result<(), Violation> {
        let mut next = replica.checked_end.max(replica.status.local_log_start);
        if next >= end {
            return Ok(());
        }
        let first = replica.batches.partition_point(|batch| batch.next_offset() <= next);
        for batch in replica.batches[first..].iter().take_while(|batch| batch.base_offset < end) {
            self.check_gap(next, batch.base_offset)?;
            self.commit(batch, replica.status.offsets.log_start)?;
            next = batch.next_offset();
        }
        replica.checked_end = end;
        self.check_gap(next, end)
    }

    /// Returns true if a non-transactional producer has bumped its epoch.
    pub fn has_epoch_bump(&self) -> bool {
        self.written.values().any(|batch| batch.producer_epoch > 0 && !batch.is_transactional())
    }

    fn check_gap(&self, start: i64, end: i64) -> Result<(), Violation> {
        require!(
            start >= end || self.is_compacted,
            "consistent read",
            "the committed offsets {start}..{end} are missing"
        );
        Ok(())
    }

    fn commit(&mut self, batch: &BatchHeader, log_start: i64) -> Result<(), Violation> {
        if let Some((_, known)) = self.committed.range(..batch.next_offset()).next_back()
            && known.next_offset() > batch.base_offset
        {
            let is_deleted = self.is_mirrored && known.next_offset() <= log_start;
            require!(
                is_same_batch(known, batch, self.is_compacted)
                    || Exemption::DivergenceBeforeStart.applies_if(is_deleted),
                "consistent read",
                "found {batch:?} in place of the committed {known:?}"
            );
            return Ok(());
        }
        let end = self.committed.values().next_back().map_or(0, BatchHeader::next_offset);
        self.committed.insert(batch.base_offset, *batch);
        if batch.base_offset > end || is_producer_reset(batch) {
            self.producers.clear();
        }
        if batch.base_offset >= end { self.check_sequence(batch) } else { Ok(()) }
    }

    /// Checks that an idempotent producer's batches are committed exactly once and in order.
    fn check_sequence(&mut self, batch: &BatchHeader) -> Result<(), Violation> {
        if self.is_internal || !batch.has_producer_id() || batch.is_control() {
            return Ok(());
        }
        let last = self.producers.insert((batch.producer_id, batch.producer_epoch), *batch);
        let is_same_producer = |last: &BatchHeader| {
            let epochs = last.partition_leader_epoch + 1..=batch.partition_leader_epoch;
            !self.stop_epochs.iter().any(|epoch| epochs.contains(epoch))
        };
        if let Some(last) = last.filter(is_same_producer) {
            require!(
                batch.base_sequence == last.last_sequence() + 1
                    || Exemption::SequenceGapAfterDeletion
                        .applies_if(last.base_offset < self.deleted_before),
                "consecutive sequences",
                "{batch:?} follows {last:?}"
            );
        }
        Ok(())
    }
}

/// Returns true if the batches are equal, or if compaction may have made them differ.
pub(crate) fn is_same_batch(left: &BatchHeader, right: &BatchHeader, is_compacted: bool) -> bool {
    let is_rewritten = |batch: &BatchHeader| {
        batch.count <= batch.last_offset_delta || batch.delete_horizon_ms().is_some()
    };
    if is_compacted && (is_rewritten(left) || is_rewritten(right)) {
        left.base_offset == right.base_offset
            && left.last_offset_delta == right.last_offset_delta
            && left.partition_leader_epoch == right.partition_leader_epoch
            && left.producer_id == right.producer_id
    } else {
        left == right
    }
}

/// Returns true for the batch with which a stopped mirror that has lost records discards the state of
/// all producers.
pub(crate) fn is_producer_reset(batch: &BatchHeader) -> bool {
    batch.is_control() && !batch.has_producer_id()
}
