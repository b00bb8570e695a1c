//! Pure. The active controller's logic for topics, partitions, brokers and configuration.
//!
//! A [`Controller`] is an [`ottla_state_machine::Machine`] over the metadata log that handles Kafka
//! protocol requests directly. Its durable state is the metadata image, and its soft state is the
//! broker sessions.
//!
//! # Layout
//! - [`controller`]: the state machine, which routes requests and applies records
//! - [`request`]: requests, responses and settings
//! - `topics`: topic creation and deletion, added partitions, name validation and replica placement
//! - `partitions`: leaders and ISRs, elections, reassignments, directories and diskless failover
//! - [`balancer`]: the balancer's moves, throttles and ledger
//! - [`replication`]: replication factors and minimums that follow the size of the cluster
//! - `brokers`: registration, heartbeats and fencing
//! - `configs`: configuration changes and their validation
//! - `access`: ACLs, SCRAM credentials, client quotas and delegation tokens
//! - `mirrors`: cluster mirrors, and the states of their topics
//! - `mutation_quota`: quotas on creating and deleting partitions
//! - `quorum`: bootstrap records, features, producer IDs and controller registration
mod access;
mod api_error;
pub mod balancer;
mod brokers;
mod configs;
pub mod controller;
mod duplicates;
mod index;
mod mirrors;
mod mutation_quota;
mod partitions;
mod quorum;
pub mod replication;
pub mod request;
mod rng;
mod topics;

#[cfg(test)]
mod fixture;
#[cfg(test)]
mod golden;
#[cfg(test)]
mod model;

pub use brokers::{LEADERSHIP_OFFSET_TAG, STALL_TAG, VOLUME_FULL_TAG};
pub use controller::{Controller, SoftStateUpdate};
pub use mutation_quota::MutationQuota;
pub use partitions::failover::{FAILOVER_VERSION, is_complete_in_storage};
pub use partitions::raise_epochs::RAISE_EPOCHS_VERSION;
pub use request::{Request, RequestBody, Response, Settings};
