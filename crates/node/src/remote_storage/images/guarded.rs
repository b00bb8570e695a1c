//! A store that changes images, snapshots and journals only once it is known to be this cluster's.
//!
//! Remote segments need no guard: their names have topic ids, and a cluster deletes only those that it lists.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_object_store::{Object, ObjectStore, StoreError};
use tokio::sync::watch;

use super::new_partitions::NewPartitions;
use super::ownership::Ownership;
use super::stored::{FOLDER, SNAPSHOTS};

/// Folders in which two clusters would use the same names, or delete what they do not know.
const GUARDED: [&str; 3] = [FOLDER, SNAPSHOTS, "wal/"];

/// Time for which a request waits for the check.
const CHECK_TIME_MAX: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Guarded {
    pub store: Arc<dyn ObjectStore>,
    pub ownership: watch::Receiver<Ownership>,
    pub new_partitions: NewPartitions,
}

impl Guarded {
    async fn admit(&self, key: &str) -> Result<(), StoreError> {
        let is_own = *self.ownership.borrow() == Ownership::Own;
        if is_own || !GUARDED.iter().any(|folder| key.starts_with(folder)) {
            return Ok(());
        }
        let mut changes = self.ownership.clone();
        let checked = changes.wait_for(|now| matches!(now, Ownership::Own | Ownership::Foreign(_)));
        let _ = tokio::time::timeout(CHECK_TIME_MAX, checked).await.map(drop);
        let url = self.url(key);
        match self.ownership.borrow().clone() {
            Ownership::Own => Ok(()),
            Ownership::Foreign(foreign) => Err(StoreError::Refused { url, detail: foreign.detail }),
            Ownership::Unanswered(detail) => Err(StoreError::Failed { url, detail }),
            Ownership::Unchecked => {
                let detail = "the store's images of the metadata are not read yet".to_owned();
                Err(StoreError::Failed { url, detail })
            }
        }
    }
}

#[async_trait]
impl ObjectStore for Guarded {
    fn url(&self, key: &str) -> String {
        self.store.url(key)
    }

    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        self.admit(key).await?;
        self.store.put(key, bytes).await
    }

    async fn put_if_absent(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        self.admit(key).await?;
        let admitted = self.new_partitions.admit(key).await;
        admitted.map_err(|detail| StoreError::Failed { url: self.url(key), detail })?;
        self.store.put_if_absent(key, bytes).await
    }

    async fn get(&self, key: &str) -> Result<Bytes, StoreError> {
        self.store.get(key).await
    }

    async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Bytes, StoreError> {
        self.store.get_range(key, range).await
    }

    async fn size(&self, key: &str) -> Result<u64, StoreError> {
        self.store.size(key).await
    }

    async fn list(&self, prefix: &str, after: Option<&str>) -> Result<Vec<Object>, StoreError> {
        self.store.list(prefix, after).await
    }

    async fn delete(&self, key: &str) -> Result<(), StoreError> {
        self.admit(key).await?;
        self.store.delete(key).await
    }

    async fn begin_upload(&self, key: &str) -> Result<String, StoreError> {
        self.admit(key).await?;
        self.store.begin_upload(key).await
    }

    async fn put_part(
        &self,
        key: &str,
        upload: &str,
        index: usize,
        bytes: Bytes,
    ) -> Result<String, StoreError> {
        self.store.put_part(key, upload, index, bytes).await
    }

    async fn complete_upload(
        &self,
        key: &str,
        upload: &str,
        tags: &[String],
    ) -> Result<(), StoreError> {
        self.store.complete_upload(key, upload, tags).await
    }

    async fn abort_uploads(&self, key: &str) -> Result<(), StoreError> {
        self.admit(key).await?;
        self.store.abort_uploads(key).await
    }
}
