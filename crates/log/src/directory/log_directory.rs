//! An open log directory: locking, the clean shutdown marker, and log creation and deletion.
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_ids::BrokerEpoch;
use ottla_wire::{TopicPartition, Uuid};
use ottla_world::disk::{Lock, read_file, replace_file};
use ottla_world::{DescriptorCache, Disk};
use parking_lot::Mutex;

use super::checkpoint_table::CheckpointTable;
use super::checkpoints::{Checkpoint, OffsetsByPartition};
use super::cleaner_checkpoint::CleanerCheckpoint;
use super::departures::Departures;
use super::inventory::Inventory;
use super::pending_work::WaitingLogs;
use super::renaming::{rename_to_delete, rename_to_keep};
use super::wal::DirectoryWal;
use crate::config::LogConfig;
use crate::error::{Error, Result};
use crate::log::{Log, OpenLogOptions, RollSyncSpeed, create_restore_marker_in, topic_id_in};

const LOCK: &str = ".lock";
const CLEAN_SHUTDOWN: &str = ".kafka_cleanshutdown";
/// The suffix of a deleted log's directory.
pub(super) const DELETE_SUFFIX: &str = "-delete";
/// The directory suffix for a stray log, meaning one that is not in the cluster metadata.
pub(super) const STRAY_SUFFIX: &str = "-stray";
/// The maximum length of a file name.
pub(super) const NAME_BYTES_MAX: usize = 255;

/// An open, locked log directory.
#[derive(Debug)]
pub struct LogDirectory {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) path: PathBuf,
    pub(super) high_watermarks: OffsetsByPartition,
    pub(super) checkpoints: Arc<CheckpointTable>,
    pub(super) cleaner_checkpoint: Arc<CleanerCheckpoint>,
    pub(super) waiting_logs: Arc<WaitingLogs>,
    pub(super) inventory: Arc<Inventory>,
    pub(super) departures: Mutex<Departures>,
    /// True if a power failure could return a deleted or stray log to its former name.
    has_unsynced_renames: Mutex<bool>,
    /// Broker epoch from the clean shutdown marker, read when the directory was opened.
    pub(super) clean_shutdown: Option<BrokerEpoch>,
    descriptors: Arc<DescriptorCache>,
    roll_sync_speed: Arc<RollSyncSpeed>,
    pub(super) wal: Option<DirectoryWal>,
    #[expect(dead_code, reason = "held, not used")]
    pub(super) lock: Box<dyn Lock>,
}

