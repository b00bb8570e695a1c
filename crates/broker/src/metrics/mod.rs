//! Broker metrics, with Kafka's semantics and the names that its JMX exporters produce.
//!
//! The hot path counts each event once and takes no locks. Each partition has its own counters, and
//! a scrape sums them. As in Kafka's `BrokerTopicMetrics`, series without a topic label are broker
//! totals.
//!
//! # Layout
//! - `partitions`: partitions and fetch sessions
//! - `remote`: tiered storage
//! - `log_store`: snapshots and diskless topics
//! - [`requests`]: request counts and phase latencies per API
//! - `coordinators`: groups and transactions
//! - `shares`: share groups
//! - `quotas`: clients that have a quota
//! - [`clients`]: metrics that clients push
//! - [`history`]: one data point per minute, plus notices for operators
//! - [`jobs`]: background jobs that keep failing
//! - `text`: the log cleaner, write-ahead logs and log loading
//! - `per_thread`: counters sharded by thread
pub mod clients;
pub(crate) mod coordinators;
pub mod history;
pub mod jobs;
pub(crate) mod log_store;
pub(crate) mod partitions;
pub(crate) mod per_thread;
pub(crate) mod quotas;
pub(crate) mod remote;
pub mod requests;
pub(crate) mod shares;
pub(crate) mod text;

#[cfg(test)]
mod tests;
