//! Ensures that a stored image includes a diskless partition before its first manifest is written,
//! and therefore before it acknowledges any record.
//!
//! The active controller's upload may lag, and a restore in that window would not know the topic.
//! Committed metadata is identical on every node, so the partition leader uploads its own image.

use std::sync::Arc;
use std::time::Duration;

use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::broker::OTTLA_REMOTE_SNAPSHOT_INTERVAL_MS;
use ottla_metadata::config::tiering::is_diskless;
use ottla_metadata::config::{BrokerValues, Values};
use ottla_object_store::ObjectStore;
use ottla_wire::Uuid;
use tokio::sync::Mutex;

use super::stored::SnapshotObject;
use super::writer::{ImageWriter, WriteError};
use crate::node::NodeContext;
use crate::quorum::QuorumHandle;

/// Timeout and polling interval while waiting for the quorum's image to include a partition that
/// the broker already has.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(10);
const PUBLISH_INTERVAL: Duration = Duration::from_millis(2);

/// Why a partition's first manifest cannot be written yet.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AdmissionError {
    #[error("the metadata has no such partition")]
    UnknownPartition,
    #[error("the metadata has to be written first: {0}")]
    Image(#[source] WriteError),
}

pub(crate) struct NewPartitions {
    quorum: Arc<QuorumHandle>,
    node_id: NodeId,
    file: Arc<Values>,
    /// The writer, and an image that is no newer than the latest image in the bucket.
    stored: Mutex<(ImageWriter, Arc<MetadataImage>)>,
}

impl std::fmt::Debug for NewPartitions {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("NewPartitions").finish_non_exhaustive()
    }
}

impl NewPartitions {
    pub(crate) fn new(
        node: NodeContext<'_>,
        cluster_id: &str,
        store: Arc<dyn ObjectStore>,
        quorum: &Arc<QuorumHandle>,
    ) -> Self {
        Self {
            quorum: Arc::clone(quorum),
            node_id: node.node_id,
            file: Arc::new(node.config.values().clone()),
            stored: Mutex::new((ImageWriter::new(store, cluster_id.to_owned()), Arc::default())),
        }
    }

    /// Waits until the object with this key may be written, or returns the reason why it cannot be
    /// written yet.
    pub(crate) async fn admit(&self, key: &str) -> Result<(), AdmissionError> {
        let first = SnapshotObject::parse(key).filter(|object| object.manifest == Some(1));
        let Some(SnapshotObject { topic_id, index, .. }) = first else { return Ok(()) };
        let image = tokio::time::timeout(PUBLISH_TIMEOUT, self.image_with(topic_id, index))
            .await
            .map_err(|_| AdmissionError::UnknownPartition)?;
        let own = image.topics.by_id(topic_id).and_then(|topic| image.configs.topic(&topic.name));
        let values = BrokerValues::new(Arc::clone(&self.file), self.node_id, &image);
        if !own.is_some_and(|own| is_diskless(own))
            || values.duration(OTTLA_REMOTE_SNAPSHOT_INTERVAL_MS).is_none()
        {
            return Ok(());
        }
        let (writer, stored) = &mut *self.stored.lock().await;
        if stored.partition(topic_id, index).is_some() {
            return Ok(());
        }
        // One upload serves all partitions that have waited for the lock.
        let image = self.quorum.image();
        match writer.write(Arc::clone(&image)).await {
            Ok(_) | Err(WriteError::Stale { .. }) => *stored = image,
            Err(error) => return Err(AdmissionError::Image(error)),
        }
        Ok(())
    }

    async fn image_with(&self, topic_id: Uuid, index: i32) -> Arc<MetadataImage> {
        loop {
            let image = self.quorum.image();
            if image.partition(topic_id, index).is_some() {
                return image;
            }
            tokio::time::sleep(PUBLISH_INTERVAL).await;
        }
    }
}
