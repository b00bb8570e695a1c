//! Pure. The active controller's decisions on topics, partitions, brokers and configurations.
//!
//! A [`Controller`] is a [`ottla_machine::Machine`] over the metadata log. It answers the protocol's own
//! requests; its hard state is the metadata image, its soft state the brokers' sessions.
//!
//! # Layout
//! - [`controller`]: the machine: routes requests, applies records
//! - [`request`]: requests, responses and settings
//! - `topics`: create, delete, add partitions, name rules, placement
//! - `partitions`: leaders and in-sync replicas, elections, reassignments, directories, take-over of diskless ones
//! - `brokers`: registration, heartbeats, fencing
//! - `configs`: setting values, and their validation
//! - `access`: permissions, SCRAM credentials, client quotas, delegation tokens
//! - `mutation_quota`: partitions that a client may create and delete
//! - `quorum`: the first records of a log, features, producer ids, controllers
mod access;
mod brokers;
mod configs;
pub mod controller;
mod draw;
mod index;
mod mutation_quota;
mod partitions;
mod quorum;
mod refusal;
mod repeated;
pub mod request;
mod topics;

#[cfg(test)]
mod fixture;
#[cfg(test)]
mod golden;
#[cfg(test)]
mod model;

pub use controller::{Controller, Touch};
pub use mutation_quota::MutationQuota;
pub use partitions::raise_epochs::RAISE_EPOCHS_VERSION;
pub use partitions::take_over::{TAKE_OVER_VERSION, is_whole_in_store, may_take_over};
pub use request::{Request, RequestBody, Response, Settings};
