//! Finds the leader epochs of local records that precede the earliest known epoch.
//!
//! Such records appear when a crash undoes an advance of the log start offset, but not the update of
//! the epoch checkpoint. Without their epochs, a leader would let a follower keep diverging records
//! up to the former log start offset, and remote segments could not be looked up.
use ottla_ids::LeaderEpoch;

use super::status::Requirement;
use super::{Log, LogLock, LogSteps};
use crate::epochs::EpochStart;
use crate::error::{Error, Result};
use crate::segment::{Scan, Segment};

/// The epoch that a tiered log assumes for leading messages in formats 0 and 1, which have none.
/// Remote segments are looked up by epoch, so every replica must choose the same.
pub(super) const OLD_FORMAT_EPOCH: LeaderEpoch = LeaderEpoch(0);

impl<Lock: LogLock> LogSteps<'_, Lock> {
    /// Gives every local record of a tiered log an epoch, because remote segments are looked up by
    /// epoch.
    pub fn complete_local_epochs(&mut self) -> Result<()> {
        let prepare =
            |log: &mut Log| Ok(log.lacks_local_epochs().then(|| log.prepare_epoch_scan()));
        while let Some(scan) = self.locked(prepare)? {
            let found = scan.run(OLD_FORMAT_EPOCH);
            let is_complete = self.step(Requirement::DirectoryEntries, |log| {
                let is_current = log.lacks_local_epochs()
                    && scan.readers.iter().all(|reader| log.is_current(reader))
                    && log.epochs_known_from() == scan.known_from;
                if is_current {
                    log.add_early_epochs(&found?)?;
                }
                Ok(is_current)
            })?;
            if is_complete {
                break;
            }
        }
        Ok(())
    }
}

impl Log {
    /// Returns true if [`LogSteps::complete_local_epochs`] has records to read.
    pub fn lacks_local_epochs(&self) -> bool {
        self.tiering().is_some() && self.epochs_known_from() > self.log_start
    }

    /// Returns the offset from which the leader epochs are known.
    fn epochs_known_from(&self) -> i64 {
        self.epochs.earliest().map_or(self.log_end, |earliest| earliest.start_offset)
    }

    /// Completes the epochs of a log that is being opened. Damage is left to the readers, as in any
    /// other synced segment.
    pub(super) fn restore_early_epochs(&mut self) -> Result<()> {
        if self.epochs_known_from() <= self.log_start {
            return Ok(());
        }
        match self.prepare_epoch_scan().run(LeaderEpoch::NONE) {
            Ok(found) if found.is_empty() => Ok(()),
            Ok(found) => self.add_early_epochs(&found),
            Err(error @ Error::Corrupt { .. }) => {
                tracing::warn!(partition = %self.name, %error, "cannot read the leader epochs of the first records");
                Ok(())
            }
            Err(error) => Err(error),
        }
    }

    fn add_early_epochs(&mut self, found: &[EpochStart]) -> Result<()> {
        self.epochs.prepend(found, self.log_start)?;
        self.epochs.truncate_from_start(self.log_start)
    }

    fn prepare_epoch_scan(&self) -> EarlyEpochScan {
        let known_from = self.epochs_known_from();
        let readers = self.segments.range(..known_from).map(|(_, segment)| segment.reader());
        EarlyEpochScan { readers: readers.collect(), known_from }
    }
}

/// The records that precede the earliest known epoch, which can be read without the log's lock.
struct EarlyEpochScan {
    readers: Vec<Segment>,
    known_from: i64,
}

impl EarlyEpochScan {
    /// Reads the unknown epochs. Messages in formats 0 and 1 count as `old_format_epoch`. If that is
    /// no epoch, they end the search, because every startup would have to read them again.
    fn run(&self, old_format_epoch: LeaderEpoch) -> Result<Vec<EpochStart>> {
        let mut found: Vec<EpochStart> = Vec::new();
        for reader in &self.readers {
            let mut scan = Scan::headers(reader.records(), 0, reader.bytes());
            while let Some(located) = scan.next()? {
                let start_offset = located.header.base_offset;
                let leader_epoch =
                    LeaderEpoch(located.header.partition_leader_epoch).max(old_format_epoch);
                if start_offset >= self.known_from || leader_epoch == LeaderEpoch::NONE {
                    return Ok(found);
                }
                if found.last().is_none_or(|last| last.leader_epoch < leader_epoch) {
                    found.push(EpochStart { leader_epoch, start_offset });
                }
            }
            reader.release();
        }
        Ok(found)
    }
}
