//! Serves the Kafka protocol.
//!
//! The broker sees an image of the cluster's metadata and never the controller behind it: what only
//! a controller may decide is forwarded through [`ControllerChannel`].
//!
//! # Layout
//! - [`broker`]: the one value that handlers share
//! - [`request`]: a request's context, one `match` from API to handler, the response
//! - [`authorization`]: what clients may do, here and at the controller in this process
//! - `api`: one file an API
//! - [`accounts`]: SCRAM credentials and delegation tokens, for logins
//! - [`activity`]: the last changes, refusals and refused logins
//! - `quotas`: rates of clients, and the delays that keep them
//! - `shares`: share groups, as far as the leaders of partitions serve them
//! - `remote_metadata`: the topic that lists remote segments; `producer`: batches of the broker's own, for any leader
//! - `streams_topics`: internal topics of streams groups
//! - [`settings`]: the configuration in force, as typed values
//! - [`forward`]: the channel to the controller
//! - [`log_levels`]: the log levels of this process
//! - [`metrics`]: counters of requests, partitions and coordinators
pub mod accounts;
pub mod activity;
pub mod authorization;
pub mod broker;
pub mod forward;
mod internal_topics;
pub mod log_levels;
pub mod metrics;
mod producer;
mod quotas;
mod remote_metadata;
pub mod request;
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
pub use api::configs::ValuesCheck;
pub use api::node_error;
pub use authorization::Gate;
pub use broker::{Broker, BrokerParts, CoordinatorSnapshots};
pub use forward::{ControllerAnswer, ControllerChannel, Requester};
pub use remote_metadata::{MetadataTopicShape, RemoteMetadata, RemoteMetadataParts};
pub use request::{Answer, Connection, DelayedProduce, Mute, Outcome, Piece, RequestContext};
pub use settings::Settings;
