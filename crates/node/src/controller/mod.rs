//! The controller in this process, either active or on standby.
//!
//! It runs on the quorum thread ([`crate::quorum`]), because its decisions build on the metadata
//! log.
//!
//! # Layout
//! - [`active`]: runs the state machine while this node is the active controller
//! - `admission`: rejects requests for whose records the metadata log has no room
//! - `apis`: the APIs on the controller listeners
//! - `balancer`: runs the balancer's rounds, in a separate task
//! - `kraft_version`: the only feature that the quorum upgrades itself
//! - `mutation_quotas`: quotas on creating and deleting partitions
//! - `settings`: controller settings
//! - [`bootstrap`]: the files that formatting writes for the first startup
pub(crate) mod active;
mod admission;
pub(crate) mod apis;
pub(crate) mod balancer;
pub mod bootstrap;
pub(crate) mod kraft_version;
pub(crate) mod mutation_quotas;
pub(crate) mod settings;
