//! An object store wrapper that serves requests only while the bucket is known to belong to this
//! cluster.
//!
//! A bucket can be emptied, or a directory unmounted, between two checks. A "not found" response or
//! an empty listing is therefore trusted only if the identity is still present afterward. A
//! directory is also checked before every write, because a write under an empty mount point
//! succeeds and is then hidden by the next mount.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_object_store::{Object, ObjectStore, Page, StoreError};
use tokio::sync::{Mutex, Notify, watch};
use tokio::time::Instant;

use super::object::{IDENTITY, Identity};
use super::ownership::Ownership;
use crate::remote_storage::images::NewPartitions;

/// How long a request waits for the identity check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) const CREATION_PENDING: &str = "the identity of the bucket is not confirmed yet; the active controller creates it, and needs \
     the same object storage settings and credentials as the brokers";

/// The result of the identity check, shared by all of a node's object stores.
#[derive(Debug)]
pub(crate) struct IdentityGuard {
    store: Arc<dyn ObjectStore>,
    is_directory: bool,
    ownership: watch::Receiver<Ownership>,
    /// Start time of the last read that found the expected identity.
    matched_at: Mutex<Option<Instant>>,
    mismatch: Notify,
}

/// An object store in the bucket that `guard` checks.
#[derive(Debug)]
pub(crate) struct GuardedStore {
    pub store: Arc<dyn ObjectStore>,
    pub guard: Arc<IdentityGuard>,
    /// Set for the object store that holds partition snapshots.
    pub new_partitions: Option<NewPartitions>,
}

impl IdentityGuard {
    pub(super) fn new(store: Arc<dyn ObjectStore>, ownership: watch::Receiver<Ownership>) -> Self {
        let is_directory = store.url("").starts_with("file:");
        Self {
            store,
            is_directory,
            ownership,
            matched_at: Mutex::default(),
            mismatch: Notify::new(),
        }
    }

    /// Returns true while the bucket may be used.
    pub(crate) fn is_open(&self) -> bool {
        matches!(*self.ownership.borrow(), Ownership::Own(_))
    }

    /// Resolves when a request finds that the identity has changed.
    pub(super) async fn mismatch_seen(&self) {
        self.mismatch.notified().await;
    }

    /// Returns true if a read that started after this call finds `expected`. Concurrent callers
    /// share one read.
    pub(super) async fn matches(&self, expected: &Identity) -> Result<bool, StoreError> {
        let called_at = Instant::now();
        let mut matched_at = self.matched_at.lock().await;
        if matched_at.is_some_and(|at| at > called_at) {
            return Ok(true);
        }
        let started_at = Instant::now();
        let matches = Identity::read(self.store.as_ref()).await?.as_ref() == Some(expected);
        *matched_at = matches.then_some(started_at);
        Ok(matches)
    }

    /// Waits for the check, and returns the identity it found.
    async fn admit(&self, key: &str) -> Result<Option<Arc<Identity>>, StoreError> {
        if !self.is_open() {
            let mut changes = self.ownership.clone();
            let checked =
                changes.wait_for(|now| matches!(now, Ownership::Own(_) | Ownership::Rejected(_)));
            let _ = tokio::time::timeout(CHECK_TIMEOUT, checked).await.map(drop);
        }
        let failed = |detail| StoreError::Failed { url: self.store.url(key), detail };
        match self.ownership.borrow().clone() {
            Ownership::Own(identity) => Ok(identity),
            Ownership::Rejected(rejection) => {
                Err(StoreError::Rejected { url: self.store.url(key), detail: rejection.detail })
            }
            Ownership::Unreachable(detail) => Err(failed(detail)),
            Ownership::Pending => Err(failed(CREATION_PENDING.to_owned())),
        }
    }

    async fn admit_write(&self, key: &str) -> Result<(), StoreError> {
        let identity = self.admit(key).await?;
        self.verify(key, identity.filter(|_| self.is_directory)).await
    }

    async fn verify(&self, key: &str, identity: Option<Arc<Identity>>) -> Result<(), StoreError> {
        let Some(identity) = identity else { return Ok(()) };
        if self.matches(&identity).await? {
            return Ok(());
        }
        self.mismatch.notify_one();
        let detail = format!("{} has disappeared or changed", self.store.url(IDENTITY));
        Err(StoreError::Rejected { url: self.store.url(key), detail })
    }
}

