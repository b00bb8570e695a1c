//! Uploads of the committed metadata by the active controller.

use std::sync::Arc;
use std::time::Duration;

use ottla_metadata::MetadataImage;
use ottla_object_store::{ObjectStore, StoreError};
use tokio::time::Instant;

use super::stored::{IMAGES, StoredImage};
use crate::metadata_log::snapshot_file::{self, SnapshotId};
use crate::remote_storage::requests::in_time;

/// Images that stay in the store. The older ones stand in for a damaged one.
const KEPT: usize = 3;

/// Average time between two uploads while the metadata keeps changing, unless the interval asks for less.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// Pauses that a quiet cluster saves up, so that a few changes in a row are all written at once.
const SAVED_MAX: Duration = Duration::from_secs(30);

/// Rate that makes the pause after a large image longer.
const BYTES_PER_SECOND: u64 = 100_000;

#[derive(Debug, thiserror::Error)]
pub(super) enum WriteError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("{0}")]
    Encoding(String),
    #[error(
        "{url} is ahead of this controller's metadata; hint: if the cluster was set back to a backup, delete {folder}"
    )]
    Behind { url: String, folder: String },
}

pub(super) struct Writer {
    store: Arc<dyn ObjectStore>,
    cluster_id: String,
    /// The newest image in the store, as far as this controller knows.
    written: Option<Arc<MetadataImage>>,
    /// End of the pauses of all uploads so far, if none had been saved.
    paid_until: Instant,
}

impl Writer {
    pub(super) fn new(store: Arc<dyn ObjectStore>, cluster_id: String) -> Self {
        Self { store, cluster_id, written: None, paid_until: Instant::now() }
    }

    /// Notes that another controller may write.
    pub(super) fn resign(&mut self) {
        self.written = None;
    }

    /// Uploads an image unless the store has its content, and deletes old ones. Returns the pause before the next upload.
    pub(super) async fn write(
        &mut self,
        image: Arc<MetadataImage>,
    ) -> Result<Duration, WriteError> {
        if self.written.as_ref().is_some_and(|written| has_same_content(written, &image)) {
            // The next comparison is quick then.
            self.written = Some(image);
            return Ok(Duration::ZERO);
        }
        // An upload that fails may still arrive.
        self.written = None;
        let store = self.store.as_ref();
        let id = SnapshotId::of(image.provenance);
        let own = StoredImage { id, cluster_id: self.cluster_id.clone() };
        let mut older = StoredImage::list(store).await?;
        older.retain(|other| other.cluster_id == own.cluster_id && *other != own);
        if let Some(newest) = older.last().filter(|newest| **newest > own) {
            let (url, folder) = (store.url(&newest.key()), store.url(IMAGES));
            return Err(WriteError::Behind { url, folder });
        }
        let encoded = Arc::clone(&image);
        let bytes = tokio::task::spawn_blocking(move || snapshot_file::to_bytes(&encoded)).await;
        let bytes = bytes.map_err(|error| WriteError::Encoding(error.to_string()))?;
        let bytes = bytes.map_err(|error| WriteError::Encoding(error.to_string()))?;
        let pause = Duration::from_secs(bytes.len() as u64 / BYTES_PER_SECOND).max(PAUSE_MIN);
        let key = own.key();
        in_time(store, &key, store.put(&key, bytes)).await?;
        for old in older.iter().rev().skip(KEPT - 1) {
            let key = old.key();
            in_time(store, &key, store.delete(&key)).await?;
        }
        self.written = Some(image);
        // A short interval may have cut earlier pauses short.
        let owed = self.paid_until.saturating_duration_since(Instant::now()).min(SAVED_MAX) + pause;
        self.paid_until = Instant::now() + owed;
        Ok(owed.saturating_sub(SAVED_MAX))
    }

    /// Deletes all images of this cluster, and returns their number. The oldest goes first, so that an interruption never
    /// leaves a restore with an older image than before.
    pub(super) async fn delete_all(&mut self) -> Result<usize, StoreError> {
        self.written = None;
        let store = self.store.as_ref();
        let mut images = StoredImage::list(store).await?;
        images.retain(|image| image.cluster_id == self.cluster_id);
        for key in images.iter().map(StoredImage::key) {
            in_time(store, &key, store.delete(&key)).await?;
        }
        Ok(images.len())
    }
}

/// True if only records without an effect lie between two images.
fn has_same_content(one: &Arc<MetadataImage>, other: &Arc<MetadataImage>) -> bool {
    Arc::ptr_eq(one, other)
        || **one == MetadataImage { provenance: one.provenance, ..MetadataImage::clone(other) }
}

#[cfg(test)]
mod tests {
    use ottla_metadata::Provenance;
    use ottla_object_store::MemoryStore;

    use super::*;

    fn image(offset: i64, next_producer_id: i64) -> Arc<MetadataImage> {
        let provenance = Provenance { offset, epoch: 1, timestamp_ms: 7 };
        Arc::new(MetadataImage { provenance, next_producer_id, ..MetadataImage::empty() })
    }

    #[tokio::test]
    async fn changes_are_written_few_are_kept_and_a_deposed_controller_hides_none() {
        let store: Arc<dyn ObjectStore> = MemoryStore::new(1, 0);
        let writer = || Writer::new(Arc::clone(&store), "cluster".to_owned());
        let mut active = writer();
        for (offset, content) in [(9, 1), (19, 2), (29, 3), (39, 4), (49, 4)] {
            active.write(image(offset, content)).await.expect("written");
        }
        let refused = writer().write(image(34, 3)).await;
        assert!(matches!(refused, Err(WriteError::Behind { .. })), "{refused:?}");
        let stored = StoredImage::list(store.as_ref()).await.expect("listed");
        assert_eq!(stored.iter().map(|image| image.id.offset).collect::<Vec<_>>(), [20, 30, 40]);
        let newest = stored[2].read(store.as_ref()).await.expect("there").expect("whole");
        assert_eq!(newest, *image(39, 4));
    }
}
