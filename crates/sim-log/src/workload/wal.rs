//! Commits of the write-ahead log (WAL).
use crate::simulation::{Interruption, Partition, Simulation};

/// Maximum rounds of commits and flushes. A full WAL can continue once every log that blocks it is
/// flushed.
const TRIES_MAX: usize = 8;

impl Simulation {
    /// Commits all pending entries, if there is a WAL.
    pub(super) fn commit(&mut self) -> Result<(), Interruption> {
        for _ in 0..TRIES_MAX {
            if self.commit_once()? {
                return Ok(());
            }
        }
        if self.partitions.iter().any(|partition| partition.log.is_none()) {
            // Nothing flushes a log that was dropped.
            return Err(Interruption::Fault);
        }
        Err(Interruption::Wrong("the journal stays full though every log is flushed".to_owned()))
    }

    /// Commits the pending entries that fit and notifies the logs, as the broker's thread does.
    /// Flushes the logs that block a full WAL. Returns true if nothing is left to commit.
    fn commit_once(&mut self) -> Result<bool, Interruption> {
        let Some(directory) = &self.directory else { return Err(Interruption::Fault) };
        let Some(journal) = directory.journal() else { return Ok(true) };
        let commit = journal.commit().map_err(|error| self.fault("committing", &error))?;
        self.report.commits += 1;
        let mut pressed = Vec::new();
        for (index, Partition { log, history, .. }) in self.partitions.iter_mut().enumerate() {
            let Some(log) = log else { continue };
            let Some(key) = log.journal_key() else { continue };
            if let Some(committed) = commit.logs.get(&key) {
                log.journaled(*committed);
                history.became_durable(log);
            }
            let is_refused = commit.refused.contains(&key);
            if is_refused {
                log.not_journaled();
            }
            if is_refused || commit.pressed.contains(&key) {
                pressed.push(index);
            }
        }
        let is_full = commit.entries == 0 && !commit.pressed.is_empty();
        for index in pressed {
            if is_full || !self.dice.one_in(4) {
                self.flush_alone(index)?;
            }
        }
        Ok(commit.entries == 0 && !is_full)
    }
}
