//! The tasks around `__remote_log_metadata`, from their start to their stop.

use std::path::PathBuf;
use std::sync::Arc;

use ottla_remote_log::{Catalogue, MetadataLog, RemoteStorage};
use ottla_world::Disk;
use tokio::task::JoinSet;

use super::progress::Progress;
use super::snapshot::SnapshotFile;
use super::topic::{MetadataTopic, MetadataTopicShape};
use super::{deleted_topics, follow};
use crate::broker::Broker;

/// The surroundings of [`RemoteMetadata`].
#[derive(Clone)]
pub struct RemoteMetadataParts {
    pub shape: MetadataTopicShape,
    pub disk: Arc<dyn Disk>,
    /// The file that keeps starts short. It may be lost at any time.
    pub snapshot_file: PathBuf,
}

/// The list of remote segments on one broker. Its tasks end with this value.
pub struct RemoteMetadata {
    broker: Arc<Broker>,
    progress: Arc<Progress>,
    snapshots: Arc<SnapshotFile>,
    tasks: JoinSet<()>,
}

impl RemoteMetadata {
    /// Begins to follow the topic, on the present runtime.
    #[must_use]
    pub fn start(broker: &Arc<Broker>, parts: RemoteMetadataParts) -> Self {
        // A broker starts tiering once.
        let _ = broker.topics.remote_metadata.set(parts.shape);
        let progress = Arc::new(Progress::default());
        let snapshots =
            Arc::new(SnapshotFile::new(parts.disk, parts.snapshot_file, Arc::clone(&progress)));
        let mut tasks = JoinSet::new();
        tasks.spawn(follow::run(Arc::clone(broker), Arc::clone(&progress), Arc::clone(&snapshots)));
        tasks.spawn(Arc::clone(&snapshots).keep_current());
        Self { broker: Arc::clone(broker), progress, snapshots, tasks }
    }

    /// The segments, as far as the topic was read.
    #[must_use]
    pub fn catalogue(&self) -> Arc<Catalogue> {
        Arc::clone(&self.progress.catalogue)
    }

    /// The way to write the topic.
    #[must_use]
    pub fn log(&self) -> Arc<dyn MetadataLog> {
        Arc::new(MetadataTopic::new(&self.broker, Arc::clone(&self.progress)))
    }

    /// Begins to delete the objects of deleted topics from this storage.
    pub fn delete_for_deleted_topics(&mut self, storage: Arc<RemoteStorage>) {
        self.tasks.spawn(deleted_topics::run(Arc::clone(&self.broker), storage));
    }

    /// Ends the tasks, and writes a snapshot.
    pub async fn stop(mut self) {
        self.tasks.shutdown().await;
        self.snapshots.write_if_behind().await;
    }
}
