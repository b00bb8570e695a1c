//! The bucket of a running node: the check of its identity, and the stores that wait for that check.

use std::sync::Arc;

use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::tiering::{STORE_URL, SYSTEM_ENABLE};
use ottla_object_store::ObjectStore;

use super::identity::{Guarded, IdentityCheck};
use super::images::{Images, NewPartitions};
use super::store::{segment_store, store_settings};
use super::tiering::Tiering;
use crate::error::StartError;
use crate::fatal_error::NodeStopper;
use crate::metadata_source::MetadataSource;
use crate::node::{NodeContext, millis};
use crate::waits::announced;

/// The tasks on the bucket. They end with this value.
pub(crate) struct Bucket {
    identity: IdentityCheck,
    /// `None` on a node that uses the bucket only for Iceberg tables.
    logs: Option<(Arc<dyn ObjectStore>, Images)>,
}

impl Bucket {
    /// Starts the tasks; `None` on a node without a store.
    ///
    /// # Errors
    /// The store's settings are wrong.
    pub(crate) fn start(
        node: NodeContext<'_>,
        cluster_id: &str,
        metadata: &MetadataSource,
        stopper: &NodeStopper,
    ) -> Result<Option<Self>, StartError> {
        let stores_logs = node.config.flag(SYSTEM_ENABLE);
        let store = if stores_logs {
            segment_store(node.config)?
        } else {
            // The table server reports wrong settings itself, and the node runs without it.
            node.config.text(STORE_URL).and_then(|_| segment_store(node.config).ok()?)
        };
        let Some(store) = store else { return Ok(None) };
        let quorum = &metadata.quorum;
        let identity = IdentityCheck::start(node, cluster_id, Arc::clone(&store), quorum, stopper);
        let mut bucket = Self { identity, logs: None };
        if stores_logs {
            let guard = Arc::clone(&bucket.identity.guard);
            let for_images = bucket.guard(Arc::clone(&store));
            let new_partitions =
                NewPartitions::new(node, cluster_id, Arc::clone(&for_images), quorum);
            let images = Images::start(node, cluster_id, for_images, &guard, quorum);
            let for_logs = Guarded { store, guard, new_partitions: Some(new_partitions) };
            bucket.logs = Some((Arc::new(for_logs), images));
        }
        Ok(Some(bucket))
    }

    /// The store for remote segments, snapshots and journals; `None` if the node has none of these.
    pub(crate) fn log_store(&self) -> Option<Arc<dyn ObjectStore>> {
        self.logs.as_ref().map(|(store, _)| Arc::clone(store))
    }

    /// The store of Iceberg tables, whose keys do not have the name prefix of segments.
    pub(crate) fn table_store(&self, config: &ServerConfig) -> Option<Arc<dyn ObjectStore>> {
        // The same settings have opened this bucket.
        Some(self.guard(store_settings(config).ok()??.open().ok()?))
    }

    /// Wraps another store in the same bucket, so that its requests fail unless the bucket is this cluster's.
    pub(crate) fn guard(&self, store: Arc<dyn ObjectStore>) -> Arc<dyn ObjectStore> {
        Arc::new(Guarded { store, guard: Arc::clone(&self.identity.guard), new_partitions: None })
    }

    /// Waits a moment for the check of the identity, and gives the broker's tiering a store that waits for it.
    ///
    /// # Errors
    /// The bucket is rejected, or the metadata can't be loaded.
    pub(crate) async fn admit_broker(
        &self,
        tiering: &mut Tiering,
        node: NodeContext<'_>,
        metadata: &MetadataSource,
    ) -> Result<(), StartError> {
        let wait_max = millis(node.config.whole("initial.broker.registration.timeout.ms"));
        let first = announced(|| metadata.missing(), metadata.first_image(wait_max)).await?;
        self.identity.admit_broker(&first).await?;
        tiering.store = self.log_store().expect("a broker with tiering stores logs");
        Ok(())
    }

    /// Ends the tasks, with a last image if the metadata has changed.
    pub(crate) async fn stop(self) {
        if let Some((_, images)) = self.logs {
            images.stop().await;
        }
    }
}
