//! A Kafka Connect worker that runs against Ottla or Apache Kafka.
//!
//! A worker runs connectors and their tasks, and serves the Kafka Connect REST API. Connectors are
//! either compiled in (see [`Plugins`] and the traits in `ottla-connect-api`) or run as external
//! programs from `plugin.path`.
//!
//! # Layout
//! - `worker`: startup and shutdown
//! - `worker_keys`, `settings`, `client_settings`: the worker configuration
//! - `connector_clients`: credential checks for clients that connectors create themselves
//! - `plugins`, `validation`: plugin lookup and configuration validation
//! - `programs`: connectors that run as external programs
//! - `herder`: turns user requests into configurations and running tasks
//! - `runtime`: task execution
//! - `group`: distributed mode
//! - `store`: storage for configurations, statuses and offsets
//! - `rest`: the REST API
//! - `internal_server`: the internal REST endpoints that MirrorMaker's workers share
//! - `redactor`: hides secrets in the messages of connectors
//! - `json_syntax`: line and column numbers for JSON errors

mod client_settings;
mod connector_clients;
mod connector_file;
mod group;
mod herder;
mod internal_server;
mod json_syntax;
mod plugins;
mod programs;
mod redactor;
mod rest;
mod runtime;
mod settings;
mod store;
mod validation;
mod worker;
pub mod worker_keys;

pub use connector_file::ConnectorFile;
pub use group::create_internal_topics;
pub use internal_server::{InternalServer, Namespace};
pub use ottla_connect_api as api;
pub use plugins::Plugins;
pub use rest::LogLevels;
pub use settings::Mode;
pub use worker::Worker;
