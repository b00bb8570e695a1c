//! Handles Kafka protocol requests.
//!
//! The broker sees only an image of the cluster metadata and does not depend on the controller.
//! Requests that the controller must handle are forwarded through [`ControllerChannel`].
//!
//! # Layout
//! - [`broker`]: the state shared by all handlers
//! - [`request`]: request context, routing and response encoding
//! - [`authorization`]: authorization for the broker and for the in-process controller
//! - `api`: one file per API
//! - [`accounts`]: SCRAM credentials and delegation tokens, for authentication
//! - [`activity`]: recent admin changes, rejected requests and authentication failures
//! - [`audit`]: the events that requests cause in the audit log, and the audit topic
//! - [`mirrors`]: the requests for cluster mirrors
//! - [`mirrored_offsets`]: stores the group offsets that mirrors copy
//! - `quotas`: client quotas and throttling
//! - [`schema_validation`]: the topics whose records are validated against registered schemas
//! - `shares`: the partition leader's side of share groups
//! - `remote_metadata`: the topic that lists remote segments
//! - `producer`: sends the broker's own batches to any partition leader
//! - `streams_topics`: internal topics of streams groups
//! - `on_demand`: periodic work that a test cluster runs on demand
//! - [`settings`]: the current configuration as typed values
//! - [`forward`]: the channel to the controller
//! - [`log_levels`]: the log levels of this process
//! - [`metrics`]: request, partition and coordinator metrics
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod accounts;
pub mod activity;
pub mod audit;
pub mod authorization;
pub mod broker;
pub mod forward;
mod internal_topics;
pub mod log_levels;
pub mod metrics;
pub mod mirrored_offsets;
pub mod mirrors;
mod on_demand;
mod producer;
mod quotas;
mod remote_metadata;
pub mod request;
pub mod schema_validation;
pub mod settings;
mod shares;
mod streams_topics;

mod api;
#[cfg(test)]
mod fixture;
#[cfg(test)]
mod tests;

pub use accounts::Accounts;
pub use api::cluster::controller_api_versions;
pub use api::configs::{ConfigValidator, ControllerConfigs};
pub use api::records::produce_order::UnacknowledgedBatches;
pub use api::{forwarded_error, node_error, supports_api};
pub use authorization::AuthorizingController;
pub use broker::{Broker, BrokerParts, CoordinatorSnapshots};
pub use forward::{ControllerChannel, ControllerFuture, Requester};
pub use remote_metadata::{MetadataTopicConfig, RemoteMetadata, RemoteMetadataParts};
pub use request::{
    Completion, Connection, DelayedProduce, Mute, RequestContext, RequestOutcome, ResponseChunk,
};
pub use settings::Settings;
