//! The server process: configuration, the metadata log, startup and shutdown.
//!
//! # Layout
//! - [`node`]: starts the components in sequence and stops them in reverse order
//! - `environment`: the disk, clock, network and object storage, real or simulated
//! - [`inspect`]: a read-only view of a node, for the simulator's checks
//! - `running_broker`, `running_controller`: the two roles of a node
//! - [`storage`]: opens, validates and formats the log directories
//! - `reserve`: space set aside for metadata changes and restarts on a full volume
//! - `properties`: `meta.properties`
//! - [`metadata_log`]: the metadata log on disk
//! - [`quorum`]: this node as a voter or observer of the metadata log
//! - [`controller`]: the controller in this process
//! - [`membership`]: roles, registration, heartbeats and the channel to the active controller
//! - `metadata_source`: the broker's view of the metadata log and the controller
//! - `relay`: publishes metadata on a dedicated thread
//! - `audit`: the lifecycle of the audit log, and the events of controllers
//! - `directories`: handles log directory failures and reports directories to the controller
//! - `known_topics`: topic lookup for other services in this process
//! - `remote_storage`: object storage configuration and the lifecycle of tiered storage
//! - `table_progress`: the offsets of Iceberg tables, for retention, compaction and metrics
//! - `schema_validation`: the schema registry that produced records are validated against
//! - `waits`, `starting_logs`: slow or aborted startup
//! - `scheduler`: periodic retention, flushes and checkpoints
//! - [`http`]: metrics and health checks
//! - `health`, `catch_up`, `process_metrics`: the contents of those endpoints
//! - `otlp`: forwards client metrics to a collector
//! - [`error`]: startup errors
//! - `fatal_error`: errors that shut down a running node
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]
mod audit;
mod catch_up;
pub mod controller;
mod directories;
mod environment;
pub mod error;
mod fatal_error;
mod health;
pub mod http;
mod known_topics;
pub mod membership;
pub mod metadata_log;
mod metadata_source;
pub mod node;
mod otlp;
mod process_metrics;
mod properties;
pub mod quorum;
mod relay;
mod remote_storage;
mod reserve;
mod running_broker;
mod running_controller;
mod scheduler;
mod schema_validation;
mod settings_monitor;
mod starting_logs;
pub mod storage;
mod table_progress;
mod waits;

pub use environment::{Environment, FixedLogLevels, StoreOpener};
pub use error::StartError;
pub use fatal_error::FatalError;
pub use known_topics::KnownTopics;
pub use membership::{has_role, node_id};
pub use node::{Node, inspect};
pub use ottla_broker::log_levels::{LogLevels, ROOT};
pub use ottla_node_network::{authentication, connections as network};
pub use properties::MetaProperties;
pub use remote_storage::{Restore, RestoreReport, store_settings};