impl GuardedStore {
    async fn read<T>(
        &self,
        key: &str,
        request: impl Future<Output = Result<T, StoreError>>,
    ) -> Result<T, StoreError> {
        let identity = self.guard.admit(key).await?;
        let response = request.await;
        if matches!(response, Err(StoreError::NotFound { .. })) {
            self.guard.verify(key, identity).await?;
        }
        response
    }
}

#[async_trait]
impl ObjectStore for GuardedStore {
    fn url(&self, key: &str) -> String {
        self.store.url(key)
    }

    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        self.guard.admit_write(key).await?;
        self.store.put(key, bytes).await
    }

    async fn put_if_absent(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        self.guard.admit_write(key).await?;
        if let Some(new_partitions) = &self.new_partitions {
            let admitted = new_partitions.admit(key).await;
            admitted.map_err(|error| StoreError::Failed {
                url: self.url(key),
                detail: error.to_string(),
            })?;
        }
        self.store.put_if_absent(key, bytes).await
    }

    async fn get(&self, key: &str) -> Result<Bytes, StoreError> {
        self.read(key, self.store.get(key)).await
    }

    async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Bytes, StoreError> {
        self.read(key, self.store.get_range(key, range)).await
    }

    async fn size(&self, key: &str) -> Result<u64, StoreError> {
        self.read(key, self.store.size(key)).await
    }

    async fn list(&self, prefix: &str, after: Option<&str>) -> Result<Vec<Object>, StoreError> {
        Ok(self.list_page(prefix, after).await?.objects)
    }

    async fn list_page(&self, prefix: &str, after: Option<&str>) -> Result<Page, StoreError> {
        let identity = self.guard.admit(prefix).await?;
        let page = self.store.list_page(prefix, after).await?;
        if page.objects.is_empty() {
            self.guard.verify(prefix, identity).await?;
        }
        Ok(page)
    }

    async fn delete(&self, key: &str) -> Result<(), StoreError> {
        self.guard.admit_write(key).await?;
        self.store.delete(key).await
    }

    async fn begin_upload(&self, key: &str) -> Result<String, StoreError> {
        self.guard.admit_write(key).await?;
        self.store.begin_upload(key).await
    }

    async fn put_part(
        &self,
        key: &str,
        upload: &str,
        index: usize,
        bytes: Bytes,
    ) -> Result<String, StoreError> {
        self.guard.admit_write(key).await?;
        self.store.put_part(key, upload, index, bytes).await
    }

    async fn complete_upload(
        &self,
        key: &str,
        upload: &str,
        tags: &[String],
    ) -> Result<(), StoreError> {
        self.guard.admit_write(key).await?;
        self.store.complete_upload(key, upload, tags).await
    }

    async fn abort_uploads(&self, key: &str) -> Result<(), StoreError> {
        self.guard.admit_write(key).await?;
        self.store.abort_uploads(key).await
    }
}

#[cfg(test)]
mod tests {
    use ottla_object_store::MemoryStore;

    use super::*;

    /// Returns a guarded store whose check has passed and is never repeated.
    async fn checked(store: Arc<dyn ObjectStore>) -> GuardedStore {
        let identity = Identity {
            id: "bucket".to_owned(),
            cluster_id: "cluster".to_owned(),
            metadata_offset: 1,
        };
        identity.create(store.as_ref()).await.expect("written");
        let (_, ownership) = watch::channel(Ownership::Own(Some(Arc::new(identity))));
        let guard = Arc::new(IdentityGuard::new(Arc::clone(&store), ownership));
        GuardedStore { store, guard, new_partitions: None }
    }

    #[tokio::test]
    async fn emptied_bucket_is_an_error_and_not_an_empty_listing() {
        let guarded = checked(MemoryStore::new(0, 0)).await;
        assert_eq!(guarded.list("wal/", None).await, Ok(Vec::new()));
        assert!(matches!(guarded.get("a").await, Err(StoreError::NotFound { .. })));

        guarded.store.delete(IDENTITY).await.expect("deleted");
        assert!(matches!(guarded.list("wal/", None).await, Err(StoreError::Rejected { .. })));
        assert!(matches!(guarded.get("a").await, Err(StoreError::Rejected { .. })));
    }
}
