//! Pure. A local log against a stored one.
//!
//! Two logs with the same leader epoch are equal up to where the first of them ends it.
use ottla_log::{EpochStart, Log};

use crate::snapshot::Manifest;

/// The leader epochs that have records in a log, and its end.
#[derive(Clone, Debug)]
pub(crate) struct Lineage {
    pub(crate) epochs: Vec<EpochStart>,
    pub(crate) end: i64,
}

/// Facts about a local log that its epochs do not show.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Local {
    /// End of snapshot and journal.
    pub(crate) stored_end: i64,
    /// It was already being built from this manifest.
    pub(crate) is_resumed: bool,
}

/// The way from a local log to the stored one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repair {
    /// The local log has a later history than the store.
    Leave,
    /// Its records before this offset stay.
    KeepUpTo(i64),
    StartOver,
}

impl Lineage {
    pub(crate) fn of(log: &Log) -> Self {
        Self::up_to(log.leader_epochs(), log.log_end_offset())
    }

    pub(crate) fn up_to(epochs: &[EpochStart], end: i64) -> Self {
        Self { epochs: epochs.iter().copied().filter(|at| at.start_offset < end).collect(), end }
    }

    /// The stored log. All records after a snapshot are its claiming leader's, in the journal or not.
    pub(crate) fn with_journal(manifest: &Manifest) -> Self {
        let (mut stored, leader_epoch) = (manifest.lineage(), manifest.rank.leader_epoch);
        if manifest.claim.is_some() {
            if stored.epochs.last().is_none_or(|last| last.leader_epoch < leader_epoch) {
                stored.epochs.push(EpochStart { leader_epoch, start_offset: manifest.end });
            }
            stored.end = i64::MAX;
        }
        stored
    }

    /// End of the records that both logs have; `None` when they share no epoch.
    pub(crate) fn shared_end(&self, other: &Lineage) -> Option<i64> {
        self.epochs.iter().rev().find_map(|epoch| {
            Some(other.end_of(epoch.leader_epoch)?.min(self.end_of(epoch.leader_epoch)?))
        })
    }

    fn end_of(&self, leader_epoch: i32) -> Option<i64> {
        let index = self.epochs.binary_search_by_key(&leader_epoch, |at| at.leader_epoch).ok()?;
        Some(self.epochs.get(index + 1).map_or(self.end, |next| next.start_offset))
    }

    /// Decides about this local log.
    pub(crate) fn repair(&self, manifest: &Manifest, local: Local) -> Repair {
        let Local { stored_end, is_resumed } = local;
        let leader_epoch = manifest.rank.leader_epoch;
        let Some(last) = self.epochs.last() else {
            return match self.end {
                end if end > stored_end => Repair::Leave,
                end if end == manifest.start && manifest.remote.is_none() => Repair::KeepUpTo(end),
                _ => Repair::StartOver,
            };
        };
        // The claim is stale: a later leader has acknowledged records without the store.
        if last.leader_epoch > leader_epoch {
            return Repair::Leave;
        }
        let shared = match self.shared_end(&Self::with_journal(manifest)) {
            Some(shared) if manifest.claim.is_some() || shared == self.end => shared,
            None if manifest.claim.is_some() || self.end <= manifest.start => {
                return Repair::StartOver;
            }
            // Without a claim the disk may have acknowledged records that the store lacks.
            _ => return Repair::Leave,
        };
        // The cleaner may have taken the tombstone or the marker of a record that the local log still has.
        let lacks_removals = manifest.start < shared && shared < manifest.thinned_to();
        if shared < manifest.start || (lacks_removals && !is_resumed) {
            return Repair::StartOver;
        }
        Repair::KeepUpTo(shared)
    }
}

/// End of the records of `leader_epoch` and earlier ones. A log may go on in the next epoch of the same leader.
pub(crate) fn end_in_epoch(log: &Log, leader_epoch: i32) -> i64 {
    let later = log.leader_epochs().iter().rev().take_while(|at| at.leader_epoch > leader_epoch);
    later.last().map_or(log.log_end_offset(), |first| first.start_offset)
}
