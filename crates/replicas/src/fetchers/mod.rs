//! Copies the records of partitions that other brokers lead.
//!
//! Each leader has `num.replica.fetchers` fetchers, which share its partitions. A fetcher is one task with one
//! connection and one request under way.
//!
//! # Layout
//! - [`manager`]: gives each followed partition to a fetcher
//! - [`followed`]: the partitions of one fetcher
//! - [`fetcher`]: fetch, append, truncate; [`failures`]: its reports to the job monitor
//! - [`questions`]: offsets of the leader's log; [`from_store`]: a follower that begins after a remote segment
//! - [`session`]: the follower's side of an incremental fetch session
//! - [`connections`]: connections to the other brokers
mod connections;
mod failures;
mod fetcher;
mod followed;
mod from_store;
mod manager;
mod questions;
mod session;

pub use connections::{BrokerConnections, BrokerListener, ConnectionFailure};
pub use manager::FetcherConfig;
pub(crate) use manager::ReplicaFetchers;
