//! Tools that administer a cluster and its topics, groups and transactions, and that inspect log
//! files.
//!
//! Each subcommand has its own file or directory, with a `run` function that takes the arguments.
//! The tools access a cluster only through the client library, so they work with any Kafka cluster.
//!
//! # Layout
//! - [`status`]: problems that need attention
//! - [`topics`], [`configs`], [`get_offsets`], [`delete_records`]: topics, settings and records
//! - `brokers`: [`cluster`], [`features`], [`broker_api_versions`], [`metadata_quorum`]
//! - [`acls`], [`delegation_tokens`]: permissions and short-lived credentials
//! - `replicas`: [`log_dirs`], [`reassign_partitions`], [`leader_election`],
//!   [`replica_verification`]: replica placement, leadership and consistency
//! - [`consumer_groups`], [`share_groups`], [`streams_groups`], [`groups`], [`transactions`]:
//!   groups and transactions
//! - [`cluster_mirrors`]: copies of other clusters
//! - [`client_metrics`]: metrics that clients push
//! - [`streams_application_reset`]: resetting Kafka Streams applications
//! - [`profile`]: named clusters
//! - [`dump_log`]: the files in a log directory
//! - `topic_filter`, `datetime`, `local_time`, `json`, `table`: helpers for topic selection,
//!   timestamps, JSON files and tables
pub mod acls;
mod brokers;
pub mod client_metrics;
pub mod cluster_mirrors;
pub mod configs;
pub mod consumer_groups;
mod datetime;
pub mod delegation_tokens;
pub mod delete_records;
pub mod dump_log;
pub mod get_offsets;
mod group_tools;
pub mod groups;
mod json;
mod local_time;
pub mod profile;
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
pub use local_time::local_zone_name;
pub use replicas::{leader_election, log_dirs, reassign_partitions, replica_verification};
