//! The operations of a store.

use std::fmt::Debug;
use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;

/// Objects that one call of [`ObjectStore::list`] asks for.
pub(crate) const PAGE_OBJECTS: usize = 1000;

/// Failure of a request. Its text names the object, and no secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StoreError {
    #[error("{url} does not exist")]
    NotFound { url: String },
    #[error("{url} exists already")]
    AlreadyExists { url: String },
    /// Settings, permissions or the key are wrong: the same request fails until a person changes something.
    #[error("the request for {url} was refused: {detail}")]
    Refused { url: String, detail: String },
    /// The outcome is unknown: the request may have been carried out, or may be yet.
    #[error("the request for {url} failed: {detail}")]
    Failed { url: String, detail: String },
}

/// Entry of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    pub key: String,
    pub bytes: u64,
    /// Time of the write by the store's clock, in milliseconds since the Unix epoch.
    pub modified_ms: i64,
}

/// One response to a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    pub objects: Vec<Object>,
    /// True if no objects follow. A page without objects is always the last.
    pub is_last: bool,
}

/// A store of objects. An object is there whole or not at all, and is durable once its write has returned.
#[async_trait]
pub trait ObjectStore: Debug + Send + Sync {
    /// Address of an object for other programs: `s3://bucket/prefix/KEY`, `gs://…`, `abfss://…` or `file:///folder/KEY`.
    fn url(&self, key: &str) -> String;

    /// Writes an object, in place of any with this key.
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StoreError>;

    /// Writes an object unless the key is taken. [`StoreError::AlreadyExists`] may be the answer to a repetition of this
    /// very request.
    async fn put_if_absent(&self, key: &str, bytes: Bytes) -> Result<(), StoreError>;

    /// Reads a whole object.
    async fn get(&self, key: &str) -> Result<Bytes, StoreError>;

    /// Reads a range that is not empty and begins within the object. It is cut at the object's end.
    async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Bytes, StoreError>;

    /// Bytes of an object.
    async fn size(&self, key: &str) -> Result<u64, StoreError>;

    /// The next objects whose keys begin with the text `prefix` and follow `after`, in order; none at the end.
    async fn list(&self, prefix: &str, after: Option<&str>) -> Result<Vec<Object>, StoreError>;

    /// As [`ObjectStore::list`]. A store that bills requests overrides this to report its last page, which saves the
    /// request for an empty one.
    async fn list_page(&self, prefix: &str, after: Option<&str>) -> Result<Page, StoreError> {
        let objects = self.list(prefix, after).await?;
        Ok(Page { is_last: objects.is_empty(), objects })
    }

    /// Deletes an object; fine if there is none.
    async fn delete(&self, key: &str) -> Result<(), StoreError>;

    /// Begins an upload in parts and returns its id. Writers use [`crate::Upload`].
    async fn begin_upload(&self, key: &str) -> Result<String, StoreError>;

    /// Writes the part with this index, from 0, and returns its tag.
    async fn put_part(
        &self,
        key: &str,
        upload: &str,
        index: usize,
        bytes: Bytes,
    ) -> Result<String, StoreError>;

    /// Joins the parts with these tags into the object.
    async fn complete_upload(
        &self,
        key: &str,
        upload: &str,
        tags: &[String],
    ) -> Result<(), StoreError>;

    /// Ends all unfinished uploads of one key, of any process. Their parts are in no listing, and are billed. Azure
    /// cannot end an upload, and discards its parts after a week, so this is no fence against a writer.
    async fn abort_uploads(&self, key: &str) -> Result<(), StoreError>;
}

/// All objects whose keys begin with `prefix`, in order.
///
/// # Errors
/// As [`ObjectStore::list`].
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

/// Refuses keys that would name another place than they seem to.
pub(crate) fn check_key(store: &dyn ObjectStore, key: &str) -> Result<(), StoreError> {
    if key.split('/').any(|part| matches!(part, "" | "." | "..")) || key.contains(char::is_control)
    {
        let detail = "a key has no control characters, and no part of it is empty, . or ..";
        return Err(StoreError::Refused { url: store.url(key), detail: detail.to_owned() });
    }
    Ok(())
}

/// The part of a range that lies within an object of `bytes`.
pub(crate) fn within(
    range: &Range<u64>,
    bytes: u64,
    url: String,
) -> Result<Range<u64>, StoreError> {
    let within = range.start..range.end.min(bytes);
    if within.is_empty() {
        let detail = format!("it has {bytes} bytes, and none of {range:?}");
        return Err(StoreError::Refused { url, detail });
    }
    Ok(within)
}
