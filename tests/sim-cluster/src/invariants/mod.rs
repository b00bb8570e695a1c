//! Checks the nodes' internal state against the safety properties of KRaft and of partition
//! replication (KIP-966), and decides whether the cluster has recovered.
//!
//! The checks see samples, and do not see a node while it starts or stops. They therefore draw
//! conclusions only from what was observed, never from the absence of an observation.

mod changes;
mod checker;
mod compaction;
mod expiry;
mod ledger;
pub(crate) mod lock_holds;
mod partition;
mod placement;
mod quorum;
mod recovery;
mod retention;
mod self_management;
mod snapshot;
#[cfg(test)]
mod tests;
mod watermark;

pub use checker::{Invariants, RunningNode};
pub use compaction::{
    PendingCompactions, check_compacted_replicas, check_fully_compacted, has_expired_tombstones,
};
pub use expiry::ExpiryBound;
pub(crate) use ledger::{is_producer_reset, is_same_batch};
pub use placement::Racks;
pub use retention::Retention;
pub use self_management::SelfManagementHistory;

/// Returns a violation of the property, with a formatted detail, unless the condition holds.
macro_rules! require {
    ($condition:expr, $property:literal, $($detail:tt)+) => {
        if !$condition {
            return Err($crate::Violation::new($property, format!($($detail)+)));
        }
    };
}
pub(crate) use require;
