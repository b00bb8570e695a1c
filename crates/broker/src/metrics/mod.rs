//! Broker metrics, with Kafka's semantics and the names that its JMX exporters produce.
//!
//! The hot path counts each event once and takes no locks. Each partition has its own counters, and
//! a scrape sums them. As in Kafka's `BrokerTopicMetrics`, series without a topic label are broker
//! totals.
pub mod clients;
pub(crate) mod coordinators;
pub mod history;
pub mod jobs;
pub(crate) mod lag;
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
