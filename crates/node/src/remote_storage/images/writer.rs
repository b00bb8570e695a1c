//! Uploads the committed metadata to object storage.

use std::sync::Arc;
use std::time::Duration;

use ottla_metadata::MetadataImage;
use ottla_object_store::{ObjectStore, StoreError};
use ottla_world::worker::spawn_blocking;
use tokio::time::Instant;

use super::stored::{IMAGES, StoredImage};
use crate::metadata_log::snapshot_file::{self, SnapshotId};
use crate::remote_storage::requests::with_request_timeout;

/// Number of images to retain. Older images are a fallback if the latest is corrupt.
const RETAINED_IMAGES: usize = 3;

/// Average time between uploads while the metadata keeps changing, unless the snapshot interval
/// requires less.
const UPLOAD_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Burst allowance that an idle cluster accumulates, so that a few consecutive changes are each
/// uploaded immediately.
const BURST_MAX: Duration = Duration::from_secs(30);

/// Upload rate limit, which lengthens the pause after a large image.
const BYTES_PER_SECOND: u64 = 100_000;

#[derive(Debug, thiserror::Error)]
pub(crate) enum WriteError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("{0}")]
    Encoding(String),
    #[error(
        "{url} is ahead of this controller's metadata; hint: if the cluster was restored from \
         a backup, delete {directory}"
    )]
    Stale { url: String, directory: String },
}

pub(super) struct ImageWriter {
    store: Arc<dyn ObjectStore>,
    cluster_id: String,
    /// The latest image in the bucket, as far as this controller knows.
    written: Option<Arc<MetadataImage>>,
    /// When the pauses for all uploads so far would end without the burst allowance.
    paid_until: Instant,
}

impl ImageWriter {
    pub(super) fn new(store: Arc<dyn ObjectStore>, cluster_id: String) -> Self {
        Self { store, cluster_id, written: None, paid_until: Instant::now() }
    }

    /// Forgets the last upload, because another controller may write now.
    pub(super) fn resign(&mut self) {
        self.written = None;
    }

    /// Uploads an image unless its content is already stored, and deletes old images. Returns the
    /// delay before the next upload.
    pub(super) async fn write(
        &mut self,
        image: Arc<MetadataImage>,
    ) -> Result<Duration, WriteError> {
        if self.written.as_ref().is_some_and(|written| has_same_content(written, &image)) {
            // This makes the next comparison a pointer comparison.
            self.written = Some(image);
            return Ok(Duration::ZERO);
        }
        // A failed upload may still reach the bucket.
        self.written = None;
        let store = self.store.as_ref();
        let id = SnapshotId::from_provenance(image.provenance);
        let own = StoredImage { id, cluster_id: self.cluster_id.clone() };
        let mut older = StoredImage::list(store).await?;
        older.retain(|other| other.cluster_id == own.cluster_id && *other != own);
        if let Some(newest) = older.last().filter(|newest| **newest > own) {
            let url = store.url(&newest.key());
            let directory = store.url(IMAGES);
            return Err(WriteError::Stale { url, directory });
        }
        let encoded = Arc::clone(&image);
        let bytes = spawn_blocking(move || snapshot_file::to_bytes(&encoded))
            .await
            .map_err(|error| WriteError::Encoding(error.to_string()))?
            .map_err(|error| WriteError::Encoding(error.to_string()))?;
        let delay =
            Duration::from_secs(bytes.len() as u64 / BYTES_PER_SECOND).max(UPLOAD_INTERVAL_MIN);
        let key = own.key();
        with_request_timeout(store, &key, store.put(&key, bytes)).await?;
        for old in older.iter().rev().skip(RETAINED_IMAGES - 1) {
            let key = old.key();
            with_request_timeout(store, &key, store.delete(&key)).await?;
        }
        self.written = Some(image);
        // A short interval may have cut earlier pauses short.
        let owed = self.paid_until.saturating_duration_since(Instant::now()).min(BURST_MAX) + delay;
        self.paid_until = Instant::now() + owed;
        Ok(owed.saturating_sub(BURST_MAX))
    }

    /// Deletes all of this cluster's images and returns how many there were. The oldest is deleted
    /// first, so that an interruption never makes a restore use an older image.
    pub(super) async fn delete_all(&mut self) -> Result<usize, StoreError> {
        self.written = None;
        let store = self.store.as_ref();
        let mut images = StoredImage::list(store).await?;
        images.retain(|image| image.cluster_id == self.cluster_id);
        for key in images.iter().map(StoredImage::key) {
            with_request_timeout(store, &key, store.delete(&key)).await?;
        }
        Ok(images.len())
    }
}

/// Returns true if two images differ only in their provenance.
fn has_same_content(one: &Arc<MetadataImage>, other: &Arc<MetadataImage>) -> bool {
    Arc::ptr_eq(one, other)
        || **one == MetadataImage { provenance: one.provenance, ..MetadataImage::clone(other) }
}

#[cfg(test)]
mod tests {
    use ottla_ids::LeaderEpoch;
    use ottla_metadata::Provenance;
    use ottla_object_store::MemoryStore;

    use super::*;

    fn image(offset: i64, next_producer_id: i64) -> Arc<MetadataImage> {
        let provenance = Provenance { offset, epoch: LeaderEpoch(1), timestamp_ms: 7 };
        Arc::new(MetadataImage { provenance, next_producer_id, ..MetadataImage::empty() })
    }

    #[tokio::test]
    async fn newest_images_are_kept_and_a_deposed_controller_is_rejected() {
        let store: Arc<dyn ObjectStore> = MemoryStore::new(1, 0);
        let writer = || ImageWriter::new(Arc::clone(&store), "cluster".to_owned());
        let mut active = writer();
        for (offset, content) in [(9, 1), (19, 2), (29, 3), (39, 4), (49, 4)] {
            active.write(image(offset, content)).await.expect("written");
        }
        let error = writer().write(image(34, 3)).await;
        assert!(matches!(error, Err(WriteError::Stale { .. })), "{error:?}");
        let stored = StoredImage::list(store.as_ref()).await.expect("listed");
        assert_eq!(stored.iter().map(|image| image.id.offset).collect::<Vec<_>>(), [20, 30, 40]);
        let newest = stored[2]
            .read(store.as_ref())
            .await
            .expect("should exist")
            .expect("complete, valid data");
        assert_eq!(newest, *image(39, 4));
    }
}
