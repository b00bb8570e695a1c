//! The broker's side of tiered storage: the tasks that copy and expire segments, and reads of
//! remote records.
//!
//! `ottla_tiered` manages the segments in object storage. This module adds scheduling, limits
//! and metrics. It is inactive until [`crate::ReplicaManager::start_remote_storage`] is called.
mod cache;
mod chunk;
mod counts;
mod manager;
mod pool;
mod quota;
mod reads;
mod report;
mod tasks;
#[cfg(test)]
mod tests;
mod tiering_task;

pub use counts::RemoteCounts;
pub use manager::RemoteStorageParts;
pub use report::{RemotePartitionReport, RemoteReport};

pub(crate) use manager::RemoteLogManager;
pub(crate) use pool::Pool;
pub(crate) use tasks::TieringTaskSpec;
