//! Starts and stops the background tasks for `__remote_log_metadata`.

use std::path::PathBuf;
use std::sync::Arc;

use ottla_tiered::{Catalog, MetadataLog, RemoteStorage};
use ottla_world::Disk;
use tokio::task::JoinSet;

use super::progress::CatalogProgress;
use super::snapshot::SnapshotFile;
use super::topic::{MetadataTopic, MetadataTopicConfig};
use super::{deleted_topics, follow};
use crate::broker::Broker;

/// The inputs for starting [`RemoteMetadata`].
#[derive(Clone)]
pub struct RemoteMetadataParts {
    pub topic_config: MetadataTopicConfig,
    pub disk: Arc<dyn Disk>,
    /// The snapshot file that speeds up startup. Losing it is harmless.
    pub snapshot_file: PathBuf,
}

/// One broker's view of the remote segments. Dropping it stops its tasks.
pub struct RemoteMetadata {
    broker: Arc<Broker>,
    progress: Arc<CatalogProgress>,
    snapshots: Arc<SnapshotFile>,
    tasks: JoinSet<()>,
}

impl RemoteMetadata {
    /// Starts consuming the topic on the current runtime.
    #[must_use]
    pub fn start(broker: &Arc<Broker>, parts: RemoteMetadataParts) -> Self {
        // A broker starts tiered storage only once.
        let _ = broker.topics.remote_metadata.set(parts.topic_config);
        let progress = Arc::new(CatalogProgress::default());
        let snapshots =
            Arc::new(SnapshotFile::new(parts.disk, parts.snapshot_file, Arc::clone(&progress)));
        let mut tasks = JoinSet::new();
        tasks.spawn(follow::run(Arc::clone(broker), Arc::clone(&progress), Arc::clone(&snapshots)));
        tasks.spawn(Arc::clone(&snapshots).write_periodically());
        Self { broker: Arc::clone(broker), progress, snapshots, tasks }
    }

    /// Returns the catalog of the segments read from the topic so far.
    #[must_use]
    pub fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(&self.progress.catalog)
    }

    /// Returns a handle for writing to the topic.
    #[must_use]
    pub fn log(&self) -> Arc<dyn MetadataLog> {
        Arc::new(MetadataTopic::new(&self.broker, Arc::clone(&self.progress)))
    }

    /// Starts the task that removes deleted topics' segments from `storage`.
    pub fn delete_for_deleted_topics(&mut self, storage: Arc<RemoteStorage>) {
        self.tasks.spawn(deleted_topics::run(Arc::clone(&self.broker), storage));
    }

    /// Stops the tasks and writes a snapshot.
    pub async fn stop(mut self) {
        self.tasks.shutdown().await;
        self.snapshots.write_if_stale().await;
    }
}
