//! The APIs, one file each, named for the API.
//!
//! # Layout
//! - [`records`], [`groups`], [`transactions`], [`configs`], [`cluster`], [`access`], [`shares`], [`telemetry`]: the
//!   APIs by subject
//! - [`forwarded`]: requests for the controller; `forwarded_errors`: responses when it can't be asked, or its client
//!   may not ask; `node_errors`: those to nodes
//! - `served`: the APIs of each kind of listener
//! - [`response_limits`]: bounds on responses that are far larger than their request
pub(crate) mod access;
pub(crate) mod cluster;
pub(crate) mod configs;
pub(crate) mod forwarded;
mod forwarded_errors;
pub(crate) mod groups;
mod node_errors;
pub(crate) mod records;
pub(crate) mod response_limits;
mod served;
pub(crate) mod shares;
pub(crate) mod telemetry;
pub(crate) mod transactions;

#[cfg(test)]
mod documentation_tests;
#[cfg(test)]
mod lookup_tests;

pub(crate) use forwarded::in_place;
pub(crate) use forwarded_errors::{has_no_time, refuse};
pub use node_errors::node_error;
pub(crate) use served::{FORWARDED, SERVED, SERVED_BY_CONTROLLER, is_served};
