//! Code shared by the built-in connectors. It depends on no particular connector or database.
//!
//! # Layout
//! - [`descriptor!`]: a connector's class names and version
//! - [`keys`]: helpers that define and read settings
//! - [`outbound`]: sockets, TLS and retries for the connectors' clients
//! - [`topics`]: creates the topics that a connector needs
//! - [`transforms`]: the transforms in a connector's configuration
//! - [`routing`]: the names that a sink's transforms give to its topics
//! - [`generations`]: what a sink knows about merged and recreated topics
//! - [`tolerance`]: the policy for a value that cannot be converted
//! - [`placeholders`]: placeholders for large values that a database did not send
//! - [`time`], [`instants`], [`zone`]: SQL dates and times, ISO 8601 timestamps and time zones
//! - [`hex`]: hexadecimal strings

mod descriptor;
pub mod generations;
pub mod instants;
pub mod keys;
pub mod outbound;
pub mod placeholders;
pub mod routing;
pub mod time;
pub mod tolerance;
pub mod topics;
pub mod transforms;
pub mod zone;

pub use ottla_java::{decimal, hex, regex};

/// The version that all built-in connectors report: the Kafka release that they are compatible with.
pub const VERSION: &str = "4.4.0";
