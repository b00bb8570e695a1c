//! Startup errors and shared hints.

pub use ottla_http_server::StartError;

/// Hint for a node whose principal is not authorized on the other nodes.
pub(crate) const NODE_WITHOUT_PERMISSION: &str = "add this node's principal to super.users on every node; the controller logs show the \
     principal";
