//! The vocabulary of the audit log, shared by nodes, the HTTP services and the console.
//!
//! This crate performs no I/O. `audit-recorder` stores a node's events, and `audit-client` sends a
//! standalone server's events to a node.
//!
//! # Layout
//! - `event`: who did what, with which outcome
//! - `effects`: the objects that a service's request has changed
//! - [`ocsf`]: the JSON form of an event in the topic
//! - [`protocol`]: the tagged field that carries events and credentials between processes
//! - `reporter`: the interface through which a service records its events

mod effects;
mod event;
pub mod ocsf;
pub mod protocol;
mod reporter;

pub use effects::{Effects, Report, changed_settings};
pub use event::{
    Action, Caller, Category, Credential, Event, Lifecycle, Outcome, Request, Resource, Service,
    Status, snake_case,
};
pub use reporter::{Auditor, BoxFuture, NotRecorded, Reporter, Ticket};

/// The topic that holds the audit log.
pub const TOPIC: &str = "_ottla-audit-log";
