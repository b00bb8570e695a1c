//! The limit up to which a compaction may remove expired tombstones and transaction markers.

/// Which expired tombstones and markers no other copy of the log still needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Clearance {
    /// Only tombstones and markers below this offset may be removed.
    pub offset: i64,
    /// A marker's delete horizon must also have passed by this time.
    pub markers_expired_ms: i64,
}

impl Clearance {
    /// The clearance for a log whose other copies are unknown.
    pub const NONE: Self = Self { offset: 0, markers_expired_ms: i64::MIN };
    /// The clearance for a log that has no other copy.
    pub const UNLIMITED: Self = Self { offset: i64::MAX, markers_expired_ms: i64::MAX };
}
