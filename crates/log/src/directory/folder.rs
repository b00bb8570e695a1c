//! An open folder: its lock, its end in order, logs created and given up.
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_wire::Uuid;
use ottla_world::disk::{Lock, read_file, replace_file};
use ottla_world::{Descriptors, Disk};
use parking_lot::Mutex;

use super::checkpoints::{CheckpointedNames, HIGH_WATERMARKS, OffsetsByPartition, lenient_offsets};
use super::inventory::Inventory;
use super::journaled::FolderJournal;
use crate::config::LogConfig;
use crate::error::{Error, Result};
use crate::log::{Log, OpenLog, topic_id_in};
use crate::names::TopicPartition;

const LOCK: &str = ".lock";
const CLEAN_SHUTDOWN: &str = ".kafka_cleanshutdown";
/// The suffix of a deleted log's directory.
pub(super) const DELETE_SUFFIX: &str = "-delete";
/// The suffix of the directory of a log that the metadata does not know.
pub(super) const STRAY_SUFFIX: &str = "-stray";
/// The longest name a file may have.
pub(super) const NAME_BYTES_MAX: usize = 255;

/// An open folder of logs; holds its lock.
#[derive(Debug)]
pub struct LogDirectory {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) path: PathBuf,
    pub(super) high_watermarks: OffsetsByPartition,
    /// Held while a checkpoint is written.
    pub(super) checkpointed: Mutex<CheckpointedNames>,
    pub(super) inventory: Arc<Inventory>,
    /// Broker epoch in the clean-shutdown marker, taken when the folder was opened.
    pub(super) clean_shutdown: Option<i64>,
    pub(super) descriptors: Arc<Descriptors>,
    pub(super) journal: Option<FolderJournal>,
    #[expect(dead_code, reason = "held, not used")]
    pub(super) lock: Box<dyn Lock>,
}

