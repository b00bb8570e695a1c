//! Measures how urgently a log needs compaction.

/// The size and age of a log's dirty section.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct DirtyStats {
    /// Size of the uncompacted closed segments, in bytes.
    pub dirty_bytes: u64,
    /// Total size of the closed segments, in bytes.
    pub total_bytes: u64,
    /// Milliseconds by which `max.compaction.lag.ms` has been exceeded, or 0.
    pub delay_ms: i64,
    /// `min.cleanable.dirty.ratio`.
    pub(crate) ratio_min: f64,
}

impl DirtyStats {
    /// Returns the dirty ratio: dirty bytes as a fraction of all cleanable bytes. A higher ratio is
    /// more urgent.
    pub fn ratio(&self) -> f64 {
        if self.total_bytes == 0 { 0.0 } else { self.dirty_bytes as f64 / self.total_bytes as f64 }
    }

    /// Returns true if the dirty ratio or the delay makes the log eligible for compaction.
    pub fn is_eligible(&self) -> bool {
        self.delay_ms > 0 || self.ratio() > self.ratio_min
    }
}
