//! Tools that look after a cluster, its topics, groups and transactions, and that look into files.
//!
//! One file or folder a verb; each has a `run` that takes its arguments. They reach a cluster through the client
//! alone, so they work with any Kafka cluster.
//!
//! # Layout
//! - [`status`]: the faults that need a person
//! - [`topics`], [`configs`], [`get_offsets`], [`delete_records`]: what a cluster holds
//! - `brokers`: [`cluster`], [`features`], [`broker_api_versions`], [`metadata_quorum`]
//! - [`acls`], [`delegation_tokens`]: permissions, and credentials for a while
//! - `replicas`: [`log_dirs`], [`reassign_partitions`], [`leader_election`], [`replica_verification`]: where they lie,
//!   who leads, whether they are equal
//! - [`consumer_groups`], [`share_groups`], [`streams_groups`], [`groups`], [`transactions`]: who reads and writes
//! - [`client_metrics`]: metrics that clients push
//! - [`streams_application_reset`]: applications of Kafka Streams
//! - [`dump_log`]: files of a log directory
//! - `topic_filter`, `moment`, `local_time`, `json`, `table`: which topics are meant, times, files of JSON, tables
pub mod acls;
mod brokers;
pub mod client_metrics;
pub mod configs;
pub mod consumer_groups;
pub mod delegation_tokens;
pub mod delete_records;
pub mod dump_log;
pub mod get_offsets;
pub mod groups;
mod json;
mod local_time;
mod moment;
mod replicas;
pub mod share_groups;
pub mod status;
pub mod streams_application_reset;
pub mod streams_groups;
mod table;
mod topic_filter;
pub mod topics;
pub mod transactions;

pub use brokers::{broker_api_versions, cluster, features, metadata_quorum};
pub use local_time::own_zone_name;
pub use replicas::{leader_election, log_dirs, reassign_partitions, replica_verification};
