//! The directories of a node that has no cluster yet, for `ottla.auto.format`.
//!
//! Other seeds may format with this node's directory ID as soon as the node has reported it, so the
//! ID is first stored in the file `ottla-forming`. Formatting takes effect with the metadata
//! directory's `meta.properties`. After a crash before that point the node starts over with the
//! same ID, and after that point [`Storage::open`](super::Storage::open) formats the remaining
//! directories.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;

use ottla_controller::Settings;
use ottla_ids::NodeId;
use ottla_log::LogDirectory;
use ottla_metadata::config::ServerConfig;
use ottla_wire::Uuid;
use ottla_wire::messages::{MetadataRecord, UserScramCredentialRecord};
use ottla_world::disk::{read_file, replace_file};
use ottla_world::{Disk, Random};

use super::known_directories::KnownDirectories;
use super::{
    METADATA_LOG, WRITABLE_HINT, configured_paths, count_logs, directory_error,
    empty_metadata_error, random_id,
};
use crate::controller::bootstrap::{DirectoryFormat, KRAFT_VERSION, Voter, listener_name};
use crate::error::StartError;
use crate::properties::MetaProperties;
use crate::remote_storage::reject_unfinished;

/// Holds the node ID and the directory ID, separated by a space, until the directory is formatted.
const FILE_NAME: &str = "ottla-forming";
const FILE_BYTES_MAX: u64 = 1024;

/// The locked metadata directory of a node whose directories are all empty.
pub(crate) struct EmptyStorage {
    directory: LogDirectory,
    node_id: NodeId,
    directory_id: Uuid,
}

impl EmptyStorage {
    /// Returns `None` if the metadata directory is in use by a cluster. Files that a node does not
    /// create, such as `lost+found`, are ignored.
    ///
    /// # Errors
    /// A directory cannot be read, or the metadata directory is empty but another directory is not.
    pub(crate) fn open(
        config: &ServerConfig,
        node_id: NodeId,
        disk: &Arc<dyn Disk>,
        random: &dyn Random,
    ) -> Result<Option<Self>, StartError> {
        let (log_directories, path) = configured_paths(config)?;
        reject_unfinished(disk.as_ref(), &path)?;
        let failed = |error: io::Error| unusable(&path, &error);
        if is_formatted(disk.as_ref(), &path)? {
            remove_identity(disk.as_ref(), &path).map_err(failed)?;
            return Ok(None);
        }
        let stored = read_identity(disk.as_ref(), &path).map_err(failed)?;
        let log = path.join(METADATA_LOG);
        // An interrupted format may have created the directory of the metadata log.
        let is_interrupted = stored.is_some() && disk.exists(&log).map_err(failed)?;
        if logs_in(disk.as_ref(), &path)? > usize::from(is_interrupted) {
            return Ok(None);
        }
        for other in log_directories.iter().filter(|other| **other != path) {
            if is_formatted(disk.as_ref(), other)? || logs_in(disk.as_ref(), other)? > 0 {
                return Err(empty_metadata_error(&path));
            }
        }
        let directory = super::open(disk, &path).map_err(|error| directory_error(&path, &error))?;
        // Another process may have formatted the directory before this one acquired the lock.
        if is_formatted(disk.as_ref(), &path)? {
            return Ok(None);
        }
        if is_interrupted {
            disk.remove_dir_all(&log).map_err(failed)?;
        }
        let directory_id = match stored {
            Some((stored_node, directory_id)) if stored_node == node_id => directory_id,
            // The disk may be a copy of another node's disk.
            _ => Uuid::from_bytes(random_id(random)),
        };
        // An existing file is written again, because its writer may have exited before the sync.
        let identity = format!("{node_id} {directory_id}\n");
        replace_file(disk.as_ref(), &path.join(FILE_NAME), identity.as_bytes()).map_err(failed)?;
        Ok(Some(Self { directory, node_id, directory_id }))
    }

    /// Returns the ID that the metadata directory will have.
    pub(crate) fn directory_id(&self) -> Uuid {
        self.directory_id
    }

    /// Formats the metadata directory and releases its lock. Only the first active controller's
    /// `users` enter the metadata log, so it does not matter that each node draws its own salts.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub(crate) fn format(
        self,
        config: &ServerConfig,
        cluster_id: &str,
        voters: &[Voter],
        users: Vec<UserScramCredentialRecord>,
        now_ms: i64,
    ) -> Result<(), StartError> {
        let features = Settings::new(cluster_id, self.node_id, config.clone()).bootstrap_features;
        let levels: Vec<_> = features.iter().map(|(name, level)| (name.as_str(), *level)).collect();
        let records: Vec<_> = users.into_iter().map(MetadataRecord::UserScramCredential).collect();
        let format = DirectoryFormat {
            cluster_id,
            node_id: self.node_id,
            directory_id: self.directory_id,
            levels: &levels,
            records: &records,
            kraft_version: KRAFT_VERSION,
            voters,
            listener: &listener_name(config),
            now_ms,
        };
        let disk = self.directory.disk().as_ref();
        let path = self.directory.path();
        KnownDirectories::reset(disk, path).map_err(|error| unusable(path, &error))?;
        format.write(disk, path).map_err(|error| unusable(path, error.as_ref()))?;
        remove_identity(disk, path).map_err(|error| unusable(path, &error))
    }
}

