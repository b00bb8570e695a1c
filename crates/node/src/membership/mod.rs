//! This node's membership in its cluster.
//!
//! # Layout
//! - `roles`: the node's roles and its relation to the other configured nodes
//! - `forming`: forms or joins a cluster if the directories are empty
//! - `upkeep`: maintains the voters and completes decommissions, on the active controller
//! - `departure`: makes a decommissioned node exit
//! - `admission`: rejects clusters that this node is incompatible with
//! - `id_guard`: stops a starting node whose ID belongs to a running node
//! - `peer_listeners`, `lost_replicas`: startup steps before and after broker registration
//! - `registration`: endpoints and features, shared by broker and controller registration
//! - `broker_registration`: broker registration, heartbeats and controlled shutdown
//! - `controller_registration`: registers this controller with the active controller
//! - [`controller_channel`]: sends requests to the active controller
//! - `envelope`, `envelope_groups`: wrap forwarded client requests
//! - `liveness`: detects crashed or hung brokers
//! - `isolation`: reports leaders that have stood down, and redirects their clients
//! - `stalls`: fences this broker while its disk does not respond
//! - `in_sync_changes`: sends ISR changes to the controller
//! - `log_starts`: checkpoints log start offsets after DeleteRecords
mod admission;
mod broker_registration;
pub mod controller_channel;
mod controller_registration;
mod departure;
pub(crate) mod envelope;
mod envelope_groups;
mod forming;
mod id_guard;
mod in_sync_changes;
mod isolation;
mod liveness;
mod log_starts;
mod lost_replicas;
mod peer_listeners;
pub(crate) mod registration;
mod roles;
mod stalls;
pub(crate) mod upkeep;

pub(crate) use admission::{check_cluster, check_takeover};
pub(crate) use broker_registration::{BrokerRegistration, Heartbeats, RetryTimeouts};
pub(crate) use controller_channel::ActiveControllerChannel;
pub(crate) use controller_registration::keep_registered;
pub(crate) use departure::Departure;
pub(crate) use forming::{FormingParts, SeedReport, format_if_empty};
pub(crate) use id_guard::{IdGuard, USE_ANOTHER_ID};
pub(crate) use in_sync_changes::InSyncChanges;
pub(crate) use isolation::{CUT_OFF, watch_isolation};
pub(crate) use liveness::Liveness;
pub(crate) use log_starts::LogStarts;
pub(crate) use lost_replicas::report_lost_replicas;
pub use ottla_node_network::config::has_role;
pub(crate) use peer_listeners::wait_for_matching_listeners;
pub use roles::node_id;
pub(crate) use roles::{Membership, require_controllers};
pub(crate) use stalls::StallWatch;
