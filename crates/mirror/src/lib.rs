//! Pure. The definitions that the controller, the brokers and the tools share for cluster mirrors.
//!
//! A mirror copies topics from a *source* cluster to this cluster, the *destination*, and keeps every
//! offset. `docs/adr/0014` explains why the mechanism is safe.
//!
//! # Layout
//! - [`config`]: a mirror's settings, and the topics and groups that they select
//! - [`acl_rules`]: the ACLs that they select
//! - [`state`]: what the metadata log stores
//! - [`cutoff`]: what a stop knows about the records that it lacks
//! - [`command`]: the changes that brokers request from the controller
//! - [`protocol`]: the requests that tools send to brokers

pub mod acl_rules;
pub mod command;
pub mod config;
pub mod cutoff;
mod json;
pub mod protocol;
pub mod state;

pub use json::{TAG, Tagged};
