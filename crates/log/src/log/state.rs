//! Fields and simple accessors of a log.
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_wire::Uuid;
use ottla_world::Disk;

use super::condition::Condition;
use super::durability::{Doubt, Journaling, Unsynced};
use super::recent::RecentBatches;
use super::retention::Retired;
use super::table_hold::TablePosition;
use super::tiering::Remote;
use crate::append::AppendPolicy;
use crate::config::LogConfig;
use crate::directory::Inventory;
use crate::epochs::LeaderEpochs;
use crate::names::TopicPartition;
use crate::producers::{ActiveProducer, Producers};
use crate::segment::{Home, Segment};

/// Records of one partition; belongs behind a mutex.
#[derive(Debug)]
pub struct Log {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) directory: PathBuf,
    /// Location of the segments' files.
    pub(super) home: Arc<Home>,
    pub(super) partition: TopicPartition,
    /// The partition's name, for messages.
    pub(super) name: Arc<str>,
    pub(super) topic_id: Option<Uuid>,
    pub(super) config: Arc<LogConfig>,
    /// By base offset; never empty, the last one is active. Boxed, since a map has room for eleven values from its first one
    /// on, and most logs have one.
    pub(super) segments: BTreeMap<i64, Box<Segment>>,
    pub(super) epochs: LeaderEpochs,
    pub(super) producers: Producers,
    /// The local log start. A tiered log may start before it.
    pub(super) log_start: i64,
    pub(super) remote: Remote,
    pub(super) table_position: TablePosition,
    pub(super) high_watermark: i64,
    pub(super) log_end: i64,
    /// End of the records: before the log end where a truncation left a gap.
    pub(super) records_end: i64,
    pub(super) recovery_point: i64,
    pub(super) last_flush_ms: i64,
    pub(super) unsynced: Unsynced,
    /// Number of truncations, so that the result of an older flush is not applied.
    pub(super) truncations: u64,
    pub(super) compactions: u64,
    pub(super) recent: RecentBatches,
    pub(super) retired: Vec<Retired>,
    /// True when the names of the log's files and directory are on disk.
    pub(super) is_settled: bool,
    /// Set by [`Log::keep_whole`].
    pub(super) is_kept_whole: bool,
    pub(super) journaling: Option<Journaling>,
    /// The inventory of the directory, until this log is listed there.
    pub(super) inventory: Option<Arc<Inventory>>,
    pub(super) doubt: Doubt,
    /// Held while the small files have to be written again, since a sync that covered them may have failed: the mark stays.
    pub(super) doubted_files: Option<Arc<()>>,
    pub(super) condition: Condition,
}

impl Log {
    /// The partition.
    pub fn partition(&self) -> &TopicPartition {
        &self.partition
    }

    /// The log's directory.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Current settings.
    pub fn config(&self) -> &Arc<LogConfig> {
        &self.config
    }

    /// Replaces the settings.
    pub fn update_config(&mut self, config: Arc<LogConfig>) {
        self.producers.set_expiration(config.producer_id_expiration_ms);
        if config.table_hold_ms == 0 {
            // The table may be dropped before it is turned on again.
            self.table_position = TablePosition::default();
        }
        self.config = config;
    }

    /// Settings for [`AppendPolicy::validate`]; take them under the lock, validate without.
    pub fn append_policy(&self) -> AppendPolicy {
        AppendPolicy { partition: Arc::clone(&self.name), config: Arc::clone(&self.config) }
    }

    /// Bytes of local records.
    pub fn size(&self) -> u64 {
        self.segments.values().map(|segment| segment.bytes()).sum()
    }

    /// Number of segments.
    pub fn segment_count(&self) -> usize {
        self.segments.len()
    }

    /// Producers with state in the log, by id.
    pub fn active_producers(&self) -> Vec<ActiveProducer> {
        self.producers.active()
    }

    /// True when `producer_id` has a transaction open in this epoch.
    pub fn has_open_transaction(&self, producer_id: i64, producer_epoch: i16) -> bool {
        self.producers.has_open_transaction(producer_id, producer_epoch)
    }

    /// Forgets producers silent for `producer.id.expiration.ms`.
    pub fn expire_producers(&mut self, now_ms: i64) {
        self.producers.expire(now_ms);
    }

    pub(super) fn active(&self) -> &Segment {
        self.segments.values().next_back().expect("a log has at least one segment")
    }

    pub(super) fn active_mut(&mut self) -> &mut Segment {
        self.segments.values_mut().next_back().expect("a log has at least one segment")
    }

    /// The segment that holds `offset`, or the first one after it.
    pub(super) fn floor_base(&self, offset: i64) -> i64 {
        let floor = self.segments.range(..=offset).next_back();
        let found = floor.or_else(|| self.segments.first_key_value());
        *found.expect("a log has at least one segment").0
    }
}