impl LogDirectory {
    /// Opens the directory, creating it if necessary, and acquires its `.lock`. Reads and removes
    /// the clean shutdown marker, so that any later crash triggers recovery.
    ///
    /// # Errors
    /// Returns [`Error::Locked`] if another process holds the lock.
    pub fn open(disk: Arc<dyn Disk>, path: &Path) -> Result<LogDirectory> {
        create(disk.as_ref(), path)?;
        let lock_path = path.join(LOCK);
        let lock = match disk.lock(&lock_path) {
            Ok(lock) => lock,
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                return Err(Error::Locked { path: lock_path });
            }
            Err(error) => return Err(Error::io("lock", &lock_path)(error)),
        };
        let inventory = Arc::new(Inventory::read(Arc::clone(&disk), path));
        // If this fails, the clean shutdown marker remains.
        let checkpoints = CheckpointTable::read(Arc::clone(&disk), path, Arc::clone(&inventory))?;
        let mut directory = LogDirectory {
            cleaner_checkpoint: Arc::new(CleanerCheckpoint::read(Arc::clone(&disk), path)?),
            checkpoints: Arc::new(checkpoints),
            inventory,
            disk,
            path: path.to_owned(),
            high_watermarks: OffsetsByPartition::new(),
            waiting_logs: Arc::default(),
            departures: Mutex::default(),
            has_unsynced_renames: Mutex::new(false),
            clean_shutdown: None,
            wal: None,
            descriptors: Arc::default(),
            roll_sync_speed: Arc::default(),
            lock,
        };
        directory.clean_shutdown = directory.take_clean_shutdown()?;
        if directory.clean_shutdown.is_none() {
            // The process that created the directory may have crashed before syncing the parent
            // directory.
            sync_parent_directory(directory.disk.as_ref(), path)?;
        }
        for kind in Checkpoint::ALL {
            directory.drop_stale_offsets(kind);
        }
        directory.high_watermarks = directory.checkpoints.offsets(Checkpoint::HighWatermarks);
        Ok(directory)
    }

    /// Creates the directory and its missing ancestors durably, without opening it.
    ///
    /// # Errors
    /// An I/O error occurs.
    pub fn create_durably(disk: &dyn Disk, path: &Path) -> Result<()> {
        create(disk, path)?;
        sync_parent_directory(disk, path)
    }

    /// Makes this directory's logs share an open file limit with the logs of other directories.
    pub fn share_descriptors(&mut self, descriptors: &Arc<DescriptorCache>) {
        self.descriptors = Arc::clone(descriptors);
    }

    /// Returns the directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the disk that the directory is on.
    pub fn disk(&self) -> &Arc<dyn Disk> {
        &self.disk
    }

    /// Returns the inventory of logs that have held records in this directory.
    pub fn inventory(&self) -> &Inventory {
        &self.inventory
    }

    /// Reads the topic ID from a log's `partition.metadata`. The log need not be open. Returns
    /// `None` if the file is missing or corrupt.
    pub fn read_topic_id(&self, partition: &TopicPartition) -> Result<Option<Uuid>> {
        topic_id_in(self.disk.as_ref(), &self.log_path(partition))
    }

    pub(super) fn log_path(&self, partition: &TopicPartition) -> PathBuf {
        self.path.join(partition.to_string())
    }

    /// Returns the broker epoch recorded at the last shutdown, or `None` if the shutdown was
    /// unclean.
    pub fn clean_shutdown_broker_epoch(&self) -> Option<BrokerEpoch> {
        self.clean_shutdown
    }

    fn take_clean_shutdown(&self) -> Result<Option<BrokerEpoch>> {
        let path = self.path.join(CLEAN_SHUTDOWN);
        let contents = match read_file(self.disk.as_ref(), &path, 4096) {
            Ok(contents) => Some(contents),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => return Err(Error::io("read", &path)(error)),
        };
        if contents.is_some() {
            self.disk.remove_file(&path).map_err(Error::io("remove", &path))?;
        }
        // Sync even if the marker is missing: an earlier process may have removed it and been
        // killed before syncing. A power failure would then restore the marker, and recovery would
        // be skipped.
        self.disk.sync_dir(&self.path).map_err(Error::io("sync", &self.path))?;
        Ok(contents.as_deref().map(parse_broker_epoch))
    }

    /// Writes `.kafka_cleanshutdown`. Every log must be closed and the recovery points checkpointed
    /// first.
    pub fn mark_clean_shutdown(&self, broker_epoch: BrokerEpoch) -> Result<()> {
        let path = self.path.join(CLEAN_SHUTDOWN);
        let contents = format!(r#"{{"version":0,"brokerEpoch":{broker_epoch}}}"#);
        replace_file(self.disk.as_ref(), &path, contents.as_bytes())
            .map_err(Error::io("write", &path))
    }

    /// Creates the log for a new partition, or completes an earlier failed attempt.
    ///
    /// # Errors
    /// Returns [`Error::Occupied`] if the directory belongs to another log, which is left
    /// untouched.
    pub fn create_log(
        &self,
        partition: &TopicPartition,
        topic_id: Option<Uuid>,
        config: Arc<LogConfig>,
        now_ms: i64,
    ) -> Result<Log> {
        let directory = self.prepare_log_path(partition, topic_id)?;
        self.open_new_log(directory, topic_id, config, now_ms)
    }

    /// Like [`LogDirectory::create_log`], but the log has a restore marker, and no crash can leave
    /// it without one. `unique` is the same as for [`LogDirectory::delete_log`].
    pub fn create_restoring_log(
        &self,
        partition: &TopicPartition,
        topic_id: Uuid,
        config: Arc<LogConfig>,
        unique: &str,
        now_ms: i64,
    ) -> Result<Log> {
        let disk = self.disk.as_ref();
        let directory = self.prepare_log_path(partition, Some(topic_id))?;
        if disk.exists(&directory).map_err(Error::io("stat", &directory))? {
            create_restore_marker_in(disk, &directory)?;
        } else {
            // Even an empty directory is loaded as a log, so the marker is written under a name
            // that the next startup deletes.
            let staged = self.path.join(name_with_suffix(partition, unique, DELETE_SUFFIX));
            disk.create_dir_all(&staged).map_err(Error::io("create", &staged))?;
            create_restore_marker_in(disk, &staged)
                .and_then(|()| {
                    disk.rename(&staged, &directory).map_err(Error::io("rename", &staged))
                })
                .inspect_err(|_| drop(self.remove(&staged)))?;
        }
        sync_parent_directory(disk, &directory)?;
        self.open_new_log(directory, Some(topic_id), config, now_ms)
    }

    /// Returns the path for a new log, after durably removing every trace of an earlier log there.
    fn prepare_log_path(
        &self,
        partition: &TopicPartition,
        topic_id: Option<Uuid>,
    ) -> Result<PathBuf> {
        let directory = self.log_path(partition);
        self.check_not_withheld(partition, topic_id)?;
        if !self.is_free_for(partition, topic_id)? {
            return Err(Error::Occupied { path: directory });
        }
        self.sync_renames()?;
        self.cancel_departure(partition)?;
        self.remove_from_checkpoints(partition)?;
        Ok(directory)
    }

    /// Ensures that no removed log returns after a power failure. It could return without its
    /// `partition.metadata`, and the inventory would then attribute its records to the new topic.
    fn sync_renames(&self) -> Result<()> {
        let mut has_unsynced_renames = self.has_unsynced_renames.lock();
        if *has_unsynced_renames {
            self.disk.sync_dir(&self.path).map_err(Error::io("sync", &self.path))?;
            *has_unsynced_renames = false;
        }
        Ok(())
    }

    /// Returns the options for a log in this directory that has no checkpoints.
    pub(super) fn log_options(
        &self,
        path: PathBuf,
        config: Arc<LogConfig>,
        now_ms: i64,
    ) -> OpenLogOptions {
        OpenLogOptions {
            descriptors: Arc::clone(&self.descriptors),
            roll_sync_speed: Arc::clone(&self.roll_sync_speed),
            ..OpenLogOptions::new(path, config, now_ms)
        }
    }

    fn open_new_log(
        &self,
        directory: PathBuf,
        topic_id: Option<Uuid>,
        config: Arc<LogConfig>,
        now_ms: i64,
    ) -> Result<Log> {
        let options = self.log_options(directory, config, now_ms);
        let mut log = Log::open(Arc::clone(&self.disk), options)?;
        if let Some(topic_id) = topic_id {
            log.assign_topic_id(topic_id)?;
        }
        self.attach(&mut log);
        Ok(log)
    }

    /// Returns true unless the partition's directory belongs to another log. Opening that log would
    /// recover it while it is being written.
    fn is_free_for(&self, partition: &TopicPartition, topic_id: Option<Uuid>) -> Result<bool> {
        let path = self.log_path(partition);
        if !self.disk.exists(&path).map_err(Error::io("stat", &path))? {
            return Ok(true);
        }
        let contents = self.read_contents(partition)?;
        if contents.topic_id.is_some() {
            return Ok(contents.topic_id == topic_id);
        }
        // On a case-insensitive file system, the existing directory may belong to a name that
        // differs only in case.
        let entries = self.disk.read_dir(&self.path).map_err(Error::io("list", &self.path))?;
        let name = partition.to_string();
        Ok(!contents.has_records && entries.iter().any(|entry| entry.name == name))
    }

    /// Renames a log's directory to `<topic>-<partition>.<unique>-delete`, so that the name is free.
    /// [`LogDirectory::remove`] removes the returned path. `unique` is 32 hexadecimal digits in Kafka.
    pub fn delete_log(&self, log: Log, unique: &str) -> Result<PathBuf> {
        self.rename_log(log, unique, DELETE_SUFFIX)
    }

    /// Renames a log's directory to `<topic>-<partition>.<unique>-stray`. Used when the partition
    /// is missing from the metadata but is not known to have been deleted. The files remain until
    /// an operator removes them.
    pub fn mark_stray(&self, log: Log, unique: &str) -> Result<PathBuf> {
        self.rename_log(log, unique, STRAY_SUFFIX)
    }

    /// Like [`LogDirectory::delete_log`], but for a log that could not be opened.
    pub fn delete_failed(&self, partition: &TopicPartition, unique: &str) -> Result<PathBuf> {
        self.rename_directory(&self.log_path(partition), partition, unique, DELETE_SUFFIX)
    }

    /// Like [`LogDirectory::mark_stray`], but for a log that could not be opened.
    pub fn mark_failed_stray(&self, partition: &TopicPartition, unique: &str) -> Result<PathBuf> {
        self.rename_directory(&self.log_path(partition), partition, unique, STRAY_SUFFIX)
    }

    fn rename_log(&self, mut log: Log, unique: &str, kind: &str) -> Result<PathBuf> {
        log.detach_wal();
        self.rename_directory(log.directory(), log.partition(), unique, kind)
    }

    pub(super) fn rename_directory(
        &self,
        directory: &Path,
        partition: &TopicPartition,
        unique: &str,
        kind: &str,
    ) -> Result<PathBuf> {
        let renamed = self.path.join(name_with_suffix(partition, unique, kind));
        if kind == DELETE_SUFFIX {
            rename_to_delete(self.disk.as_ref(), directory, &renamed)?;
        } else {
            rename_to_keep(self.disk.as_ref(), directory, &renamed)?;
        }
        if directory == self.log_path(partition) {
            *self.has_unsynced_renames.lock() = true;
            self.inventory.remove(partition);
            self.checkpoints.row(partition).clear();
            self.cleaner_checkpoint.forget(partition);
        }
        Ok(renamed)
    }

    /// Removes a deleted log's files.
    pub fn remove(&self, deleted: &Path) -> Result<()> {
        match self.disk.remove_dir_all(deleted) {
            Ok(()) => Ok(()),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            Err(error) => Err(Error::io("remove", deleted)(error)),
        }
    }
}