impl LogDirectory {
    /// Opens the folder, creating it when absent, and takes its `.lock`. The clean-shutdown marker is
    /// read and removed: from now on a crash is a crash.
    ///
    /// # Errors
    /// [`Error::Locked`] when another process has it.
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
        let mut high_watermarks = lenient_offsets(disk.as_ref(), &path.join(HIGH_WATERMARKS))?;
        let mut directory = LogDirectory {
            inventory: Arc::new(Inventory::read(Arc::clone(&disk), path)),
            disk,
            path: path.to_owned(),
            high_watermarks: OffsetsByPartition::new(),
            checkpointed: Mutex::default(),
            clean_shutdown: None,
            journal: None,
            descriptors: Arc::default(),
            lock,
        };
        directory.clean_shutdown = directory.take_clean_shutdown()?;
        if directory.clean_shutdown.is_none() {
            // The process that created the folder may have ended before it synced the name.
            keep_name(directory.disk.as_ref(), path)?;
        }
        directory.drop_stale_offsets(HIGH_WATERMARKS, &mut high_watermarks);
        directory.high_watermarks = high_watermarks;
        Ok(directory)
    }

    /// Has its logs share a limit on open files with the logs of other folders.
    pub fn share_descriptors(&mut self, descriptors: &Arc<Descriptors>) {
        self.descriptors = Arc::clone(descriptors);
    }

    /// The folder.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The disk it is on.
    pub fn disk(&self) -> &Arc<dyn Disk> {
        &self.disk
    }

    /// The logs that have held records here.
    pub fn inventory(&self) -> &Inventory {
        &self.inventory
    }

    /// The id in the `partition.metadata` of a log that need not be open; `None` if the file is absent or damaged.
    pub fn topic_id_of(&self, partition: &TopicPartition) -> Result<Option<Uuid>> {
        topic_id_in(self.disk.as_ref(), &self.log_path(partition))
    }

    pub(super) fn log_path(&self, partition: &TopicPartition) -> PathBuf {
        self.path.join(partition.to_string())
    }

    /// The broker epoch that the last process left when it shut down in order; `None` when it did not.
    pub fn clean_shutdown_broker_epoch(&self) -> Option<i64> {
        self.clean_shutdown
    }

    fn take_clean_shutdown(&self) -> Result<Option<i64>> {
        let path = self.path.join(CLEAN_SHUTDOWN);
        let contents = match read_file(self.disk.as_ref(), &path, 4096) {
            Ok(contents) => Some(contents),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => return Err(Error::io("read", &path)(error)),
        };
        if contents.is_some() {
            self.disk.remove_file(&path).map_err(Error::io("remove", &path))?;
        }
        // Who removed it may have been killed before this: a loss of power would bring it back, and with it the
        // belief that nothing has to be recovered.
        self.disk.sync_dir(&self.path).map_err(Error::io("sync", &self.path))?;
        Ok(contents.as_deref().map(broker_epoch_of))
    }

    /// Leaves `.kafka_cleanshutdown`: every log was closed and the recovery points are checkpointed.
    pub fn mark_clean_shutdown(&self, broker_epoch: i64) -> Result<()> {
        let path = self.path.join(CLEAN_SHUTDOWN);
        let contents = format!(r#"{{"version":0,"brokerEpoch":{broker_epoch}}}"#);
        replace_file(self.disk.as_ref(), &path, contents.as_bytes())
            .map_err(Error::io("write", &path))
    }

    /// Creates the log of a new partition, or completes a creation that has failed. The caller must make sure that no
    /// checkpoint with the offsets of an earlier log of this name is still being written.
    ///
    /// # Errors
    /// [`Error::Occupied`] if the directory belongs to another log, which is left untouched.
    pub fn create_log(
        &self,
        partition: &TopicPartition,
        topic_id: Option<Uuid>,
        config: Arc<LogConfig>,
        now_ms: i64,
    ) -> Result<Log> {
        let directory = self.log_path(partition);
        if !self.is_free_for(partition, topic_id)? {
            return Err(Error::Occupied { path: directory });
        }
        self.remove_from_checkpoints(partition)?;
        let mut options = OpenLog::new(directory, config, now_ms);
        options.descriptors = Arc::clone(&self.descriptors);
        let mut log = Log::open(Arc::clone(&self.disk), options)?;
        if let Some(topic_id) = topic_id {
            log.assign_topic_id(topic_id)?;
        }
        self.attach(&mut log);
        Ok(log)
    }

    /// True unless another log has the partition's directory. Opening that log would recover it while it is being written.
    fn is_free_for(&self, partition: &TopicPartition, topic_id: Option<Uuid>) -> Result<bool> {
        let path = self.log_path(partition);
        if !self.disk.exists(&path).map_err(Error::io("look at", &path))? {
            return Ok(true);
        }
        let contents = self.contents_of(partition)?;
        if contents.topic_id.is_some() {
            return Ok(contents.topic_id == topic_id);
        }
        // A file system that ignores case finds a directory under spellings that it does not list.
        let entries = self.disk.read_dir(&self.path).map_err(Error::io("list", &self.path))?;
        let name = partition.to_string();
        Ok(!contents.has_records && entries.iter().any(|entry| entry.name == name))
    }

    /// Renames a log's directory to `<topic>-<partition>.<unique>-delete`, so that the name is free.
    /// [`LogDirectory::remove`] removes the returned path. `unique` is 32 hexadecimal digits in Kafka.
    pub fn delete_log(&self, log: Log, unique: &str) -> Result<PathBuf> {
        self.rename_log(log, unique, DELETE_SUFFIX)
    }

    /// Renames a log's directory to `<topic>-<partition>.<unique>-stray`: the metadata has no such partition,
    /// and has not deleted it either. The files stay until a person removes them.
    pub fn set_aside(&self, log: Log, unique: &str) -> Result<PathBuf> {
        self.rename_log(log, unique, STRAY_SUFFIX)
    }

    /// As [`LogDirectory::delete_log`], for a log that could not be opened.
    pub fn delete_failed(&self, partition: &TopicPartition, unique: &str) -> Result<PathBuf> {
        self.rename_directory(&self.log_path(partition), partition, unique, DELETE_SUFFIX)
    }

    /// As [`LogDirectory::set_aside`], for a log that could not be opened.
    pub fn set_aside_failed(&self, partition: &TopicPartition, unique: &str) -> Result<PathBuf> {
        self.rename_directory(&self.log_path(partition), partition, unique, STRAY_SUFFIX)
    }

    fn rename_log(&self, mut log: Log, unique: &str, kind: &str) -> Result<PathBuf> {
        log.leave_journal();
        self.rename_directory(log.directory(), log.partition(), unique, kind)
    }

    fn rename_directory(
        &self,
        directory: &Path,
        partition: &TopicPartition,
        unique: &str,
        kind: &str,
    ) -> Result<PathBuf> {
        let renamed = self.path.join(aside_name(partition, unique, kind));
        self.disk.rename(directory, &renamed).map_err(Error::io("rename", directory))?;
        if directory == self.log_path(partition) {
            self.inventory.remove(partition);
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

/// Creates a folder that is absent. The names of the parents that are made on the way are on disk then; its own
/// is seen to at every start.
fn create(disk: &dyn Disk, path: &Path) -> Result<()> {
    let mut made = Vec::new();
    for folder in path.ancestors().filter(|folder| *folder != Path::new("")) {
        if disk.exists(folder).map_err(Error::io("look at", folder))? {
            break;
        }
        made.push(folder);
    }
    if made.is_empty() {
        return Ok(());
    }
    disk.create_dir_all(path).map_err(Error::io("create", path))?;
    made.iter().skip(1).try_for_each(|folder| keep_name(disk, folder))
}

/// Makes a folder's own name durable.
fn keep_name(disk: &dyn Disk, folder: &Path) -> Result<()> {
    // A path of one name has an empty parent: the current directory.
    let parent = (folder.parent())
        .map(|parent| if parent == Path::new("") { Path::new(".") } else { parent });
    let Some(parent) = parent else { return Ok(()) };
    match disk.sync_dir(parent) {
        // The parent belongs to another user, who has given us this folder.
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Ok(()),
        synced => synced.map_err(Error::io("sync", parent)),
    }
}

/// `<topic>-<partition>.<unique>` and a kind, cut where it would be too long.
fn aside_name(partition: &TopicPartition, unique: &str, kind: &str) -> String {
    let suffix = format!(".{unique}{kind}");
    let mut name = partition.to_string();
    name.truncate(NAME_BYTES_MAX - suffix.len());
    name + &suffix
}

/// The number after `"brokerEpoch":`; -1 when there is none, as in markers of old versions.
fn broker_epoch_of(contents: &[u8]) -> i64 {
    let text = String::from_utf8_lossy(contents);
    let Some((_, after)) = text.split_once("\"brokerEpoch\":") else { return -1 };
    let number = after.trim_start().split([',', '}', ' ']).next().unwrap_or_default();
    number.parse().unwrap_or(-1)
}
