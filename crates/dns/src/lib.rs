//! Queries to recursive DNS servers, for the record types that the system's resolver library does
//! not return. `hickory-proto` encodes and decodes the messages.
//!
//! # Layout
//! - `resolver`: sends queries over UDP and TCP
//! - `srv`: SRV records, and the order in which to try their targets (no I/O)

mod resolver;
mod srv;

pub use resolver::{LookupError, RESOLV_CONF, Resolver};
pub use srv::{SrvRecord, sort_by_preference};
