//! A schema registry server with Confluent's REST API, which stores its state in the `_schemas`
//! topic.
//!
//! Several instances can share the topic. The state machine and all of its decisions are in
//! `ottla-registry`.
//!
//! # Layout
//! - [`config`]: parses Confluent's properties
//! - [`keys`]: the table of settings
//! - `topic`: creates and validates `_schemas`
//! - `store`: the in-memory state, built by consuming the topic
//! - `shared_query`: limits the requests with which reads catch up with the topic
//! - `writer`: transactional writes
//! - `election`: leader election
//! - `service`: combines these components, and starts on the first request
//! - [`http`]: the REST API
//! - [`error`]: startup errors and HTTP error responses
pub mod config;
mod election;
pub mod error;
pub mod http;
pub mod keys;
mod service;
mod shared_query;
mod store;
mod topic;
mod writer;

pub use config::RegistryConfig;
pub use error::StartError;
pub use http::RegistryServer;
