//! Replica fetchers, which replicate the partitions that other brokers lead.
//!
//! Each leader's partitions are divided among `num.replica.fetchers` fetchers. A fetcher is a task
//! with one connection and one request in flight.
mod connections;
mod failures;
mod fetcher;
mod followed;
mod leader_endpoint;
mod manager;
mod remote_bootstrap;
mod session;

pub use connections::{BrokerConnectionError, BrokerConnections, BrokerListener};
pub use manager::FetcherConfig;
pub(crate) use manager::ReplicaFetchers;
