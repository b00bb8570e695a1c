//! Evidence that the cluster's metadata has moved on without this broker.
//!
//! A broker whose disk blocks its metadata cannot see the changes that it misses. It does see their
//! effect: followers fetch a partition, or a leader epoch, that its image does not have.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use ottla_metadata::MetadataImage;
use ottla_wire::ErrorCode;

/// The signs that a broker lacks metadata.
#[derive(Debug)]
pub struct MetadataLag {
    /// The offset of the latest image that lacked something that a follower asked for.
    outdated_offset: AtomicI64,
    is_stalled: AtomicBool,
}

impl Default for MetadataLag {
    fn default() -> Self {
        Self { outdated_offset: AtomicI64::new(i64::MIN), is_stalled: AtomicBool::new(false) }
    }
}

impl MetadataLag {
    /// Returns true if a follower that gets this error may know newer metadata than this broker.
    pub(crate) fn is_indicated_by(error_code: i16) -> bool {
        [
            ErrorCode::UnknownLeaderEpoch,
            ErrorCode::UnknownTopicId,
            ErrorCode::UnknownTopicOrPartition,
        ]
        .iter()
        .any(|error| error.code() == error_code)
    }

    pub(crate) fn mark_outdated(&self, image: &MetadataImage) {
        self.outdated_offset.store(image.provenance.offset, Ordering::Relaxed);
    }

    /// Returns true if a follower waits for this broker to replace `image`.
    #[must_use]
    pub fn is_outdated(&self, image: &MetadataImage) -> bool {
        self.outdated_offset.load(Ordering::Relaxed) == image.provenance.offset
    }

    /// Records whether a hung disk keeps the broker from following the metadata.
    pub fn set_stalled(&self, is_stalled: bool) {
        self.is_stalled.store(is_stalled, Ordering::Relaxed);
    }

    /// Returns true if a topic that is missing from the image may nevertheless exist.
    pub(crate) fn is_stalled(&self) -> bool {
        self.is_stalled.load(Ordering::Relaxed)
    }
}
