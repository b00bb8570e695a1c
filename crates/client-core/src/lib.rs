//! The core of the Kafka client: cluster access and admin operations. The producer and consumer are
//! separate crates.
//!
//! # Layout
//! - `config`: parses Kafka client properties into plain structs
//! - `connection`: a connection to one broker (`ottla-connection`, configured for clients)
//! - `cluster`: bootstrapping, metadata, routing and retries
//! - `admin`: typed admin operations
//! - `fetch_session`: incremental fetch sessions, used by consumers and cluster mirrors
//! - `members`: member subscriptions and assignments, used by consumers and to describe groups
//! - `metrics`: client metrics for brokers that request them
//! - `origins`: the topic IDs of offsets that an application passes without one
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]
#![warn(missing_docs)]

pub mod admin;
pub mod cluster;
pub mod config;
pub mod connection;
mod error;
pub mod fetch_session;
pub mod members;
#[doc(hidden)]
pub mod metrics;
#[doc(hidden)]
pub mod origins;
mod topic_partition;

pub use cluster::{Cluster, Target};
pub use config::ClientConfig;
pub use error::{ApiError, Error, ErrorKind, PerItem};
pub use topic_partition::{TopicPartition, by_topic};

/// The protocol messages and types that appear in this crate's API.
pub use ottla_wire as wire;
