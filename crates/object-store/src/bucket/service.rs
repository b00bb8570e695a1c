//! The operations that differ between cloud providers.

use std::time::Duration;

use async_trait::async_trait;
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::multipart::MultipartStore;
use object_store::path::Path;
use object_store::{ObjectStoreExt as _, Result, RetryConfig};

use crate::Object;
use crate::store::PAGE_OBJECTS;

/// Maximum number of immediate retries, which stop after `RETRY_TIMEOUT`. The caller must handle
/// longer outages.
const RETRIES: usize = 2;
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) fn retry_config() -> RetryConfig {
    RetryConfig { max_retries: RETRIES, retry_timeout: RETRY_TIMEOUT, ..RetryConfig::default() }
}

/// The library's client for a bucket.
pub(crate) trait Client:
    object_store::ObjectStore + MultipartStore + PaginatedListStore
{
}

impl<T: object_store::ObjectStore + MultipartStore + PaginatedListStore> Client for T {}

/// One page of a listing, sorted by key in byte order. The keys include the configured prefix.
pub(crate) struct Listing {
    pub objects: Vec<Object>,
    /// The continuation token, or `None` on the last page.
    pub next: Option<String>,
}

/// A bucket at a specific cloud provider.
#[async_trait]
pub(crate) trait Service: Send + Sync + 'static {
    /// Returns the bucket URL for use by other programs, without a trailing slash.
    fn url(&self) -> String;

    fn client(&self) -> &dyn Client;

    /// Lists objects whose keys start with `prefix`. The result may also include keys at or before
    /// `after`.
    async fn list(
        &self,
        prefix: &str,
        after: Option<&str>,
        token: Option<String>,
    ) -> Result<Listing> {
        let options = PaginatedListOptions {
            offset: after.map(str::to_owned),
            max_keys: Some(PAGE_OBJECTS),
            page_token: token,
            ..PaginatedListOptions::default()
        };
        let page = self.client().list_paginated(Some(prefix), options).await?;
        let objects = page.result.objects.into_iter().map(|object| Object {
            key: object.location.into(),
            bytes: object.size,
            modified_ms: object.last_modified.timestamp_millis(),
        });
        Ok(Listing { objects: objects.collect(), next: page.page_token })
    }

    async fn delete(&self, path: &Path) -> Result<()> {
        self.client().delete(path).await
    }

    /// Returns the IDs of a key's incomplete uploads that can be aborted.
    async fn unfinished_uploads(&self, path: &Path) -> Result<Vec<String>>;
}
