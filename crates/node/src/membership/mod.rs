//! This node as a member of its cluster.
//!
//! # Layout
//! - `roles`: the roles of a node, and its place among the nodes that its configuration names
//! - `admission`: refuses clusters that this version can't be a member of
//! - `peer_listeners`, `lost_replicas`: the waits of a starting broker before and after its registration
//! - `registration`: addresses and features, as both kinds of registration have them
//! - `broker_registration`: registration with the controller, heartbeats, controlled shutdown; `controller_registration`:
//!   makes this controller known to the others
//! - [`controller_channel`]: requests to the active controller; `envelope`: requests that are forwarded for clients
//! - `liveness`: notices brokers whose process has ended
//! - `in_sync_changes`: has the controller decide changes of in-sync sets
//! - `log_starts`: writes down where logs start after their leaders have deleted records
mod admission;
mod broker_registration;
pub mod controller_channel;
mod controller_registration;
pub(crate) mod envelope;
pub(crate) mod in_sync_changes;
mod liveness;
mod log_starts;
mod lost_replicas;
mod peer_listeners;
pub(crate) mod registration;
mod roles;

pub(crate) use admission::check_cluster;
pub(crate) use broker_registration::{BrokerRegistration, Heartbeats, Patience};
pub(crate) use controller_channel::ActiveControllerChannel;
pub(crate) use controller_registration::keep_registered;
pub(crate) use in_sync_changes::InSyncChanges;
pub(crate) use liveness::Liveness;
pub(crate) use log_starts::LogStarts;
pub(crate) use lost_replicas::report_lost_replicas;
pub(crate) use peer_listeners::wait_for_matching_listeners;
pub(crate) use roles::{Membership, require_controllers};
pub use roles::{has_role, node_id};
