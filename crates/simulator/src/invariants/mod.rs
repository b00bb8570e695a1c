//! Checks the nodes' internal state against the safety properties of KRaft and of partition
//! replication (KIP-966), and decides whether the cluster has recovered.
//!
//! The checks see samples, and do not see a node while it starts or stops. They therefore draw
//! conclusions only from what was observed, never from the absence of an observation.
//!
//! # Layout
//! - `checker`: samples the nodes and runs the checks on whatever changed
//! - `snapshot`: an incrementally updated copy of a replica's state and batch headers
//! - `quorum`: properties of the metadata log
//! - `partition`: properties of a partition's leaders and replica sets
//! - `ledger`: properties of a partition's batches
//! - `watermark`: rules for moving a replica's high watermark
//! - `compaction`: the progress of compaction, and agreement between replicas that compact separately
//! - `retention`: a bound on the records that retention deletes
//! - `expiry`: a bound on the records that disabling tiering deletes
//! - `recovery`: the state that the cluster must reach after the faults stop
//! - `self_management`: properties of forming, and of the balancer's respect for an operator
//! - `placement`: the placement that the balancer must reach
//! - `changes`: trace events and coverage counters for metadata changes

mod changes;
mod checker;
mod compaction;
mod expiry;
mod ledger;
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
use require;
