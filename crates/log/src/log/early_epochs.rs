//! Finds the leader epochs of local records that precede the earliest known epoch.
//!
//! Such records appear when a crash undoes an advance of the log start offset, but not the update of
//! the epoch checkpoint. Without their epochs, a leader would let a follower keep diverging records
//! up to the former log start offset, and remote segments could not be looked up.
use ottla_ids::LeaderEpoch;

use super::Log;
use crate::epochs::EpochStart;
use crate::error::{Error, Result};
use crate::segment::Scan;

impl Log {
    /// Returns the offset from which the leader epochs are known.
    pub(super) fn epochs_known_from(&self) -> i64 {
        self.epochs.earliest().map_or(self.log_end, |earliest| earliest.start_offset)
    }

    /// Completes the epochs of a log that is being opened. Damage is left to the readers, as in any
    /// other synced segment.
    pub(super) fn restore_early_epochs(&mut self) -> Result<()> {
        if self.epochs_known_from() <= self.log_start {
            return Ok(());
        }
        match self.read_early_epochs(LeaderEpoch::NONE) {
            Ok(found) if found.is_empty() => Ok(()),
            Ok(found) => {
                self.epochs.prepend(&found, self.log_start)?;
                self.epochs.truncate_from_start(self.log_start)
            }
            Err(error @ Error::Corrupt { .. }) => {
                tracing::warn!(partition = %self.name, %error, "cannot read the leader epochs of the first records");
                Ok(())
            }
            Err(error) => Err(error),
        }
    }

    /// Reads the unknown epochs. Messages in formats 0 and 1 count as `old_format_epoch`. If that is
    /// no epoch, they end the search, because every startup would have to read them again.
    pub(super) fn read_early_epochs(
        &self,
        old_format_epoch: LeaderEpoch,
    ) -> Result<Vec<EpochStart>> {
        let known_from = self.epochs_known_from();
        let mut found: Vec<EpochStart> = Vec::new();
        for (_, segment) in self.segments.range(..known_from) {
            let mut scan = Scan::headers(segment.records(), 0, segment.bytes());
            while let Some(located) = scan.next()? {
                let start_offset = located.header.base_offset;
                let leader_epoch =
                    LeaderEpoch(located.header.partition_leader_epoch).max(old_format_epoch);
                if start_offset >= known_from || leader_epoch == LeaderEpoch::NONE {
                    return Ok(found);
                }
                if found.last().is_none_or(|last| last.leader_epoch < leader_epoch) {
                    found.push(EpochStart { leader_epoch, start_offset });
                }
            }
        }
        Ok(found)
    }
}
