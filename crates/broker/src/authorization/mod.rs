//! Authorization of client requests.
//!
//! # Layout
//! - [`permissions`]: the authorizer, kept in sync with the metadata
//! - `cache`: a cache of recently allowed actions
//! - `audit`: the audit log
//! - `checks`: authorization checks for request handlers
//! - [`gate`]: authorizes requests to the controller
//! - `gate_parts`: controller APIs that are authorized per item
//! - `gate_operations`: controller APIs that are authorized as a whole
mod audit;
mod cache;
mod checks;
pub mod gate;
mod gate_operations;
mod gate_parts;
pub mod permissions;
#[cfg(test)]
mod tests;

pub use gate::AuthorizingController;
pub(crate) use gate_operations::required_cluster_operation;
pub(crate) use gate_parts::configured_resource;
pub use permissions::{Action, Client, Permissions};
