//! Traits that the node implements.
use ottla_remote_log::LockedLog;
use ottla_wire::Uuid;

/// The part of a log that the store has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Journaled {
    /// Every later leader gets the records before this offset.
    pub end: i64,
    /// No later leader gets the records before this one.
    pub log_start: i64,
}

impl Journaled {
    pub(crate) const NOTHING: Self = Self { end: -1, log_start: -1 };

    pub(crate) fn with(self, other: Self) -> Self {
        Self { end: self.end.max(other.end), log_start: self.log_start.max(other.log_start) }
    }

    pub(crate) fn covers(self, other: Self) -> bool {
        self.with(other) == self
    }
}

/// The log of a leader. Only a take-over truncates it while [`LockedLog::with_log`] works. No lock is held during
/// these calls.
pub trait LeaderLog: LockedLog + 'static {
    /// Takes note of an upload: the high watermark may rise to its end. Calls may overtake each other.
    fn journaled(&self, stored: Journaled);

    /// Takes note that a later leader has fenced the partition: nothing more is journaled.
    fn fenced(&self);

    /// Asks for a call of [`crate::Leader::snapshot`] soon. Acknowledgements may be waiting for it.
    fn wants_snapshot(&self);
}

/// One image of the cluster's metadata.
pub trait ClusterView: Sync {
    /// Offset of the image in the metadata log.
    fn metadata_offset(&self) -> i64;

    /// True for a topic that gets snapshots; `None` when there is no such topic.
    fn wants_snapshots(&self, topic_id: Uuid) -> Option<bool>;

    /// Epoch of a registered broker.
    fn broker_epoch(&self, node_id: i32) -> Option<i64>;
}
