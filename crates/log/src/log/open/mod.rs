//! Opens a log, recovering it after an unclean shutdown.
mod files;
mod load;
mod progress;
mod recover;
mod salvage;
mod wal_replay;

use std::path::PathBuf;
use std::sync::Arc;

pub use files::UnopenedLog;
pub use progress::RecoveryProgress;

use ottla_world::DescriptorCache;

use super::RollSyncSpeed;
use crate::config::LogConfig;

/// Options for opening a log.
#[derive(Clone, Debug)]
pub struct OpenLogOptions {
    /// The partition's directory, `<topic>-<partition>` (created when absent).
    pub directory: PathBuf,
    /// The log's settings.
    pub config: Arc<LogConfig>,
    /// End offset of the records known to be on disk.
    pub recovery_point: i64,
    /// The checkpointed log start offset (set by DeleteRecords), or 0.
    pub log_start_offset: i64,
    /// The checkpointed high watermark, or 0. It only serves as evidence of lost records.
    pub high_watermark: i64,
    /// The checkpointed cleaner offset, or 0. Records below it are compacted.
    pub cleaned_to: i64,
    /// See [`Log::producer_reset_offset`]. Recovery needs it to rebuild the producer state.
    pub producer_reset_offset: Option<i64>,
    /// True if the log was closed cleanly and needs no recovery.
    pub clean: bool,
    /// Wall-clock time in milliseconds since the Unix epoch.
    pub now_ms: i64,
    /// The open file limit, shared with the broker's other logs.
    pub descriptors: Arc<DescriptorCache>,
    /// The speed of directory syncs, shared with the other logs in the log directory.
    pub roll_sync_speed: Arc<RollSyncSpeed>,
}

impl OpenLogOptions {
    /// Creates options for a log in `directory` that has no checkpoints.
    pub fn new(
        directory: impl Into<PathBuf>,
        config: Arc<LogConfig>,
        now_ms: i64,
    ) -> OpenLogOptions {
        OpenLogOptions {
            directory: directory.into(),
            config,
            recovery_point: 0,
            log_start_offset: 0,
            high_watermark: 0,
            cleaned_to: 0,
            producer_reset_offset: None,
            clean: false,
            now_ms,
            descriptors: Arc::default(),
            roll_sync_speed: Arc::default(),
        }
    }
}
