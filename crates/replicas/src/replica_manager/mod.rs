//! Manages all replicas on this node.
//!
//! Lookups are lock-free and do not allocate. Only the metadata determines which partitions exist.
//! A log that is opened before the metadata is available stays *unclaimed* until it is matched to a
//! replica.
//!
//! Each log directory has its own background workers.
mod checkpoints;
mod creation;
mod damaged_logs;
mod deferred;
mod deletion;
mod directories;
mod failed_logs;
mod full_volumes;
mod isr;
mod lease;
mod loading;
mod maintenance;
mod manager;
mod moves;
mod outdated_logs;
mod reconcile;
mod shutdown;
mod storage_sizes;
#[cfg(test)]
mod tests;
mod topic;
mod topics;

pub use directories::{
    DirectoryEvent, DirectorySettings, Placement, StallDetector, assignment_request,
};
pub use loading::LoadingProgress;
pub use manager::{Environment, LoadError, OpenDirectory, ReplicaManager, ReplicaManagerParts};
pub use moves::Copiers;
pub use topic::TopicReplicas;

pub(crate) use directories::{DirectorySlot, DirectoryStates};
pub(crate) use storage_sizes::StoredSize;
pub(crate) use topic::ReplicaState;
