//! The object storage interface.

use std::fmt::Debug;
use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;

/// Number of objects requested per call to [`ObjectStore::list`].
pub(crate) const PAGE_OBJECTS: usize = 1000;

/// A failed request. The message names the object and contains no secrets.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StoreError {
    #[error("{url} does not exist")]
    NotFound { url: String },
    #[error("{url} already exists")]
    AlreadyExists { url: String },
    /// The settings, permissions or key are invalid. Retrying will not help until an operator fixes
    /// them.
    #[error("the request for {url} was refused: {detail}")]
    Rejected { url: String, detail: String },
    /// The outcome is unknown: the request may have taken effect, or may still do so.
    #[error("the request for {url} failed: {detail}")]
    Failed { url: String, detail: String },
}

/// An entry in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    pub key: String,
    pub bytes: u64,
    /// Last modification time according to the server, in milliseconds since the Unix epoch.
    pub modified_ms: i64,
}

/// One page of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    pub objects: Vec<Object>,
    /// True if no objects follow. A page without objects is always the last.
    pub is_last: bool,
}

/// An object store. Writes are atomic and are durable once they return.
#[async_trait]
pub trait ObjectStore: Debug + Send + Sync {
    /// Returns an object's URL for use by other programs: `s3://bucket/prefix/KEY`, `gs://…`,
    /// `abfss://…` or `file:///directory/KEY`.
    fn url(&self, key: &str) -> String;

    /// Writes an object, replacing any object with the same key.
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StoreError>;

    /// Writes an object unless the key exists. A retry of this same request can also cause
    /// [`StoreError::AlreadyExists`].
    async fn put_if_absent(&self, key: &str, bytes: Bytes) -> Result<(), StoreError>;

    /// Reads a whole object.
    async fn get(&self, key: &str) -> Result<Bytes, StoreError>;

    /// Reads a non-empty range that starts within the object. The range is clamped to the object's
    /// end.
    async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Bytes, StoreError>;

    /// Returns an object's size in bytes.
    async fn size(&self, key: &str) -> Result<u64, StoreError>;

    /// Returns the next page of objects whose keys start with `prefix` and sort after `after`, in
    /// key order. An empty result marks the end.
    async fn list(&self, prefix: &str, after: Option<&str>) -> Result<Vec<Object>, StoreError>;

    /// Like [`ObjectStore::list`], but also reports whether this is the last page. Backends that
    /// bill per request override it to avoid requesting a final empty page.
    async fn list_page(&self, prefix: &str, after: Option<&str>) -> Result<Page, StoreError> {
        let objects = self.list(prefix, after).await?;
        Ok(Page { is_last: objects.is_empty(), objects })
    }

    /// Deletes an object. Succeeds if it does not exist.
    async fn delete(&self, key: &str) -> Result<(), StoreError>;

    /// Starts a multipart upload and returns its ID. Writers should use [`crate::Upload`].
    async fn begin_upload(&self, key: &str) -> Result<String, StoreError>;

    /// Uploads the part with this zero-based index and returns its tag.
    async fn put_part(
        &self,
        key: &str,
        upload: &str,
        index: usize,
        bytes: Bytes,
    ) -> Result<String, StoreError>;

    /// Completes an upload by assembling the parts with these tags.
    async fn complete_upload(
        &self,
        key: &str,
        upload: &str,
        tags: &[String],
    ) -> Result<(), StoreError>;

    /// Aborts all incomplete uploads for a key, including those of other processes. Their parts are
    /// billed even though listings do not show them.
    ///
    /// This does not fence a writer: Azure cannot abort an upload and only discards its parts after
    /// a week.
    async fn abort_uploads(&self, key: &str) -> Result<(), StoreError>;
}

/// Lists all objects whose keys start with `prefix`, in key order.
///
/// # Errors
/// See [`ObjectStore::list`].
pub async fn list_all(store: &dyn ObjectStore, prefix: &str) -> Result<Vec<Object>, StoreError> {
    let mut all: Vec<Object> = Vec::new();
    loop {
        let page = store.list_page(prefix, all.last().map(|last| last.key.as_str())).await?;
        all.extend(page.objects);
        if page.is_last {
            return Ok(all);
        }
    }
}

/// Rejects keys that could resolve to an unexpected path.
pub(crate) fn check_key(store: &dyn ObjectStore, key: &str) -> Result<(), StoreError> {
    if key.split('/').any(|part| matches!(part, "" | "." | "..")) || key.contains(char::is_control)
    {
        let detail =
            "a key must not contain control characters, or path segments that are empty, . or ..";
        return Err(StoreError::Rejected { url: store.url(key), detail: detail.to_owned() });
    }
    Ok(())
}

/// Clamps a range to an object of size `bytes`. Fails if the result is empty.
pub(crate) fn clamp_range(
    range: &Range<u64>,
    bytes: u64,
    url: String,
) -> Result<Range<u64>, StoreError> {
    let within = range.start..range.end.min(bytes);
    if within.is_empty() {
        let detail =
            format!("the object has {bytes} bytes, none of which are in the range {range:?}");
        return Err(StoreError::Rejected { url, detail });
    }
    Ok(within)
}
