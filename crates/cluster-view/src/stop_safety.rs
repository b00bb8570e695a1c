//! Checks whether a node can be stopped without making partitions or the metadata quorum
//! unavailable. It uses only standard Kafka requests, so it also works with Apache Kafka.

mod gather;
mod verdict;

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_client::{Admin, Error};

pub use self::verdict::{Impact, QuorumLoss, Verdict};
use crate::moves::format_names;

/// A reason why the check has no result.
#[derive(Debug, thiserror::Error)]
pub enum CheckError {
    #[error("the cluster has no such node; its nodes are {}", format_names(known))]
    UnknownNode { known: BTreeSet<i32> },
    #[error("the node has replicas of topics that the user may not describe: {}", format_names(.0))]
    HiddenTopics(Vec<Arc<str>>),
    #[error("no active controller responds: {0}")]
    NoController(Error),
    #[error(transparent)]
    Client(#[from] Error),
}

impl CheckError {
    /// Returns whether a later check may succeed without the user's intervention.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        match self {
            Self::UnknownNode { .. } | Self::HiddenTopics(_) => false,
            Self::NoController(_) => true,
            Self::Client(error) => is_transient(error),
        }
    }

    /// Returns the next step for the user.
    #[must_use]
    pub fn hint(&self) -> &'static str {
        match self {
            Self::UnknownNode { .. } => "pass the node.id of a broker or a controller",
            Self::NoController(_) => "start a majority of the controllers before you stop a node",
            Self::Client(error) if is_transient(error) => {
                "check --bootstrap-server, and list several brokers in case one is down"
            }
            Self::HiddenTopics(_) | Self::Client(_) => {
                "the check needs valid credentials, Describe on the cluster, and Describe and \
                 DescribeConfigs on all topics"
            }
        }
    }
}

fn is_transient(error: &Error) -> bool {
    error.is_retriable() || matches!(error, Error::Timeout { .. })
}

/// Determines what stopping the node `id` would break now.
///
/// # Errors
/// Fails if the cluster does not respond, does not have the node, or hides part of its state from
/// the user.
pub async fn check(admin: &Admin, id: i32) -> Result<Verdict, CheckError> {
    Ok(verdict::decide(&gather::facts(admin, id).await?, id))
}
