//! Kafka client without producer and consumer: reaching a cluster, and operations on it.
//!
//! # Layout
//! - `config`: Kafka's property names, read into plain structs
//! - `connection`: one connection to a broker (`ottla-connection`, configured for clients)
//! - `cluster`: bootstrap, metadata, routing, retries
//! - `admin`: typed operations on the cluster
//! - `members`: subscriptions and assignments of group members, for consumers and for describing groups
//! - `metrics`: measurements for brokers that ask for them

#![warn(missing_docs)]

pub mod admin;
pub mod cluster;
pub mod config;
pub mod connection;
mod error;
pub mod members;
#[doc(hidden)]
pub mod metrics;
mod topic_partition;

pub use cluster::{Cluster, Target};
pub use config::ClientConfig;
pub use error::{ApiError, Error, ErrorKind, PerItem};
pub use topic_partition::{TopicPartition, by_topic};

/// The protocol's messages and types, which the signatures of this crate use.
pub use ottla_wire as wire;
