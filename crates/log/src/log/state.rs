//! The `Log` struct and its simple accessors.
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use ottla_ids::ProducerEpoch;
use ottla_wire::{TopicPartition, Uuid};
use ottla_world::Disk;

use super::deletion::{RetiredFiles, UnsyncedDeletion};
use super::durability::{RecoveryMarker, RollSync, RollSyncSpeed, UnsyncedChanges, WalState};
use super::published::Published;
use super::recent::RecentBatches;
use super::status::LogStatus;
use super::swap::Swap;
use super::table_hold::TablePosition;
use super::tiering::RemoteState;
use crate::append::AppendPolicy;
use crate::config::LogConfig;
use crate::directory::{CleanerCheckpoint, Inventory};
use crate::epochs::LeaderEpochs;
use crate::producers::{ActiveProducer, Producers};
use crate::segment::{Segment, SegmentLocation};

/// A partition's log. Callers guard it with a mutex.
#[derive(Debug)]
pub struct Log {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) directory: PathBuf,
    /// Location of the segment files.
    pub(super) location: Arc<SegmentLocation>,
    pub(super) partition: TopicPartition,
    /// The partition's name, for messages.
    pub(super) name: Arc<str>,
    pub(super) topic_id: Option<Uuid>,
    pub(super) config: Arc<LogConfig>,
    /// Segments by base offset. Never empty, and the last segment is active. They are boxed because
    /// a B-tree node reserves space for eleven values, and most logs have only one segment.
    pub(super) segments: BTreeMap<i64, Box<Segment>>,
    pub(super) epochs: LeaderEpochs,
    pub(super) producers: Producers,
    /// The local log start. A tiered log may start before it.
    pub(super) log_start: i64,
    pub(super) remote: RemoteState,
    pub(super) table_position: TablePosition,
    pub(super) high_watermark: i64,
    /// Absent for a log outside a log directory.
    pub(super) published: Option<Published>,
    pub(super) log_end: i64,
    /// Offset after the last record. Lower than the log end offset if a truncation left a gap.
    pub(super) records_end: i64,
    pub(super) recovery_point: i64,
    pub(super) last_flush_ms: i64,
    pub(super) unsynced: UnsyncedChanges,
    /// Number of truncations, so that the result of an older flush is not applied.
    pub(super) truncations: u64,
    pub(super) compactions: u64,
    /// The cleaner has seen every record below this offset. Never above the active segment's base
    /// offset.
    pub(super) cleaned_to: i64,
    /// The durable copy of `cleaned_to`, which a log outside a log directory lacks.
    pub(super) cleaner_checkpoint: Option<Arc<CleanerCheckpoint>>,
    /// Alive while a compaction that was planned on the current segments is in progress.
    pub(super) compaction_lease: Weak<()>,
    /// The replacement of segments that this compaction has begun.
    pub(super) swap: Option<Box<Swap>>,
    /// True if the last retention check left segments to that compaction.
    pub(super) is_retention_deferred: bool,
    pub(super) recent: RecentBatches,
    pub(super) retired: Vec<RetiredFiles>,
    pub(super) unsynced_deletion: Option<UnsyncedDeletion>,
    /// Base offsets of the segments and snapshots that a full truncation has yet to remove.
    pub(super) discarded: BTreeSet<i64>,
    /// True if the log's directory and its entries are durable.
    pub(super) is_directory_durable: bool,
    /// Set by [`Log::enable_prefix_guarantee`].
    pub(super) has_prefix_guarantee: bool,
    /// The directory sync that precedes the roll of the active segment, once it has begun.
    pub(super) roll_sync: Option<RollSync>,
    pub(super) roll_sync_speed: Arc<RollSyncSpeed>,
    /// Base offsets of the segments that have a `.log.unsynced` marker.
    pub(super) unsynced_segments: BTreeSet<i64>,
    pub(super) wal_state: Option<WalState>,
    /// See [`Log::set_has_remote_copy`].
    pub(super) has_remote_copy: bool,
    /// The directory's inventory, held until this log is added to it.
    pub(super) inventory: Option<Arc<Inventory>>,
    pub(super) recovery_marker: RecoveryMarker,
    /// Keeps the `ottla-doubt` marker in place until the topic ID and leader epoch files have been
    /// rewritten after a possibly failed sync.
    pub(super) pending_metadata_rewrite: Option<Arc<()>>,
    /// Keeps that marker in place until the rollback of a completely written batch has been synced.
    pub(super) unsynced_rollback: Option<Arc<()>>,
    pub(super) status: LogStatus,
}

impl Log {
    /// Returns the log's partition.
    pub fn partition(&self) -> &TopicPartition {
        &self.partition
    }

    /// Returns the log's directory.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the current settings.
    pub fn config(&self) -> &Arc<LogConfig> {
        &self.config
    }

    /// Replaces the settings.
    pub fn update_config(&mut self, config: Arc<LogConfig>) {
        self.producers.set_expiration(config.producer_id_expiration_ms);
        if config.table_hold_ms == 0 {
            // The table may be dropped before it is re-enabled.
            self.table_position = TablePosition::default();
        }
        self.config = config;
    }

    /// Returns the settings for [`AppendPolicy::validate`]. Call this under the lock, and validate
    /// after releasing it.
    pub fn append_policy(&self) -> AppendPolicy {
        AppendPolicy { partition: Arc::clone(&self.name), config: Arc::clone(&self.config) }
    }

    /// Returns the size of the local segments in bytes.
    pub fn size(&self) -> u64 {
        self.segments.values().map(|segment| segment.bytes()).sum()
    }

    /// Returns the number of segments.
    pub fn segment_count(&self) -> usize {
        self.segments.len()
    }

    /// Returns the producers that have state in the log, sorted by ID.
    pub fn active_producers(&self) -> Vec<ActiveProducer> {
        self.producers.active()
    }

    /// Returns true if `producer_id` has an open transaction in `producer_epoch`.
    pub fn has_open_transaction(&self, producer_id: i64, producer_epoch: ProducerEpoch) -> bool {
        self.producers.has_open_transaction(producer_id, producer_epoch)
    }

    /// Returns the offset at which the log forgets the producers of a mirror's source.
    pub fn producer_reset_offset(&self) -> Option<i64> {
        self.producers.reset_offset
    }

    /// Sets that offset. Call this before a local producer's batch is appended after it.
    pub fn set_producer_reset_offset(&mut self, offset: Option<i64>) {
        self.producers.set_reset_offset(offset);
    }

    /// Expires producers that have been idle for `producer.id.expiration.ms`.
    pub fn expire_producers(&mut self, now_ms: i64) {
        self.producers.expire(now_ms);
    }

    pub(super) fn active(&self) -> &Segment {
        self.segments.values().next_back().expect("a log has at least one segment")
    }

    pub(super) fn active_mut(&mut self) -> &mut Segment {
        self.segments.values_mut().next_back().expect("a log has at least one segment")
    }

    /// Returns the base offset of the segment that contains `offset`, or of the first segment if
    /// `offset` precedes it.
    pub(super) fn floor_base(&self, offset: i64) -> i64 {
        let floor = self.segments.range(..=offset).next_back();
        let found = floor.or_else(|| self.segments.first_key_value());
        *found.expect("a log has at least one segment").0
    }
}
