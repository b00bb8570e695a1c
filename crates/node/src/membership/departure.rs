//! The decommissioned node's side: it exits once the cluster no longer needs it, and leaves the file
//! `ottla-decommissioned` in its metadata directory. With that file, a restarted node exits at once,
//! without contacting the cluster.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::{OTTLA_DECOMMISSION, OTTLA_RETIRED_DIRECTORIES};
use ottla_metadata::decommission::{self, Decommission};
use ottla_wire::Uuid;
use ottla_world::Disk;
use ottla_world::disk::replace_file;

use crate::error::StartError;
use crate::node::NodeContext;
use crate::quorum::{QuorumHandle, QuorumState};
use crate::storage::{Storage, configured_paths};

const FILE_NAME: &str = "ottla-decommissioned";

const NOTICE: &str = "this node has been decommissioned and exits; hint: to add it to a cluster \
                      again, empty its directories";

/// How often a retired node checks whether it has left the quorum.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Watches the metadata for the end of this node's membership.
#[derive(Clone)]
pub(crate) struct Departure {
    node_id: NodeId,
    directories: Vec<Uuid>,
    quorum: Arc<QuorumHandle>,
    disk: Arc<dyn Disk>,
    file: PathBuf,
}

impl Departure {
    pub(crate) fn new(
        node: NodeContext<'_>,
        storage: &Storage,
        quorum: &Arc<QuorumHandle>,
    ) -> Self {
        let disk = Arc::clone(&node.environment.disk);
        let mut directories: Vec<Uuid> = storage.directories.iter().map(|open| open.id).collect();
        directories.push(storage.metadata_directory_id(disk.as_ref()));
        directories.extend(storage.had_metadata_log.then_some(decommission::UNKNOWN_DIRECTORY));
        Self {
            node_id: node.node_id,
            directories,
            quorum: Arc::clone(quorum),
            disk,
            file: storage.metadata_directory.join(FILE_NAME),
        }
    }

    /// Returns true, and logs the reason, if the node has already left its cluster.
    ///
    /// # Errors
    /// The configuration has a setting that only the cluster can set.
    pub(crate) fn is_complete(config: &ServerConfig, disk: &dyn Disk) -> Result<bool, StartError> {
        if config.flag(OTTLA_DECOMMISSION) || !config.list(OTTLA_RETIRED_DIRECTORIES).is_empty() {
            let key = if config.flag(OTTLA_DECOMMISSION) {
                OTTLA_DECOMMISSION.name()
            } else {
                OTTLA_RETIRED_DIRECTORIES.name()
            };
            return Err(StartError::config(key, "it cannot be set in a configuration file")
                .hint("remove it, and run `ottla cluster decommission`"));
        }
        // Errors are reported when the directories are opened.
        let is_complete = configured_paths(config).is_ok_and(|(_, metadata_directory)| {
            disk.exists(&metadata_directory.join(FILE_NAME)).unwrap_or(false)
        });
        if is_complete {
            tracing::warn!("{NOTICE}");
        }
        Ok(is_complete)
    }

    /// Returns true if the metadata tells this node to exit.
    pub(crate) fn is_retired(&self, image: &MetadataImage) -> bool {
        let found = Decommission::find(image, self.node_id);
        found.is_some_and(|found| found.retires(&self.directories))
    }

    /// Returns true if the node is retired, and neither a partition nor the quorum depends on it.
    pub(crate) fn is_due(&self) -> bool {
        let state = self.quorum.state().borrow().clone();
        // While it catches up, a new node may replay the decommission of an earlier node with its
        // ID.
        if state.first_image.is_none() || state.is_needed_to_vote {
            return false;
        }
        let image = self.quorum.image();
        self.is_retired(&image) && decommission::replica_count(&image, self.node_id) == 0
    }

    /// Resolves when the node has to exit. `last_work` runs once the cluster no longer needs the
    /// node, and delays the exit.
    pub(crate) async fn wait(self, last_work: impl Future<Output = ()>) {
        let mut state = self.quorum.state();
        let is_retired = |state: &QuorumState| {
            let found = state.decommissions.get(&self.node_id);
            found.is_some_and(|found| found.retires(&self.directories))
        };
        loop {
            if state.wait_for(is_retired).await.is_err() {
                return std::future::pending().await;
            }
            if self.is_due() {
                break;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        last_work.await;
        let text = format!("Node {} was decommissioned.\n", self.node_id);
        if let Err(error) = replace_file(self.disk.as_ref(), &self.file, text.as_bytes()) {
            // After a restart, the node learns the same from the metadata.
            tracing::warn!(%error, path = %self.file.display(), "cannot write a file");
        }
        tracing::info!("{NOTICE}");
    }
}
