//! Metrics of this broker, with Kafka's meanings and the names that its JMX exporters give.
//!
//! Nothing is counted twice and nothing is locked on the hot path: partitions have their own counters,
//! and a scrape adds them up. Series without a topic are the broker's totals, as in Kafka's
//! `BrokerTopicMetrics`.
//!
//! # Layout
//! - `partitions`: counters of partitions and fetch sessions
//! - `remote`: tiered storage; `log_store`: snapshots and diskless topics
//! - [`requests`]: requests of each API, and the time of their phases
//! - `coordinators`: groups and transactions; `shares`: share groups; `quotas`: clients that have one
//! - [`clients`]: metrics that clients push
//! - [`history`]: a point a minute, and notes for a person
//! - [`jobs`]: background jobs that keep failing
//! - `text`: metrics that are gathered for a scrape; `per_thread`: counters that all requests share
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
