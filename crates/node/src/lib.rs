//! The process: configuration, listeners, the metadata log, shutdown.
//!
//! # Layout
//! - [`node`]: starts the parts in order and stops them in reverse; `running_broker`, `running_controller`: its roles
//! - [`storage`]: opens, checks and formats the log directories; `properties`: their `meta.properties`
//! - [`metadata_log`]: the metadata log on disk
//! - [`quorum`]: this node as a voter or observer of the metadata log; [`controller`]: the controller in this process
//! - [`membership`]: this node in its cluster: roles, registration, heartbeats, the channel to the active controller
//! - `metadata_source`: metadata log and controller as the broker sees them; `relay`: publishes metadata on its own thread
//! - [`network`]: listeners and connections; [`authentication`]: TLS and logins of listeners and of this node
//! - `directories`: failed log directories, and reports about directories to the controller
//! - `known_topics`: names of topics, for the services beside the broker
//! - `remote_storage`: the place of the object store; tiered storage from its start to its stop
//! - `table_progress`: the offsets of Iceberg tables, for retention, compaction and the metrics
//! - `waits`, `starting_logs`: a start that takes long, or ends early
//! - `scheduler`: periodic work: retention, flushes, checkpoints
//! - [`http`]: metrics and health checks; `otlp`: metrics of clients, forwarded to a collector
//! - [`error`]: the error of a failed start; `fatal_error`: failures that stop a running node
pub mod authentication;
pub mod controller;
mod directories;
pub mod error;
mod fatal_error;
mod health;
pub mod http;
mod known_topics;
pub mod membership;
pub mod metadata_log;
mod metadata_source;
pub mod network;
pub mod node;
mod otlp;
mod properties;
pub mod quorum;
mod relay;
mod remote_storage;
mod running_broker;
mod running_controller;
mod scheduler;
mod starting_logs;
pub mod storage;
mod table_progress;
mod waits;

pub use error::StartError;
pub use fatal_error::FatalError;
pub use known_topics::KnownTopics;
pub use membership::{has_role, node_id};
pub use node::{Environment, Node};
pub use ottla_broker::log_levels::{LogLevels, ROOT};
pub use properties::MetaProperties;
pub use remote_storage::{Restore, RestoreReport, store_settings};
