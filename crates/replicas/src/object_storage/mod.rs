//! The broker's tasks for snapshots and diskless topics, which keep object storage up to date with
//! the partitions it leads.
//!
//! `ottla_diskless` implements the object formats and the protocol. This module adds scheduling,
//! concurrency limits and metrics. It is inactive until [`crate::ReplicaManager::start_log_store`]
//! is called.
//!
//! # Layout
//! - `manager`: startup, configuration and shutdown
//! - `tasks`: starts a task for each partition and leader epoch
//! - `leader`: one such task
//! - `progress`: a task's state
//! - `journal`: the task that uploads the records of all diskless partitions
//! - `failovers`: partitions that must not be served unless their claim is found
//! - `retries`: backoff and rate-limited warnings
//! - `jobs`: job monitor entries
//! - `report`: metrics
mod failovers;
mod jobs;
mod journal;
mod leader;
mod manager;
mod progress;
mod report;
mod retries;
mod tasks;
#[cfg(test)]
mod tests;

pub use manager::LogStoreParts;
pub use report::{LogStoreCounts, LogStoreReport, StoredTopicReport};

pub(crate) use failovers::Failovers;
pub(crate) use journal::UploadHandle;
pub(crate) use manager::LogStoreManager;
