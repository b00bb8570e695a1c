//! Manages all replicas on this node.
//!
//! Lookups are lock-free and do not allocate. Only the metadata determines which partitions exist.
//! A log that is opened before the metadata is available stays *unclaimed* until it is matched to a
//! replica.
//!
//! # Layout
//! - `manager`: [`ReplicaManager`] and partition lookups
//! - `topics`: all topics with a local replica
//! - `topic`: the replicas of one topic
//! - `loading`: opens existing logs in the background at startup
//! - `reconcile`: creates, deletes and configures partitions to match the metadata
//! - `creation`: creates large numbers of logs in the background
//! - `deletion`: deletes logs and sets aside stray logs
//! - `failed_logs`: logs on disk that cannot be used
//! - `damaged_logs`: replaces damaged logs from the leader
//! - `isr`: ISR changes for the controller
//! - `lease`: leaders that stand down because the broker is cut off
//! - `maintenance`: periodic retention, flushes and checkpoints
//! - `storage_sizes`: the sizes of tiered and diskless logs
//! - `shutdown`: closes all logs at shutdown
//! - [`directories`]: directory state, placement of new logs, and failures
//! - `moves`: moves logs between directories, using the [`Copiers`] threads
mod creation;
mod damaged_logs;
mod deletion;
mod directories;
mod failed_logs;
mod isr;
mod lease;
mod loading;
mod maintenance;
mod manager;
mod moves;
mod reconcile;
mod shutdown;
mod storage_sizes;
#[cfg(test)]
mod tests;
mod topic;
mod topics;

pub use directories::{DirectoryEvent, DirectorySettings, Placement, assignment_request};
pub use loading::LoadingProgress;
pub use manager::{Environment, LoadError, OpenDirectory, ReplicaManager, ReplicaManagerParts};
pub use moves::Copiers;
pub use topic::TopicReplicas;

pub(crate) use directories::{DirectorySlot, DirectoryStates};
pub(crate) use storage_sizes::StoredSize;
pub(crate) use topic::ReplicaState;
