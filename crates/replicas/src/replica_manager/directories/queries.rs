//! Accessors for the paths, IDs and states of the log directories. A directory is identified by its
//! index among the entries of `log.dirs` that were opened at startup.

use std::io;
use std::path::{Path, PathBuf};

use ottla_ids::BrokerEpoch;
use ottla_wire::Uuid;

use crate::replica_manager::ReplicaManager;

impl ReplicaManager {
    /// Returns the directory IDs in `log.dirs` order.
    #[cfg(test)]
    pub(crate) fn directory_ids(&self) -> Vec<Uuid> {
        self.directories.iter().map(|open| open.id).collect()
    }

    /// Returns the directory paths in `log.dirs` order.
    pub fn directory_paths(&self) -> impl Iterator<Item = &Path> {
        self.directories.iter().map(|open| open.log_directory.path())
    }

    /// Returns the total and free bytes of a directory's file system.
    ///
    /// # Errors
    /// Fails if the operating system cannot report them.
    pub fn space(&self, directory: usize) -> io::Result<ottla_world::disk::Space> {
        self.environment.disk.space(self.path(directory))
    }

    /// Returns a log directory's path.
    ///
    /// # Panics
    /// Panics if the index is out of range. Indexes from this broker's partitions are always valid.
    #[must_use]
    pub fn path(&self, directory: usize) -> &Path {
        self.directories[directory].log_directory.path()
    }

    /// Returns the IDs of the online directories in `log.dirs` order.
    #[must_use]
    pub fn online_directory_ids(&self) -> Vec<Uuid> {
        let online = self
            .directories
            .iter()
            .enumerate()
            .filter(|(directory, _)| !self.states.is_offline(*directory));
        online.map(|(_, open)| open.id).collect()
    }

    /// Returns the IDs of the directories that have failed since startup.
    #[must_use]
    pub fn offline_directory_ids(&self) -> Vec<Uuid> {
        let all = self.directories.iter().enumerate();
        let offline = all.filter(|(directory, _)| self.states.is_offline(*directory));
        offline.map(|(_, open)| open.id).collect()
    }

    /// Returns the broker epoch at the last shutdown if every directory in `log.dirs` is online and
    /// was closed cleanly in that epoch. Otherwise returns -1.
    #[must_use]
    pub fn clean_shutdown_epoch(&self) -> BrokerEpoch {
        if self.offline_directory_count() > 0 {
            return BrokerEpoch::NONE;
        }
        let mut epochs = self.directories.iter().map(|open| {
            open.log_directory.clean_shutdown_broker_epoch().unwrap_or(BrokerEpoch::NONE)
        });
        let first = epochs.next().unwrap_or(BrokerEpoch::NONE);
        if epochs.all(|epoch| epoch == first) { first } else { BrokerEpoch::NONE }
    }

    /// Returns true if a directory has failed.
    #[must_use]
    pub fn is_offline(&self, directory: usize) -> bool {
        self.states.is_offline(directory)
    }

    /// Returns true if a directory accepts no new logs (KIP-1066).
    #[must_use]
    pub fn is_cordoned(&self, directory: usize) -> bool {
        self.states.is_cordoned(directory)
    }

    /// Returns the number of unusable directories in `log.dirs`.
    #[must_use]
    pub fn offline_directory_count(&self) -> usize {
        self.absent.len() + self.states.offline_count()
    }

    /// Returns the directories in `log.dirs` that could not be opened at startup.
    #[must_use]
    pub fn absent_directories(&self) -> &[PathBuf] {
        &self.absent
    }

    /// Returns every directory in `log.dirs` and whether it is offline.
    pub fn directory_conditions(&self) -> impl Iterator<Item = (&Path, bool)> {
        let opened = self.directories.iter().enumerate().map(|(directory, open)| {
            (open.log_directory.path(), self.states.is_offline(directory))
        });
        opened.chain(self.absent.iter().map(|path| (path.as_path(), true)))
    }
}
