//! Has an image name a diskless partition before its first manifest is written, and so before it acknowledges a record.
//!
//! The active controller's image may come a moment later, and a restore would not know the topic. Committed metadata is
//! the same on every node, so the partition's leader uploads its own.

use std::sync::Arc;
use std::time::Duration;

use ottla_metadata::MetadataImage;
use ottla_metadata::config::tiering::{SNAPSHOT_INTERVAL, is_diskless};
use ottla_metadata::config::{BrokerValues, Values};
use ottla_object_store::ObjectStore;
use ottla_wire::Uuid;
use tokio::sync::Mutex;

use super::stored::SnapshotObject;
use super::writer::{WriteError, Writer};
use crate::node::NodeContext;
use crate::quorum::QuorumHandle;

/// Time for the quorum's image to get a partition that the broker has already, and the interval of the looks at it.
const PUBLISH_TIME_MAX: Duration = Duration::from_secs(10);
const PUBLISH_INTERVAL: Duration = Duration::from_millis(2);

pub(crate) struct NewPartitions {
    quorum: Arc<QuorumHandle>,
    node_id: i32,
    file: Arc<Values>,
    /// The writer, and an image that is not newer than the store's.
    stored: Mutex<(Writer, Arc<MetadataImage>)>,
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
            stored: Mutex::new((Writer::new(store, cluster_id.to_owned()), Arc::default())),
        }
    }

    /// Returns when the object with this key may be written, or says why it may not yet.
    pub(crate) async fn admit(&self, key: &str) -> Result<(), String> {
        let first = SnapshotObject::parse(key).filter(|object| object.manifest == Some(1));
        let Some(SnapshotObject { topic_id, index, .. }) = first else { return Ok(()) };
        let image = tokio::time::timeout(PUBLISH_TIME_MAX, self.image_with(topic_id, index)).await;
        let image = image.map_err(|_| "the metadata has no such partition")?;
        let own = image.topics.by_id(topic_id).and_then(|topic| image.configs.topic(&topic.name));
        let values = BrokerValues::new(Arc::clone(&self.file), self.node_id, &image);
        if !own.is_some_and(|own| is_diskless(own)) || values.duration(SNAPSHOT_INTERVAL).is_none()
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
            Ok(_) | Err(WriteError::Behind { .. }) => *stored = image,
            Err(error) => return Err(format!("the metadata has to be written first: {error}")),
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
