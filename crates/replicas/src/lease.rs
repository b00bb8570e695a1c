//! The broker's lease on its leadership, which every accepted heartbeat renews.
//!
//! A broker that is cut off from the cluster never learns that its partitions have new leaders, and
//! the records that it accepts are truncated when it returns. An expired lease does not prove that
//! this has happened, because the controllers may just be down. In that case the followers keep
//! fetching. A leader therefore *stands down* only if the other members of its ISR are silent too
//! (`partition/isolation`). It resumes as soon as it hears from either.
//!
//! This limits a loss, and does not prevent it: the controller may elect another leader before the
//! lease expires. Only `acks=all` is safe.

use std::collections::BTreeSet;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use ottla_ids::NodeId;
use ottla_time::MonotonicTime;

/// The time of the last contact with a controller.
#[derive(Debug, Default)]
pub(crate) struct Lease {
    /// The session timeout. Unset if leaders never stand down.
    timeout: OnceLock<Duration>,
    /// When the last accepted heartbeat was sent, in milliseconds of monotonic time.
    renewed_at_ms: AtomicU64,
    /// The brokers that may have taken over. Empty unless a partition has stood down.
    pub successors: ArcSwap<BTreeSet<NodeId>>,
}

impl Lease {
    /// Makes the lease expire `timeout` after each renewal. Only the first call has an effect.
    pub fn enforce(&self, timeout: Duration) {
        let _ = self.timeout.set(timeout);
    }

    /// Returns the timeout, if the lease is enforced.
    pub fn timeout(&self) -> Option<Duration> {
        self.timeout.get().copied()
    }

    pub fn renew(&self, sent_at: MonotonicTime) {
        let sent_at_ms = u64::try_from(sent_at.0.as_millis()).unwrap_or(u64::MAX);
        self.renewed_at_ms.fetch_max(sent_at_ms, Ordering::Relaxed);
    }

    pub fn renewed_at(&self) -> MonotonicTime {
        MonotonicTime(Duration::from_millis(self.renewed_at_ms.load(Ordering::Relaxed)))
    }
}
