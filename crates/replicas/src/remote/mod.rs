//! Tiered storage on a broker: the tasks that copy and expire segments, and reads of remote records.
//!
//! `ottla_remote_log` knows the store and the segments in it. Here are the times, limits and counts of its work. A broker
//! that has not called [`crate::ReplicaManager::start_remote_storage`] has none of this.
//!
//! # Layout
//! - `manager`: start, configuration and stop
//! - `duties`: a task for each tiered partition and leader epoch; `rounds`: the work of one
//! - `reads`: fetches and searches by time; `cache`: records that wait for their fetch; `chunk`: those of one read
//! - `pool`: limits on the work at one time; `quota`: limits on its bytes
//! - `counts`: counters by topic; `report`: all figures, for the metrics
mod cache;
mod chunk;
mod counts;
mod duties;
mod manager;
mod pool;
mod quota;
mod reads;
mod report;
mod rounds;
#[cfg(test)]
mod tests;

pub use counts::RemoteCounts;
pub use manager::RemoteStorageParts;
pub use report::{RemotePartitionReport, RemoteReport};

pub(crate) use duties::Duty;
pub(crate) use manager::RemoteLogManager;
pub(crate) use pool::Pool;
