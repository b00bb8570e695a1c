//! Lists and opens the logs in a log directory.
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use ottla_wire::TopicPartition;
use ottla_world::worker;
use parking_lot::Mutex;

use super::checkpoints::Checkpoint;
use super::future_logs::FutureLog;
use super::log_directory::{DELETE_SUFFIX, LogDirectory, STRAY_SUFFIX};
use crate::config::LogConfig;
use crate::error::{Error, Result};
use crate::log::{Log, RecoveryProgress, UnopenedLog};
use crate::names::{FUTURE_SUFFIX, parse_directory_name};

/// The metadata log, which the node manages separately.
const METADATA_TOPIC: &str = "__cluster_metadata";

/// The contents of a log directory, according to its entries.
#[derive(Debug, Default)]
pub struct DirectoryListing {
    /// Partitions that have a log, in name order.
    pub partitions: Vec<TopicPartition>,
    /// Directories of deleted logs, for [`LogDirectory::remove`].
    pub deleted: Vec<PathBuf>,
    /// Future logs of partitions that were being moved to this directory.
    pub futures: Vec<FutureLog>,
}

/// Options for loading a log directory.
pub struct LoadOptions<'a> {
    /// Returns the log settings for a partition.
    pub config_for: &'a (dyn Fn(&TopicPartition) -> Arc<LogConfig> + Sync),
    /// `num.recovery.threads.per.data.dir`.
    pub threads: usize,
    /// Wall-clock time in milliseconds since the Unix epoch.
    pub now_ms: i64,
}

/// The result of loading a log directory.
#[derive(Debug, Default)]
pub struct LoadedLogs {
    /// Logs that were opened, sorted by name.
    pub logs: Vec<Log>,
    /// Logs that failed to open.
    pub failed: Vec<(TopicPartition, Error)>,
    /// Directories of deleted logs, for [`LogDirectory::remove`].
    pub deleted: Vec<PathBuf>,
}

impl LogDirectory {
    /// Lists the logs without opening them. Skips `__cluster_metadata`, which the node manages, and
    /// any directory that does not belong to a partition.
    pub fn list(&self) -> Result<DirectoryListing> {
        let mut listing = DirectoryListing::default();
        let entries = self.disk.read_dir(&self.path).map_err(Error::io("list", &self.path))?;
        for entry in entries {
            if !entry.is_dir {
                self.note_departure(&entry.name);
            } else if entry.name.ends_with(DELETE_SUFFIX) {
                listing.deleted.push(self.path.join(&entry.name));
            } else if entry.name.ends_with(STRAY_SUFFIX) {
                tracing::warn!(
                    directory = entry.name,
                    "keeping the directory of an unknown partition; remove it if it is not needed"
                );
            } else if let Some(partition) = parse_directory_name(&entry.name)
                && &*partition.topic != METADATA_TOPIC
            {
                if entry.name.ends_with(FUTURE_SUFFIX) {
                    let path = self.path.join(&entry.name);
                    listing.futures.push(FutureLog { partition, path });
                } else {
                    listing.partitions.push(partition);
                }
            }
        }
        let present: BTreeSet<&TopicPartition> = listing.partitions.iter().collect();
        self.checkpoints.retain(|partition| present.contains(partition));
        self.cleaner_checkpoint.retain(|partition| present.contains(partition));
        self.expect_logs(listing.partitions.len());
        Ok(listing)
    }

    /// Lists a log's files, from which the caller can estimate the cost of opening it.
    pub fn find_log(
        &self,
        partition: &TopicPartition,
        config: Arc<LogConfig>,
        now_ms: i64,
    ) -> Result<UnopenedLog> {
        let mut options = self.log_options(self.path.join(partition.to_string()), config, now_ms);
        let row = self.checkpoints.row(partition);
        options.recovery_point = row.get(Checkpoint::RecoveryPoints).unwrap_or(0);
        options.log_start_offset = row.get(Checkpoint::LogStarts).unwrap_or(0);
        options.high_watermark = row.get(Checkpoint::HighWatermarks).unwrap_or(0);
        options.cleaned_to = self.cleaner_checkpoint.get(partition);
        options.clean = self.clean_shutdown.is_some();
        let find = |()| UnopenedLog::find(Arc::clone(&self.disk), options);
        let found = self.check_not_withheld(partition, None).and_then(find);
        found.inspect_err(|_| self.skip_log(partition))
    }

    /// Opens a log returned by `find_log`, recovering it after an unclean shutdown.
    ///
    /// # Errors
    /// Returns [`Error::Stopped`] if the recovery was canceled through `progress`.
    pub fn open_log(&self, found: UnopenedLog, progress: &RecoveryProgress) -> Result<Log> {
        let now_ms = found.now_ms();
        let synced_to = found.recovery_point();
        let partition = found.partition().clone();
        let opened = found.open(progress).and_then(|mut log| {
            // Recovery may have truncated the log.
            if log.cleaned_to() < self.cleaner_checkpoint.get(log.partition()) {
                self.cleaner_checkpoint.lower(log.partition(), log.cleaned_to())?;
            }
            log.attach_cleaner_checkpoint(Arc::clone(&self.cleaner_checkpoint));
            self.restore(&mut log, synced_to, now_ms)?;
            Ok(log)
        });
        let mut log = opened.inspect_err(|error| {
            if !matches!(error, Error::Stopped { .. }) {
                self.skip_log(&partition);
            }
        })?;
        log.attach_inventory(Arc::clone(&self.inventory));
        let row = self.checkpoints.row(log.partition());
        if let Some(high_watermark) = row.get(Checkpoint::HighWatermarks) {
            log.update_high_watermark(high_watermark)?;
        }
        log.begin_publishing(row, self.work_requests(log.partition()));
        Ok(log)
    }

    /// Lists and opens all logs, blocking until they are loaded.
    pub fn load(&self, options: &LoadOptions<'_>) -> Result<LoadedLogs> {
        let mut listing = self.list()?;
        let partitions = std::mem::take(&mut listing.partitions);
        let open = |partition: &TopicPartition| {
            let config = (options.config_for)(partition);
            let found = self.find_log(partition, config, options.now_ms)?;
            self.open_log(found, &RecoveryProgress::default())
        };
        let opened = in_parallel(partitions, options.threads, &open);
        let mut loaded = LoadedLogs { deleted: listing.deleted, ..LoadedLogs::default() };
        for (partition, outcome) in opened {
            match outcome {
                Ok(log) => loaded.logs.push(log),
                Err(error) => {
                    tracing::error!(%partition, error = &error as &dyn std::error::Error, "cannot load log");
                    loaded.failed.push((partition, error));
                }
            }
        }
        Ok(loaded)
    }
}

/// Runs `work` for each item on up to `threads` threads and returns the results sorted by item.
fn in_parallel<K: Clone + Ord + Send, V: Send>(
    items: Vec<K>,
    threads: usize,
    work: &(impl Fn(&K) -> V + Sync),
) -> BTreeMap<K, V> {
    let threads = threads.clamp(1, items.len().max(1));
    let waiting = Mutex::new(items.into_iter());
    let done = Mutex::new(BTreeMap::new());
    let run = || {
        loop {
            let Some(item) = waiting.lock().next() else { break };
            let outcome = work(&item);
            done.lock().insert(item, outcome);
        }
    };
    worker::run_in_parallel("log-recovery", threads, &run);
    done.into_inner()
}
