//! Chooses the log directory for a new log.
//!
//! A directory requested in advance through AlterReplicaLogDirs takes precedence, followed by the
//! directory in the metadata. Otherwise, the log goes to the directory with the fewest logs, as in
//! Kafka, or with the most free space. Failed directories are skipped, as are cordoned and full
//! directories if there is an alternative.

use std::collections::HashMap;

use ottla_log::{LogDirectory, WalSize};
use ottla_metadata::config::cordoned::cordons;
use ottla_metadata::config::{BrokerValues, broker, list_items};
use ottla_metadata::image::directory;
use ottla_wire::{TopicPartition, Uuid};
use parking_lot::Mutex;

use super::DirectoryEvent;
use crate::replica_manager::ReplicaManager;

/// The policy for placing new logs (`ottla.log.dir.placement`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Placement {
    /// Fewest logs first.
    #[default]
    Logs,
    /// Most free bytes first, then fewest logs among directories that share a file system.
    Bytes,
}

/// Log directory settings.
#[derive(Clone, Copy, Debug)]
pub struct DirectorySettings {
    /// `ottla.log.dir.placement`.
    pub placement: Placement,
    /// `ottla.journal.files` and `ottla.journal.file.bytes`.
    pub wal: WalSize,
    /// True unless the operator has chosen the size of the WAL's files.
    pub fits_wal_to_volume: bool,
    /// `num.recovery.threads.per.data.dir`.
    pub recovery_threads: usize,
}

impl DirectorySettings {
    /// Reads the settings. Dynamic changes take effect at the next restart.
    #[must_use]
    pub fn from_config(values: &BrokerValues) -> Self {
        Self {
            placement: match values.text(broker::OTTLA_LOG_DIR_PLACEMENT).as_deref() {
                Some("bytes") => Placement::Bytes,
                _ => Placement::Logs,
            },
            wal: WalSize {
                files: values.size(broker::OTTLA_JOURNAL_FILES),
                file_bytes: values.size(broker::OTTLA_JOURNAL_FILE_BYTES) as u64,
            },
            fits_wal_to_volume: !values.is_set(broker::OTTLA_JOURNAL_FILE_BYTES),
            recovery_threads: values.size(broker::NUM_RECOVERY_THREADS_PER_DATA_DIR),
        }
    }

    /// Returns the size of a directory's WAL.
    pub(in crate::replica_manager) fn wal_size(&self, directory: &LogDirectory) -> WalSize {
        match directory.disk().space(directory.path()) {
            Ok(space) if self.fits_wal_to_volume && space.total_bytes > 0 => {
                self.wal.fitted_to(space.total_bytes)
            }
            _ => self.wal,
        }
    }
}

/// Limit on remembered directory requests for logs that do not exist, since a client can name any
/// topic.
const REQUESTED_DIRECTORIES_MAX: usize = 100_000;

/// Directories requested for logs that do not exist yet.
#[derive(Debug, Default)]
pub(in crate::replica_manager) struct RequestedDirectories(Mutex<HashMap<TopicPartition, usize>>);

impl RequestedDirectories {
    pub(in crate::replica_manager) fn remember(&self, name: TopicPartition, directory: usize) {
        let mut requested_directories = self.0.lock();
        if requested_directories.len() < REQUESTED_DIRECTORIES_MAX
            || requested_directories.contains_key(&name)
        {
            requested_directories.insert(name, directory);
        } else {
            tracing::warn!(partition = %name, "ignoring the requested log directory: too many requests are pending for \
                 partitions that do not exist");
        }
    }

    pub(in crate::replica_manager) fn get(&self, name: &TopicPartition) -> Option<usize> {
        self.0.lock().get(name).copied()
    }

    pub(in crate::replica_manager) fn forget(&self, name: &TopicPartition) {
        self.0.lock().remove(name);
    }
}

