//! Authorization of client requests.
//!
//! Handlers check the client's permissions with `checks`. A forwarded request is authorized only
//! once, in `gate`, just before the controller processes it. Without an authorizer, the checks are
//! skipped.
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
