//! Traits that the node implements.
use std::sync::Arc;

use ottla_ids::{BrokerEpoch, NodeId};
use ottla_log::Log;
use ottla_tiered::LockedLog;
use ottla_wire::Uuid;

use crate::error::Result;

/// The part of a log that is in object storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JournaledOffsets {
    /// Every future leader will have the records below this offset.
    pub end: i64,
    /// No future leader will have the records below this offset.
    pub log_start: i64,
}

impl JournaledOffsets {
    pub(crate) const NONE: Self = Self { end: -1, log_start: -1 };

    pub(crate) fn merge(self, other: Self) -> Self {
        Self { end: self.end.max(other.end), log_start: self.log_start.max(other.log_start) }
    }

    pub(crate) fn covers(self, other: Self) -> bool {
        self.merge(other) == self
    }
}

/// A leader's log. While [`LockedLog::with_log`] succeeds, only a failover may truncate it. No lock
/// is held when these methods are called.
pub trait LeaderLog: LockedLog + 'static {
    /// Reports an upload, after which the high watermark may advance to its end offset. Calls may
    /// arrive out of order.
    fn on_journaled(&self, stored: JournaledOffsets);

    /// Reports that a newer leader has fenced the partition. No more records will be uploaded.
    fn on_fenced(&self);

    /// Like [`LockedLog::with_log`], for the journal, which must not wait for one partition's disk.
    /// If this gives up, the log calls [`crate::Journal::wake`] once it is available again.
    fn with_log_unless_hung<T>(&self, work: impl FnOnce(&mut Log) -> T) -> Option<T> {
        self.with_log(work)
    }

    /// Runs a report from the journal. A log whose disk can hang does so in the background.
    fn deliver(self: Arc<Self>, report: impl FnOnce(&Self) + Send + 'static) {
        report(&self);
    }

    /// Requests a prompt call to [`crate::Leader::snapshot`]. Acknowledgments may be waiting for
    /// it.
    fn request_snapshot(&self);

    /// Syncs the log without holding its lock meanwhile. Blocks on disk I/O.
    ///
    /// # Errors
    /// Fails unless all records are durable.
    fn flush(&self, now_ms: i64) -> Result<()>;
}

/// An image of the cluster metadata.
pub trait ClusterView: Sync {
    /// Returns the offset of the image in the metadata log.
    fn metadata_offset(&self) -> i64;

    /// Returns whether a topic has snapshots enabled, or `None` if the topic does not exist.
    fn snapshots_enabled(&self, topic_id: Uuid) -> Option<bool>;

    /// Returns a broker's epoch, or `None` if it is not registered.
    fn broker_epoch(&self, node_id: NodeId) -> Option<BrokerEpoch>;
}
