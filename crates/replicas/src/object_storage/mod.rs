//! The broker's tasks for snapshots and diskless topics, which keep object storage up to date with
//! the partitions it leads.
//!
//! `ottla_diskless` implements the object formats and the protocol. This module adds scheduling,
//! concurrency limits and metrics. It is inactive until [`crate::ReplicaManager::start_log_store`]
//! is called.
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
