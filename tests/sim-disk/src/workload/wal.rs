//! Write-ahead log (WAL) commits.
use ottla_log::Error;

use crate::simulation::{Interruption, Partition, Simulation};

/// Maximum rounds of commits and flushes. A full WAL can continue once every log that blocks it is
/// flushed.
const ATTEMPTS_MAX: usize = 8;

impl Simulation {
    /// Commits all pending entries, if there is a WAL.
    pub(super) fn commit(&mut self) -> Result<(), Interruption> {
        for _ in 0..ATTEMPTS_MAX {
            if self.commit_once()? {
                return Ok(());
            }
        }
        if self.partitions.iter().any(|partition| partition.log.is_none()) {
            // Nothing flushes a log that was dropped.
            return Err(Interruption::Fault);
        }
        Err(Interruption::Violation(
            "the journal stays full though every log is flushed".to_owned(),
        ))
    }

    /// Commits the pending entries that fit and notifies the logs, as the broker's thread does.
    /// Flushes the logs that block a full WAL. Returns true if nothing is left to commit.
    fn commit_once(&mut self) -> Result<bool, Interruption> {
        let Some(directory) = &self.directory else { return Err(Interruption::Fault) };
        let Some(wal) = directory.wal() else { return Ok(true) };
        let mut commit = wal.commit();
        // Any other error takes the broker's directory offline.
        if let Some(error) = commit.error.take().map(Error::from)
            && !error.is_disk_full()
        {
            return Err(self.fault("committing", &error));
        }
        self.report.commits += 1;
        let mut logs_to_flush = Vec::new();
        for (index, Partition { log, history, .. }) in self.partitions.iter_mut().enumerate() {
            let Some(log) = log else { continue };
            let Some(key) = log.wal_key() else { continue };
            if let Some(committed) = commit.logs.get(&key) {
                log.on_wal_commit(*committed);
            }
            history.became_durable(log);
            let is_rejected = commit.rejected_logs.contains(&key);
            if is_rejected {
                log.on_wal_rejected();
            }
            if is_rejected || commit.logs_to_flush.contains(&key) {
                logs_to_flush.push(index);
            }
        }
        let is_full = commit.entries == 0 && !commit.logs_to_flush.is_empty();
        for index in logs_to_flush {
            if is_full || !self.rng.one_in(4) {
                self.flush_uninterrupted(index)?;
            }
        }
        Ok(commit.entries == 0 && !is_full)
    }
}
