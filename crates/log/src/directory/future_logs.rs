//! Moves logs between log directories. Records are copied to a future log, whose name ends in
//! `-future`. Once it has caught up, the future log is renamed to replace the original.
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_wire::{TopicPartition, Uuid};

use super::checkpoints::Checkpoint;
use super::log_directory::{LogDirectory, NAME_BYTES_MAX, STRAY_SUFFIX};
use super::renaming::rename_to_use;
use crate::config::LogConfig;
use crate::error::{Error, Result};
use crate::log::{Log, RecoveryProgress, UnopenedLog, topic_id_in};
use crate::names::FUTURE_SUFFIX;

/// A future log left by an earlier process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FutureLog {
    /// The partition being moved.
    pub partition: TopicPartition,
    /// The future log's directory.
    pub path: PathBuf,
}

/// Returns true if the name of the partition's future log, including its 32-digit unique ID, fits
/// in a file name.
pub fn can_move(partition: &TopicPartition) -> bool {
    const UNIQUE_BYTES: usize = 32;
    let suffix_bytes = 1 + UNIQUE_BYTES + FUTURE_SUFFIX.len();
    partition.to_string().len() + suffix_bytes <= NAME_BYTES_MAX
}

impl LogDirectory {
    /// Creates an empty future log in this directory. `unique` is 32 hexadecimal digits, as in
    /// Kafka.
    pub fn create_future(
        &self,
        partition: &TopicPartition,
        topic_id: Uuid,
        unique: &str,
        config: Arc<LogConfig>,
        now_ms: i64,
    ) -> Result<Log> {
        self.free_log_path(partition)?;
        self.remove_from_checkpoints(partition)?;
        let path = self.path.join(format!("{partition}.{unique}{FUTURE_SUFFIX}"));
        let options = self.log_options(path.clone(), config, now_ms);
        let created = Log::open(Arc::clone(&self.disk), options).and_then(|mut log| {
            log.assign_topic_id(topic_id)?;
            Ok(log)
        });
        if created.as_ref().is_err_and(Error::is_disk_full) {
            // Otherwise, the next startup would resume a move that was rejected.
            self.remove(&path)?;
        }
        created
    }

    /// Reads the topic ID of an unopened future log. Returns `None` if its `partition.metadata` is
    /// missing or corrupt.
    pub fn read_future_topic_id(&self, future: &FutureLog) -> Result<Option<Uuid>> {
        topic_id_in(self.disk.as_ref(), &future.path)
    }

    /// Opens a future log left by an earlier process, recovering it after an unclean shutdown.
    pub fn open_future(
        &self,
        future: &FutureLog,
        config: Arc<LogConfig>,
        producer_reset_offset: Option<i64>,
        now_ms: i64,
    ) -> Result<Log> {
        let mut options = self.log_options(future.path.clone(), config, now_ms);
        options.producer_reset_offset = producer_reset_offset;
        options.clean = self.clean_shutdown.is_some();
        Log::open(Arc::clone(&self.disk), options)
    }

    /// Sets aside an unopened future log that has records, and returns its new path.
    pub fn mark_future_stray_unless_empty(
        &self,
        future: &FutureLog,
        unique: &str,
    ) -> Result<Option<PathBuf>> {
        if !self.has_segment_records(&future.path)? {
            return Ok(None);
        }
        self.rename_directory(&future.path, &future.partition, unique, STRAY_SUFFIX).map(Some)
    }

    /// Promotes a future log to the current log. It is synced and closed, renamed, and then
    /// reopened without visiting its closed segments.
    pub fn promote(&self, mut future: Log, now_ms: i64) -> Result<Log> {
        self.check_not_withheld(future.partition(), future.topic_id())?;
        let high_watermark = future.high_watermark();
        let log_start = future.log_start_offset();
        let recovered_to = future.close(now_ms)?;
        let path = self.free_log_path(future.partition())?;
        self.cancel_departure(future.partition())?;
        // The copy may have records that have since been compacted in the original.
        self.remove_from_checkpoints(future.partition())?;
        let retained_start = future.retained_start_offset();
        if retained_start > 0 {
            // Deleted records must not reappear from the copy.
            self.checkpoints
                .row(future.partition())
                .set(Checkpoint::LogStarts, Some(retained_start));
            self.checkpoints.write(Checkpoint::LogStarts)?;
        }
        let staged = self.stray_path_of(future.directory());
        rename_to_use(self.disk.as_ref(), future.directory(), &staged, &path)?;
        self.disk.sync_dir(&self.path).map_err(Error::io("sync", &self.path))?;
        let mut options = self.log_options(path, Arc::clone(future.config()), now_ms);
        options.clean = true;
        options.producer_reset_offset = future.producer_reset_offset();
        options.recovery_point = recovered_to;
        options.log_start_offset = log_start;
        let mut log =
            UnopenedLog::from_closed(future, options)?.open(&RecoveryProgress::default())?;
        log.update_high_watermark(high_watermark)?;
        self.attach(&mut log);
        Ok(log)
    }

    /// Returns a name for a future log's files that no startup opens or deletes.
    fn stray_path_of(&self, future: &Path) -> PathBuf {
        let name = future.file_name().unwrap_or_default().to_string_lossy();
        self.path.join(format!("{}{STRAY_SUFFIX}", name.trim_end_matches(FUTURE_SUFFIX)))
    }

    /// Returns the path that a future log gets on promotion, or an error if that path exists.
    fn free_log_path(&self, partition: &TopicPartition) -> Result<PathBuf> {
        let path = self.log_path(partition);
        if self.disk.exists(&path).map_err(Error::io("stat", &path))? {
            return Err(Error::Occupied { path });
        }
        Ok(path)
    }
}
