//! Snapshots and diskless topics on a broker: the tasks that keep the store up with the partitions that it leads.
//!
//! `ottla_log_store` knows the objects and the protocol. Here are the times, limits and counts of its work. A broker that has
//! not called [`crate::ReplicaManager::start_log_store`] has none of this.
//!
//! # Layout
//! - `manager`: start, configuration and stop
//! - `duties`: a task for each partition and leader epoch; `leader`: the work of one; `progress`: its state
//! - `journal`: the task that uploads the records of all diskless partitions
//! - `failovers`: partitions that must not be served without their claim
//! - `retries`: pauses and log lines after failures; `jobs`: their names in the job monitor
//! - `report`: all figures, for the metrics
mod duties;
mod failovers;
mod jobs;
mod journal;
mod leader;
mod manager;
mod progress;
mod report;
mod retries;
#[cfg(test)]
mod tests;

pub use manager::LogStoreParts;
pub use report::{LogStoreCounts, LogStoreReport, StoredTopicReport};

pub(crate) use failovers::Failovers;
pub(crate) use journal::Uploads;
pub(crate) use manager::LogStoreManager;
