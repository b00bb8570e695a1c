//! Failed operations.

use std::fmt::Display;

/// The reason why the cluster cannot start, or why a control request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// An option or a request is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The node, topic, group or fault does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The operation is impossible in the cluster's current state.
    #[error("{0}")]
    Conflict(String),
    /// The operation failed, or did not take effect in time.
    #[error("{0}")]
    Failed(String),
}

impl Error {
    /// Creates the error for an action that failed, such as "start node 1".
    pub(crate) fn cannot(action: impl Display, cause: impl Display) -> Self {
        Self::Failed(format!("cannot {action}: {cause}"))
    }
}

/// Describes a node ID that is not in a cluster of `count` brokers.
pub(crate) fn unknown_node(id: i32, count: usize) -> String {
    match count {
        1 => format!("unknown node {id}: the cluster has only node 1"),
        _ => format!("unknown node {id}: the cluster has nodes 1 to {count}"),
    }
}
