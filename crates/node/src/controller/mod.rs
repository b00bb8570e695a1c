//! The controller in this process, either active or on standby.
//!
//! It runs on the quorum thread ([`crate::quorum`]), because its decisions build on the metadata
//! log.
pub(crate) mod active;
mod admission;
pub(crate) mod apis;
pub(crate) mod balancer;
pub mod bootstrap;
pub(crate) mod kraft_version;
pub(crate) mod mutation_quotas;
pub(crate) mod settings;