fn unusable(path: &Path, error: &dyn std::error::Error) -> StartError {
    StartError::directory_failed(path, error).hint(WRITABLE_HINT)
}

fn is_formatted(disk: &dyn Disk, path: &Path) -> Result<bool, StartError> {
    let properties = MetaProperties::read(disk, path);
    properties.map(|found| found.is_some()).map_err(|error| directory_error(path, &error))
}

fn logs_in(disk: &dyn Disk, path: &Path) -> Result<usize, StartError> {
    match count_logs(disk, path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(0),
        count => count.map_err(|error| unusable(path, &error)),
    }
}

fn read_identity(disk: &dyn Disk, directory: &Path) -> io::Result<Option<(NodeId, Uuid)>> {
    let bytes = match read_file(disk, &directory.join(FILE_NAME), FILE_BYTES_MAX) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        bytes => bytes?,
    };
    // A damaged file is equivalent to a lost disk.
    let text = String::from_utf8_lossy(&bytes);
    let parts = text.trim().split_once(' ');
    Ok(parts.and_then(|(node, directory)| Some((node.parse().ok()?, directory.parse().ok()?))))
}

/// Removes the file before the node votes, so that the directory ID cannot outlive the votes.
fn remove_identity(disk: &dyn Disk, directory: &Path) -> io::Result<()> {
    let path = directory.join(FILE_NAME);
    if !disk.exists(&path)? {
        return Ok(());
    }
    // `meta.properties` must be durable first, even if its writer exited before the sync.
    disk.sync_dir(directory)?;
    disk.remove_file(&path)?;
    disk.sync_dir(directory)
}

#[cfg(test)]
mod tests {
    use ottla_metadata::config::properties::parse;
    use ottla_world::memory::{MemoryDisk, SeededRandom};

    use super::*;
    use crate::controller::bootstrap::FIRST_SNAPSHOT;
    use crate::storage::Storage;

    const NODE: NodeId = NodeId(1);

    fn config(text: &str) -> ServerConfig {
        ServerConfig::new(parse(text)).expect("valid").0
    }

    fn format(storage: EmptyStorage, config: &ServerConfig) -> Result<(), StartError> {
        let directory = storage.directory_id();
        let voter = Voter { id: NODE, directory, host: "host".to_owned(), port: 1 };
        storage.format(config, "cluster", &[voter], Vec::new(), 0)
    }

    #[test]
    fn directory_id_survives_a_crash_at_every_step_of_formatting() {
        for text in ["log.dirs=/m,/a", "log.dirs=/a,/b\nmetadata.log.dir=/m"] {
            let config = config(text);
            for operations in 0.. {
                let memory = Arc::new(MemoryDisk::new(operations));
                let disk: Arc<dyn Disk> = memory.clone();
                let random = SeededRandom::new(operations);
                disk.create_dir_all(Path::new("/m/lost+found")).expect("a directory");
                let open = || EmptyStorage::open(&config, NODE, &disk, &random).expect("usable");
                let storage = open().expect("empty");
                let id = storage.directory_id();
                memory.stop_after(operations);
                let is_complete = format(storage, &config).is_ok();
                memory.crash();
                if let Some(again) = open() {
                    assert!(!is_complete, "a completed format is durable");
                    format(again, &config).expect("formatted");
                }
                let storage = Storage::open(&config, NODE, false, &disk, &random).expect("usable");
                assert_eq!(storage.metadata_directory_id(disk.as_ref()), id, "{operations}");
                assert_eq!((&*storage.cluster_id, storage.directories.len()), ("cluster", 2));
                let snapshot = Path::new("/m").join(METADATA_LOG).join(FIRST_SNAPSHOT);
                assert!(disk.exists(&snapshot).expect("readable"), "{operations}");
                assert!(!disk.exists(&Path::new("/m").join(FILE_NAME)).expect("readable"));
                if is_complete {
                    assert!(operations > 5, "the crashes did not interrupt anything");
                    break;
                }
            }
        }
    }

    #[test]
    fn empty_metadata_directory_is_rejected_if_another_directory_is_in_use() {
        for text in ["log.dirs=/m,/a", "log.dirs=/a\nmetadata.log.dir=/m"] {
            let config = config(text);
            let disk: Arc<dyn Disk> = Arc::new(MemoryDisk::new(1));
            disk.create_dir_all(Path::new("/a/orders-0")).expect("a directory");
            let opened = EmptyStorage::open(&config, NODE, &disk, &SeededRandom::new(1));
            let error = opened.map(|_| ()).expect_err("a volume may be missing");
            assert!(error.detail.contains("should contain the metadata log"), "{error}");
            assert!(!disk.exists(Path::new("/m")).expect("readable"));
        }
    }

    #[test]
    fn copied_directory_gets_its_own_id() {
        let config = config("log.dirs=/m");
        let disk: Arc<dyn Disk> = Arc::new(MemoryDisk::new(1));
        let random = SeededRandom::new(1);
        let id_of = |node| {
            let storage = EmptyStorage::open(&config, NodeId(node), &disk, &random);
            storage.expect("usable").expect("empty").directory_id()
        };
        let first = id_of(1);
        assert_eq!(id_of(1), first);
        assert_ne!(id_of(2), first);
    }
}
