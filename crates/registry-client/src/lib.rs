//! A client for Ottla's schema registry, Confluent Schema Registry, or any registry with the same
//! REST API.
//!
//! # Cargo features
//! - `tls` (default): supports registries with `https` URLs. Requires a C compiler.
//!
//! # Layout
//! - [`config`]: Confluent-compatible properties
//! - [`client`]: cached schema lookups by subject and by ID
//! - `details`: a schema's IDs, metadata and rules
//! - `misses`: how long an unknown schema ID is retried
//! - [`http`]: one-off HTTP requests

#![warn(missing_docs)]

pub mod client;
pub mod config;
mod details;
pub mod http;
mod misses;

pub use client::{ClientError, RegisteredSchema, RegistryClient, Schema};
pub use config::{ConfigError, RegistryClientConfig};
pub use details::SchemaDetails;
pub use ottla_registry::framing::SchemaId;
pub use ottla_registry::schema::SchemaType;
pub use ottla_registry::state::content::{Guid, Reference, RuleSet};

/// Compiles the example in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct ReadmeDoctests;
