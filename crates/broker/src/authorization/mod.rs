//! Authorization of client requests.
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
