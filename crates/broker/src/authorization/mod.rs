//! Security of the broker: what clients may do.
//!
//! # Layout
//! - [`permissions`]: the authorizer beside the metadata; `remembered`: its latest decisions; `audit`: their log
//! - `checks`: the checks that handlers make of a request
//! - [`gate`]: requests for the controller, without the parts that their sender may not have decided;
//!   `gate_parts`: those that are permitted in part; `gate_operations`: those that are permitted as a whole or not
mod audit;
mod checks;
pub mod gate;
mod gate_operations;
mod gate_parts;
pub mod permissions;
mod remembered;
#[cfg(test)]
mod tests;

pub use gate::Gate;
pub(crate) use gate_operations::needed_on_cluster;
pub(crate) use gate_parts::configured_resource;
pub use permissions::{Action, Client, Permissions};
