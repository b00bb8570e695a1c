//! The worker of Kafka Connect, for Ottla and for Apache Kafka.
//!
//! A worker runs connectors and their tasks, and answers Kafka Connect's REST requests. Connectors are compiled in, see
//! [`Plugins`] and the traits of `ottla-connect-api`, or are programs in `plugin.path`.
//!
//! # Layout
//! - `worker`: start and stop
//! - `worker_keys`, `settings`, `client_settings`: what a worker's properties say
//! - `own_clients`: logins of clients that connectors make themselves
//! - `plugins`, `validation`: connectors, and the answers about their configurations
//! - `programs`: connectors that are programs of their own
//! - `herder`: what users ask for becomes configuration, and that decides which tasks run
//! - `runtime`: running tasks
//! - `group`: workers that share connectors among them
//! - `store`: configurations, statuses, offsets
//! - `rest`: the REST interface; `internal_server`: the part of it that the workers of MirrorMaker share
//! - `json_syntax`: line and column of errors in JSON

mod client_settings;
mod connector_file;
mod group;
mod herder;
mod internal_server;
mod json_syntax;
mod own_clients;
mod plugins;
mod programs;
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