/// Creates a directory if it is missing, and makes any newly created ancestors durable. The
/// caller syncs the directory's own entry.
fn create(disk: &dyn Disk, path: &Path) -> Result<()> {
    let mut created = Vec::new();
    for directory in path.ancestors().filter(|directory| *directory != Path::new("")) {
        if disk.exists(directory).map_err(Error::io("stat", directory))? {
            break;
        }
        created.push(directory);
    }
    if created.is_empty() {
        return Ok(());
    }
    disk.create_dir_all(path).map_err(Error::io("create", path))?;
    created.iter().skip(1).try_for_each(|directory| sync_parent_directory(disk, directory))
}

/// Makes a directory's entry durable by syncing its parent.
fn sync_parent_directory(disk: &dyn Disk, directory: &Path) -> Result<()> {
    // A single-component path has an empty parent, which means the current directory.
    let parent = (directory.parent())
        .map(|parent| if parent == Path::new("") { Path::new(".") } else { parent });
    let Some(parent) = parent else { return Ok(()) };
    match disk.sync_dir(parent) {
        // The parent belongs to another user, who created this directory for us.
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Ok(()),
        // The directory is a mount point on a file system that cannot be synced.
        Err(error)
            if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::ReadOnlyFilesystem) =>
        {
            Ok(())
        }
        synced => synced.map_err(Error::io("sync", parent)),
    }
}

/// Returns `<topic>-<partition>.<unique>` followed by `kind`, truncating the partition name if the
/// result would be too long.
fn name_with_suffix(partition: &TopicPartition, unique: &str, kind: &str) -> String {
    let suffix = format!(".{unique}{kind}");
    let mut name = partition.to_string();
    name.truncate(NAME_BYTES_MAX - suffix.len());
    name + &suffix
}

/// Returns a name for a directory of a partition's records that no broker uses.
pub(crate) fn stray_name(partition: &TopicPartition, unique: &str) -> String {
    name_with_suffix(partition, unique, STRAY_SUFFIX)
}

/// Parses the number after `"brokerEpoch":`. Returns -1 if it is missing, as in markers written by
/// older versions.
fn parse_broker_epoch(contents: &[u8]) -> BrokerEpoch {
    let text = String::from_utf8_lossy(contents);
    let Some((_, after)) = text.split_once("\"brokerEpoch\":") else { return BrokerEpoch::NONE };
    let number = after.trim_start().split([',', '}', ' ']).next().unwrap_or_default();
    number.parse().unwrap_or(BrokerEpoch::NONE)
}