impl ReplicaManager {
    /// Returns the candidate directories for a new log, best first. The list is empty if the log
    /// may already exist in an offline directory, because an empty log elsewhere would hide its
    /// records.
    pub(in crate::replica_manager) fn candidate_directories(
        &self,
        name: &TopicPartition,
        assigned: Option<Uuid>,
    ) -> Vec<usize> {
        let is_online = |directory: &usize| !self.states.is_offline(*directory);
        if let Some(requested) = self.requested_directories.get(name).filter(is_online) {
            return vec![requested];
        }
        let is_assigned = |id| assigned == Some(id) || assigned == Some(directory::full(id));
        let named = self.directories.iter().position(|open| is_assigned(open.id));
        let some_offline = !self.absent.is_empty() || self.states.offline_count() > 0;
        match named {
            Some(named) if is_online(&named) => return vec![named],
            Some(_) => return Vec::new(),
            None if some_offline && self.may_be_in_offline_directory(assigned) => {
                return Vec::new();
            }
            None => {}
        }
        let mut candidates: Vec<usize> = (0..self.directories.len()).filter(is_online).collect();
        let is_open = |directory: &usize| !self.states.is_cordoned(*directory);
        if candidates.iter().any(is_open) {
            candidates.retain(is_open);
        }
        let responds = |directory: &usize| !self.states.is_stalled(*directory);
        if candidates.iter().any(responds) {
            candidates.retain(responds);
        }
        if candidates.len() > 1 {
            self.sort(&mut candidates);
        }
        candidates
    }

    /// Returns true if a log without a known directory may be in an offline directory. That is
    /// impossible for a log that has never been placed, but during startup the broker cannot tell
    /// whether it was.
    fn may_be_in_offline_directory(&self, assigned: Option<Uuid>) -> bool {
        assigned != Some(directory::UNASSIGNED) || !self.is_caught_up()
    }

    /// Applies `cordoned.log.dirs`, `num.replica.fetchers` and the rates at which replicas are copied.
    pub fn configure(&self, values: &BrokerValues) {
        self.cluster.throttles.configure(values);
        if let Some(remote) = &*self.cluster.remote.load() {
            remote.configure(values);
        }
        if let Some(log_store) = &*self.cluster.log_store.load() {
            log_store.configure(values);
        }
        if let Some(fetchers) = self.fetchers.get() {
            let count = values.number(broker::NUM_REPLICA_FETCHERS).unwrap_or(1);
            fetchers.resize(usize::try_from(count).unwrap_or(1));
        }
        let cordoned = values.text(broker::CORDONED_LOG_DIRS).unwrap_or_default();
        let cordoned: Vec<String> = list_items(&cordoned).map(str::to_owned).collect();
        self.cordon(&cordoned);
    }

    /// Cordons the listed directories and reports the change to the controller.
    pub(crate) fn cordon(&self, cordoned: &[String]) {
        let should_cordon = |directory: usize| cordons(cordoned, &self.directories[directory].name);
        if self.states.cordon(should_cordon) {
            self.states.notify(DirectoryEvent::Cordoned);
        }
    }

    /// Returns the IDs of the cordoned directories.
    #[must_use]
    pub fn cordoned_directory_ids(&self) -> Vec<Uuid> {
        let all = self.directories.iter().enumerate();
        let cordoned = all.filter(|(directory, _)| self.states.is_cordoned(*directory));
        cordoned.map(|(_, open)| open.id).collect()
    }

    fn sort(&self, candidates: &mut [usize]) {
        match self.placement {
            Placement::Logs => {
                candidates.sort_by_cached_key(|directory| {
                    (self.is_out_of_space(*directory), self.states.logs(*directory))
                });
            }
            Placement::Bytes => {
                let free = |directory| self.space(directory).map_or(0, |space| space.free_bytes);
                candidates.sort_by_cached_key(|directory| {
                    (std::cmp::Reverse(free(*directory)), self.states.logs(*directory))
                });
            }
        }
    }
}
