//! Replica fetchers, which replicate the partitions that other brokers lead.
//!
//! Each leader's partitions are divided among `num.replica.fetchers` fetchers. A fetcher is a task
//! with one connection and one request in flight.
//!
//! # Layout
//! - [`manager`]: assigns partitions to fetchers
//! - [`followed`]: the partitions of one fetcher
//! - [`fetcher`]: the loop that fetches, appends and truncates
//! - [`failures`]: reports to the job monitor
//! - [`leader_endpoint`]: offset requests to the leader
//! - [`remote_bootstrap`]: rebuilds a follower from remote storage
//! - [`session`]: the follower's side of an incremental fetch session
//! - [`connections`]: connections to other brokers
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
