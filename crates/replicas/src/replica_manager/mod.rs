//! The replicas of this node.
//!
//! Look-ups take no lock and allocate nothing. The metadata alone decides which partitions exist; logs
//! that are opened before the metadata is known wait here until it claims them.
//!
//! # Layout
//! - `manager`: [`ReplicaManager`], and the look-ups of requests
//! - `topics`: every topic with a replica here; `topic`: the replicas of one
//! - `loading`: opens the logs that were on disk at the start, in the background
//! - `reconcile`: creates, deletes and configures partitions as the metadata says; `creation`: creates
//!   many new logs in the background; `deletion`: deletes logs and sets unknown ones aside
//! - `failed_logs`: logs from disk that cannot be used
//! - `in_sync`: changes of in-sync sets, which the controller decides
//! - `maintenance`: retention, flushes and checkpoints by timer; `ending`: closes every log
//! - [`directories`]: state of the log directories, placement of new logs, failures
//! - `moves`: moves of logs to other directories; [`Copiers`]: the threads that copy them
mod creation;
mod deletion;
mod directories;
mod ending;
mod failed_logs;
mod in_sync;
mod loading;
mod maintenance;
mod manager;
mod moves;
mod reconcile;
#[cfg(test)]
mod tests;
mod topic;
mod topics;

pub use directories::{DirectoryNews, DirectorySettings, Placement, assignment_request};
pub use loading::LoadingProgress;
pub use manager::{Environment, LoadError, OpenDirectory, ReplicaManager, ReplicaManagerParts};
pub use moves::Copiers;
pub use topic::TopicReplicas;

pub(crate) use directories::{DirectorySlot, DirectoryStates};
pub(crate) use topic::ReplicaState;
