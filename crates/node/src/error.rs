//! The error of a failed start.

pub use ottla_http_server::StartError;

/// A command that lists TCP sockets with their processes, for hints.
pub(crate) const LIST_SOCKETS: &str =
    if cfg!(target_os = "linux") { "ss -tanp" } else { "lsof -nP -iTCP" };

/// The remedy for a node that the authorizers of the others do not know.
pub(crate) const NODE_WITHOUT_PERMISSION: &str =
    "add this node's principal to super.users on every node; the log of the controllers names it";
