//! A streaming SQL server that implements ksqlDB's API and runs its queries on Kafka Streams.
//!
//! Statements that change state are written to a command topic, which every server in the service
//! reads. All servers therefore have the same streams and tables, and they share the work of each
//! query. The language itself is implemented in `ottla-sql`.
//!
//! # Layout
//! - [`config`]: reading ksqlDB properties
//! - [`keys`]: the table of settings
//! - `commands`: the command topic
//! - `history`: deciding which commands are accepted
//! - `legacy`: statements from earlier releases, which have no plans
//! - `overrides`: the settings that requests may override
//! - `server`: the state built from the command topic
//! - `persistent`: persistent queries
//! - `peers`: heartbeats and lag reports between servers
//! - `limits`: size and timestamp limits of output topics
//! - `processing_log`: reporting the records that queries skip
//! - `start`: one-time initialization of the server's state
//! - `statements`: statement requests and their response entities
//! - `rights`: applying the cluster's ACLs to callers
//! - `select`: push queries, pull queries and `PRINT`
//! - `extensions`: user-defined functions in WebAssembly
//! - `lines`: splitting a byte stream into lines
//! - `schemas`: the engine's schema registry client
//! - [`http`]: the HTTP API
//! - [`connection`]: sessions for other protocols
//! - [`error`]: errors and their HTTP responses
mod commands;
pub mod config;
pub mod connection;
mod drop_counters;
pub mod error;
mod extensions;
mod history;
pub mod http;
mod json;
pub mod keys;
mod legacy;
mod limits;
mod lines;
mod memory;
mod overrides;
mod peers;
mod persistent;
mod processing_log;
mod rights;
mod schemas;
mod select;
mod server;
mod start;
mod statements;
mod views;

pub use config::SqlConfig;
pub use error::StartError;
pub use http::SqlServer;
pub use memory::query_budget;
pub use ottla_sql::set_server_zone;
pub use rights::NodeAuthorizer;
