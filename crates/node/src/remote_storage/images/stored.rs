//! Stores images as `metadata/CLUSTERID/OFFSET-EPOCH.checkpoint` objects in KRaft's snapshot
//! format.
//!
//! The latest image is the one with the highest offset, regardless of when it was written, so a
//! late upload from a deposed controller cannot shadow it.

use ottla_metadata::{ApplyError, MetadataImage, Provenance, Replayer};
use ottla_object_store::{ObjectStore, StoreError, list_all};
use ottla_wire::Uuid;
use ottla_world::worker::spawn_blocking;
use tokio::task::JoinError;

use crate::metadata_log::LogError;
use crate::metadata_log::snapshot_file::{self, SnapshotId};
use crate::remote_storage::requests::with_request_timeout;

pub(crate) const IMAGES: &str = "metadata/";
pub(crate) const SNAPSHOTS: &str = "snapshots/";

/// Minimum offset gap between an image and a cluster restored from it. A cluster takes years to
/// write this many records.
pub(crate) const RESTORE_GAP: i64 = 1_000_000_000;

/// Stands in for the images of a restored cluster that has snapshots disabled. It contains a
/// metadata offset of that cluster, in decimal.
const RESTORED_MARKER: &str = "metadata/restored";

/// Why a stored image cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ImageError {
    #[error(transparent)]
    Malformed(#[from] LogError),
    #[error(transparent)]
    Inconsistent(#[from] ApplyError),
    #[error(transparent)]
    Interrupted(#[from] JoinError),
}

/// Leaves evidence of this cluster in the bucket if it was restored. `offset` is its current
/// metadata offset.
pub(super) async fn mark_if_restored(
    store: &dyn ObjectStore,
    offset: i64,
) -> Result<(), StoreError> {
    if offset < RESTORE_GAP {
        return Ok(());
    }
    let put = store.put(RESTORED_MARKER, offset.to_string().into());
    with_request_timeout(store, RESTORED_MARKER, put).await
}

/// Returns true if the marker was left by a cluster that has replaced the cluster at `offset`.
pub(crate) async fn is_held_by_successor(
    store: &dyn ObjectStore,
    offset: i64,
) -> Result<bool, StoreError> {
    let bytes = match with_request_timeout(store, RESTORED_MARKER, store.get(RESTORED_MARKER)).await
    {
        Err(StoreError::NotFound { .. }) => return Ok(false),
        read => read?,
    };
    let marked = String::from_utf8_lossy(&bytes).parse().unwrap_or(i64::MAX);
    Ok(marked.saturating_sub(offset) >= RESTORE_GAP / 2)
}

/// The name of an image.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StoredImage {
    pub id: SnapshotId,
    pub cluster_id: String,
}

impl StoredImage {
    /// Lists the images of all clusters in the bucket, oldest first.
    pub(crate) async fn list(store: &dyn ObjectStore) -> Result<Vec<Self>, StoreError> {
        let objects = with_request_timeout(store, IMAGES, list_all(store, IMAGES)).await?;
        let mut images: Vec<Self> =
            objects.iter().filter_map(|object| Self::parse(&object.key)).collect();
        images.sort();
        Ok(images)
    }

    fn parse(key: &str) -> Option<Self> {
        let (cluster_id, name) = key.strip_prefix(IMAGES)?.rsplit_once('/')?;
        Some(Self { id: SnapshotId::parse(name)?, cluster_id: cluster_id.to_owned() })
    }

    pub(crate) fn key(&self) -> String {
        format!("{IMAGES}{}/{}.checkpoint", self.cluster_id, self.id)
    }

    /// Downloads the image. The inner error says why its content is unusable.
    pub(crate) async fn read(
        &self,
        store: &dyn ObjectStore,
    ) -> Result<Result<MetadataImage, ImageError>, StoreError> {
        let key = self.key();
        let id = self.id;
        let bytes = with_request_timeout(store, &key, store.get(&key)).await?;
        let decode = move || {
            let snapshot = snapshot_file::parse(bytes, id)?;
            let timestamp_ms = snapshot.timestamp_ms;
            let provenance = Provenance { offset: id.offset - 1, epoch: id.epoch, timestamp_ms };
            let mut replayer = Replayer::default();
            replayer.load_snapshot(&snapshot.records, provenance)?;
            Ok(replayer.image().clone())
        };
        Ok(spawn_blocking(decode).await.unwrap_or_else(|error| Err(ImageError::Interrupted(error))))
    }
}

/// An object that belongs to a partition's snapshots.
pub(crate) struct SnapshotObject {
    pub topic_id: Uuid,
    pub index: i32,
    /// The manifest number; `None` for a piece.
    pub manifest: Option<u64>,
}

impl SnapshotObject {
    pub(crate) fn parse(key: &str) -> Option<Self> {
        let (topic_id, rest) = key.strip_prefix(SNAPSHOTS)?.split_once('/')?;
        let (index, name) = rest.split_once('/')?;
        let manifest = name.strip_prefix("manifest-").and_then(|number| number.parse().ok());
        Some(Self { topic_id: topic_id.parse().ok()?, index: index.parse().ok()?, manifest })
    }
}
