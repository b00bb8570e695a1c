//! The operations in which the clouds differ.

use std::time::Duration;

use async_trait::async_trait;
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::multipart::MultipartStore;
use object_store::path::Path;
use object_store::{ObjectStoreExt as _, Result, RetryConfig};

use crate::Object;
use crate::store::PAGE_OBJECTS;

/// Repetitions of a request at once, and the time after which there is none. Longer outages are the caller's.
const RETRIES: usize = 2;
const RETRY_TIME: Duration = Duration::from_secs(10);

pub(crate) fn retries() -> RetryConfig {
    RetryConfig { max_retries: RETRIES, retry_timeout: RETRY_TIME, ..RetryConfig::default() }
}

/// The library's client for one bucket.
pub(crate) trait Client:
    object_store::ObjectStore + MultipartStore + PaginatedListStore
{
}

impl<T: object_store::ObjectStore + MultipartStore + PaginatedListStore> Client for T {}

/// One response to a listing, in the order of the keys' bytes. The keys include the store's prefix.
pub(crate) struct Listing {
    pub objects: Vec<Object>,
    /// The token for the next response; `None` at the end.
    pub next: Option<String>,
}

/// One bucket in one cloud.
#[async_trait]
pub(crate) trait Service: Send + Sync + 'static {
    /// URL of the bucket for other programs, without a trailing slash.
    fn url(&self) -> String;

    fn client(&self) -> &dyn Client;

    /// Lists objects whose keys begin with `prefix`. The response may include objects up to `after`.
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

    /// Ids of the uploads of a key that can be aborted.
    async fn unfinished_uploads(&self, path: &Path) -> Result<Vec<String>>;
}
