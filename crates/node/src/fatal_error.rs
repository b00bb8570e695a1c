//! Fatal errors that shut down a running node, each with a hint for the operator.

use std::path::PathBuf;

use ottla_ids::NodeId;
use ottla_metadata::config::broker::AUTHORIZER_CLASS_NAME;
use ottla_metadata::config::broker::authorizer::STANDARD_AUTHORIZER;
use tokio::sync::mpsc;

use crate::membership::USE_ANOTHER_ID;
use crate::metadata_log::LogError;

/// A failure that stops a running node.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FatalError {
    #[error("all log directories have failed")]
    AllDirectories,
    #[error("the directory of the metadata log, {}, has failed", .0.display())]
    MetadataDirectory(PathBuf),
    #[error("couldn't communicate offline log dir {} with controllers", .0.display())]
    UnreportedDirectory(PathBuf),
    #[error(transparent)]
    MetadataLog(#[from] LogError),
    /// Without an authorizer, this node would give clients access to data that the other nodes
    /// protect.
    #[error("the cluster has ACLs now, and this node has no authorizer")]
    AclsWithoutAuthorizer,
    /// The bucket became reachable only after startup and turned out to belong to another cluster.
    #[error("{detail}")]
    ForeignStore { detail: String, hint: String },
    #[error("node.id {node_id} is in use by the running node at {address}")]
    DuplicateId { node_id: NodeId, address: String },
    #[error("the node at {address} has taken over node.id {node_id}")]
    Replaced { node_id: NodeId, address: String },
}

impl FatalError {
    /// Returns what the operator should do next.
    #[must_use]
    pub fn hint(&self) -> String {
        match self {
            Self::ForeignStore { hint, .. } => hint.clone(),
            Self::DuplicateId { .. } => USE_ANOTHER_ID.to_owned(),
            Self::Replaced { .. } => {
                "if that node is the replacement of this node, leave this node stopped; otherwise \
                 stop that node, and restart this node"
                    .to_owned()
            }
            Self::AclsWithoutAuthorizer => format!(
                "add {AUTHORIZER_CLASS_NAME}={STANDARD_AUTHORIZER}, as on the other nodes, and \
                 restart the node"
            ),
            Self::MetadataLog(LogError::UnsupportedLevel(level)) => format!(
                "run `kafka-features.sh --bootstrap-server HOST:PORT {}`, and restart the node",
                level.downgrade()
            ),
            Self::MetadataLog(LogError::Apply { .. }) => {
                "a different version wrote this record: start the node with that version".to_owned()
            }
            Self::UnreportedDirectory(_) => {
                "check the disk and the connection to the active controller, then restart the \
                 node"
                    .to_owned()
            }
            Self::AllDirectories | Self::MetadataDirectory(_) | Self::MetadataLog(_) => {
                "check the disks under log.dirs and metadata.log.dir, then restart the node: \
                 nothing acknowledged is lost"
                    .to_owned()
            }
        }
    }
}

/// Shuts the node down. The first error is reported as the cause.
#[derive(Clone, Debug)]
pub(crate) struct NodeStopper(mpsc::Sender<FatalError>);

impl NodeStopper {
    /// Returns the stopper and the receiver for the error.
    pub(crate) fn new() -> (Self, mpsc::Receiver<FatalError>) {
        let (errors, error) = mpsc::channel(1);
        (Self(errors), error)
    }

    /// Logs the error and stops the node.
    pub(crate) fn stop(&self, error: FatalError) {
        tracing::error!(reason = %error, hint = error.hint(), "stopping the node");
        let _ = self.0.try_send(error);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata_log::feature_check::first_unsupported;

    #[test]
    fn hints_fit_their_reasons() {
        let level =
            first_unsupported([("metadata.version", 1000)]).expect("an unsupported feature level");
        for (error, hint) in [
            (FatalError::AllDirectories, "check the disks"),
            (FatalError::AclsWithoutAuthorizer, "authorizer.class.name="),
            (LogError::UnsupportedLevel(level).into(), "downgrade --feature metadata.version="),
            (LogError::Broken("EIO".to_owned()).into(), "check the disks"),
        ] {
            assert!(error.hint().contains(hint), "{error}: {}", error.hint());
        }
    }
}
