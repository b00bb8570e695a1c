//! A running node's access to the bucket: the identity check and the object stores that it guards.

use std::sync::Arc;

use ottla_metadata::config::broker::{
    INITIAL_BROKER_REGISTRATION_TIMEOUT_MS, OTTLA_REMOTE_STORAGE_URL,
    REMOTE_LOG_STORAGE_SYSTEM_ENABLE,
};
use ottla_object_store::ObjectStore;

use super::identity::{GuardedStore, IdentityCheck};
use super::images::{Images, NewPartitions};
use super::store::{segment_store, store_settings};
use super::tiering::Tiering;
use crate::error::StartError;
use crate::fatal_error::NodeStopper;
use crate::metadata_source::MetadataSource;
use crate::node::{NodeContext, millis};
use crate::waits::log_while_waiting;

/// The background tasks for the bucket, which stop on drop.
pub(crate) struct Bucket {
    identity: IdentityCheck,
    /// `None` on a node that uses the bucket only for Iceberg tables.
    logs: Option<(Arc<dyn ObjectStore>, Images)>,
}

impl Bucket {
    /// Starts the tasks. Returns `None` if the node has no object storage configured.
    ///
    /// # Errors
    /// The object storage settings are invalid.
    pub(crate) fn start(
        node: NodeContext<'_>,
        cluster_id: &str,
        metadata: &MetadataSource,
        stopper: &NodeStopper,
    ) -> Result<Option<Self>, StartError> {
        let stores_logs = node.config.flag(REMOTE_LOG_STORAGE_SYSTEM_ENABLE);
        let open = || segment_store(node.config, &node.environment.open_store);
        let store = if stores_logs {
            open()?
        } else {
            // The table server reports invalid settings itself, and the node can run without it.
            node.config.text(OTTLA_REMOTE_STORAGE_URL).and_then(|_| open().ok()?)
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
            let for_logs = GuardedStore { store, guard, new_partitions: Some(new_partitions) };
            bucket.logs = Some((Arc::new(for_logs), images));
        }
        Ok(Some(bucket))
    }

    /// Returns the object store for remote segments, snapshots and journals, or `None` if the node
    /// uses none of these.
    pub(crate) fn log_store(&self) -> Option<Arc<dyn ObjectStore>> {
        self.logs.as_ref().map(|(store, _)| Arc::clone(store))
    }

    /// Returns the object store for Iceberg tables, whose keys do not use the segments' name
    /// prefix.
    pub(crate) fn table_store(&self, node: NodeContext<'_>) -> Option<Arc<dyn ObjectStore>> {
        // This bucket was already opened with the same settings.
        let settings = store_settings(node.config).ok()??;
        Some(self.guard((node.environment.open_store)(&settings).ok()?))
    }

    /// Wraps another object store in the same bucket, so that its requests fail unless the bucket
    /// belongs to this cluster.
    pub(crate) fn guard(&self, store: Arc<dyn ObjectStore>) -> Arc<dyn ObjectStore> {
        Arc::new(GuardedStore {
            store,
            guard: Arc::clone(&self.identity.guard),
            new_partitions: None,
        })
    }

    /// Waits briefly for the identity check, then gives `tiering` a guarded object store.
    ///
    /// # Errors
    /// The bucket is rejected, or the metadata cannot be loaded.
    pub(crate) async fn admit_broker(
        &self,
        tiering: &mut Tiering,
        node: NodeContext<'_>,
        metadata: &MetadataSource,
    ) -> Result<(), StartError> {
        let wait_max = millis(node.config.long(INITIAL_BROKER_REGISTRATION_TIMEOUT_MS));
        let first =
            log_while_waiting(|| metadata.describe_wait(), metadata.first_image(wait_max)).await?;
        self.identity.admit_broker(&first).await?;
        tiering.store = self.log_store().expect("a broker with tiering stores logs");
        Ok(())
    }

    /// Stops the tasks, uploading a final image if the metadata has changed.
    pub(crate) async fn stop(self) {
        if let Some((_, images)) = self.logs {
            images.stop().await;
        }
    }
}
