//! Compares a local log with a stored log by their leader epochs. This module performs no I/O.
//!
//! If two logs contain the same leader epoch, they are identical up to the smaller of their end
//! offsets for that epoch.
use ottla_ids::LeaderEpoch;
use ottla_log::{EpochStart, Log};

use crate::snapshot::Manifest;

/// The leader epochs that have records in a log, and the log end offset.
#[derive(Clone, Debug)]
pub(crate) struct Lineage {
    pub(crate) epochs: Vec<EpochStart>,
    pub(crate) end: i64,
}

/// Facts about a local log that its epochs do not show.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RepairContext {
    /// Log start offset of the snapshot and its journal.
    pub(crate) stored_start: i64,
    /// End offset of the snapshot and its journal.
    pub(crate) stored_end: i64,
    /// The log start offset of a leader that served after the snapshot's writer, if known.
    pub(crate) newer_start: Option<i64>,
    /// True if an earlier attempt had started building the log from this manifest.
    pub(crate) is_resumed: bool,
}

/// How to make a local log consistent with the stored log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repair {
    /// Leave the local log unchanged, because its history is newer.
    KeepAll,
    /// Keep the local records below this offset.
    KeepUpTo(i64),
    Rebuild,
}

impl Lineage {
    pub(crate) fn from_log(log: &Log) -> Self {
        Self::up_to(log.leader_epochs(), log.log_end_offset())
    }

    pub(crate) fn up_to(epochs: &[EpochStart], end: i64) -> Self {
        Self { epochs: epochs.iter().copied().filter(|at| at.start_offset < end).collect(), end }
    }

    /// Returns the lineage of the stored log. All records after the snapshot belong to the claiming
    /// leader's epoch, whether or not they reached the journal.
    pub(crate) fn with_journal(manifest: &Manifest) -> Self {
        let mut stored = manifest.lineage();
        let leader_epoch = manifest.fencing_token.leader_epoch;
        if manifest.claim.is_some() {
            if stored.epochs.last().is_none_or(|last| last.leader_epoch < leader_epoch) {
                stored.epochs.push(EpochStart { leader_epoch, start_offset: manifest.end });
            }
            stored.end = i64::MAX;
        }
        stored
    }

    /// Returns the end offset of the common prefix, or `None` if the logs share no epoch.
    pub(crate) fn shared_end(&self, other: &Lineage) -> Option<i64> {
        self.epochs.iter().rev().find_map(|epoch| {
            Some(other.end_of(epoch.leader_epoch)?.min(self.end_of(epoch.leader_epoch)?))
        })
    }

    fn end_of(&self, leader_epoch: LeaderEpoch) -> Option<i64> {
        let index = self.epochs.binary_search_by_key(&leader_epoch, |at| at.leader_epoch).ok()?;
        Some(self.epochs.get(index + 1).map_or(self.end, |next| next.start_offset))
    }

    /// Decides how to repair this local log.
    pub(crate) fn repair(&self, manifest: &Manifest, local: RepairContext) -> Repair {
        let leader_epoch = manifest.fencing_token.leader_epoch;
        let Some(last) = self.epochs.last() else {
            return self.repair_empty(manifest, local);
        };
        // The claim is stale: a later leader acknowledged records without using object storage.
        if last.leader_epoch > leader_epoch {
            return Repair::KeepAll;
        }
        let shared = match self.shared_end(&Self::with_journal(manifest)) {
            Some(shared) if manifest.claim.is_some() || shared == self.end => shared,
            None if manifest.claim.is_some() || self.end <= manifest.start => {
                return Repair::Rebuild;
            }
            // Without a claim, the local log may have acknowledged records that are not in object
            // storage.
            _ => return Repair::KeepAll,
        };
        // Compaction may have removed the tombstone or marker for a record that the local log still
        // has.
        let lacks_removals = manifest.start < shared && shared < manifest.compacted_to();
        if shared < manifest.start || (lacks_removals && !local.is_resumed) {
            return Repair::Rebuild;
        }
        Repair::KeepUpTo(shared)
    }

    /// Decides how to repair a local log that has no records, and therefore no epochs to compare.
    fn repair_empty(&self, manifest: &Manifest, local: RepairContext) -> Repair {
        let RepairContext { stored_start, stored_end, newer_start, .. } = local;
        let replaces_stored_log = if manifest.claim.is_some() {
            // A higher offset does not prove that the stored records were deleted, because this
            // replica may have missed an unclean election.
            newer_start.is_some_and(|start| start.min(self.end) >= stored_end)
                || (self.end > stored_end && stored_start >= stored_end)
        } else {
            // Without a claim, the local log is authoritative. An interrupted rebuild also leaves
            // an empty log, but never one that starts after the snapshot does.
            self.end >= stored_end && self.end > manifest.log_start.max(manifest.start)
        };
        if replaces_stored_log {
            Repair::KeepAll
        } else if self.end == manifest.start && manifest.remote.is_none() {
            Repair::KeepUpTo(self.end)
        } else {
            Repair::Rebuild
        }
    }
}

/// Returns the end offset of the records up to and including `leader_epoch`. The log may already
/// continue in the same leader's next epoch.
pub(crate) fn end_in_epoch(log: &Log, leader_epoch: LeaderEpoch) -> i64 {
    let later = log.leader_epochs().iter().rev().take_while(|at| at.leader_epoch > leader_epoch);
    later.last().map_or(log.log_end_offset(), |first| first.start_offset)
}
