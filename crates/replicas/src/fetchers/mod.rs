//! Replica fetchers, which replicate the partitions that other brokers lead.
//!
//! Each leader's partitions are divided among `num.replica.fetchers` fetchers. A fetcher is a task
//! with one connection and one request in flight. Each fetcher is paired with a catch-up fetcher,
//! which copies the replicas that are behind and connects only while there are any. `followed`
//! explains how partitions pass between the two.
mod background;
mod connections;
mod failures;
mod fetcher;
mod followed;
mod leader_endpoint;
mod manager;
mod pacer;
mod remote_bootstrap;
mod request;
mod session;
#[cfg(test)]
mod tests;

pub use connections::{BrokerConnectionError, BrokerConnections, BrokerListener};
pub use manager::FetcherConfig;
pub(crate) use manager::ReplicaFetchers;
