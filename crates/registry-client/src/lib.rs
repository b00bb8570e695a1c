//! Client of a schema registry: Ottla's, Confluent's, or another with the same interface.
//!
//! # Cargo features
//! - `tls` (default): registries with `https` URLs. It needs a C compiler.
//!
//! # Layout
//! - [`config`]: Confluent's properties
//! - [`client`]: schemas by subject and by id, cached
//! - `details`: what belongs to a schema
//! - [`http`]: one request to a server, on its own connection

#![warn(missing_docs)]

pub mod client;
pub mod config;
mod details;
pub mod http;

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
