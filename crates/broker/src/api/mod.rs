//! The API handlers. Each API has a file named after it.
pub(crate) mod access;
pub(crate) mod cluster;
pub(crate) mod configs;
pub(crate) mod forwarded;
mod forwarded_errors;
pub(crate) mod groups;
mod node_errors;
pub(crate) mod records;
pub(crate) mod response_limits;
pub(crate) mod shares;
mod supported;
pub(crate) mod telemetry;
pub(crate) mod transactions;

#[cfg(test)]
mod documentation_tests;
#[cfg(test)]
mod lookup_tests;

pub(crate) use forwarded::merge_at_indexes;
pub use forwarded_errors::error_response as forwarded_error;
pub(crate) use forwarded_errors::{error_response, is_expired_on_arrival};
pub use node_errors::node_error;
pub use supported::supports_api;
pub(crate) use supported::{BROKER_APIS, CONTROLLER_APIS, FORWARDED_APIS, is_api_enabled};
