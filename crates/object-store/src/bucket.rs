//! Implements object storage operations on a cloud bucket. [`Service`] abstracts the differences
//! between providers.

pub(crate) mod endpoint;
mod errors;
pub(crate) mod http;
pub(crate) mod service;
pub(crate) mod unfinished;

use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;
use object_store::multipart::PartId;
use object_store::path::Path;
use object_store::{ObjectStoreExt as _, PutMode};

use self::service::{Client, Listing, Service};
use crate::open_error::OpenError;
use crate::store::check_key;
use crate::{Object, ObjectStore, Page, StoreError};

pub(crate) struct Bucket {
    service: Box<dyn Service>,
    /// URL of the bucket for other programs, such as `s3://bucket`.
    root: String,
    /// Either empty or ending in `/`.
    prefix: String,
}

impl std::fmt::Debug for Bucket {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&self.url(""))
    }
}

impl Bucket {
    pub(crate) fn new(service: impl Service, prefix: &str) -> Result<Self, OpenError> {
        let prefix = prefix.trim_matches('/');
        Path::parse(prefix)?;
        let prefix = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
        Ok(Self { root: service.url(), service: Box::new(service), prefix })
    }

    fn client(&self) -> &dyn Client {
        self.service.client()
    }

    fn path(&self, key: &str) -> Result<Path, StoreError> {
        check_key(self, key)?;
        let parsed = Path::parse(format!("{}{key}", self.prefix));
        parsed
            .map_err(|error| StoreError::Rejected { url: self.url(key), detail: error.to_string() })
    }

    fn map_error<T>(&self, key: &str, outcome: object_store::Result<T>) -> Result<T, StoreError> {
        outcome.map_err(|error| errors::to_store_error(self.url(key), &error))
    }
}

fn ignore_not_found(outcome: Result<(), StoreError>) -> Result<(), StoreError> {
    match outcome {
        Err(StoreError::NotFound { .. }) => Ok(()),
        outcome => outcome,
    }
}

#[async_trait]
impl ObjectStore for Bucket {
    fn url(&self, key: &str) -> String {
        format!("{}/{}{key}", self.root, self.prefix)
    }

    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        self.map_error(key, self.client().put(&self.path(key)?, bytes.into()).await).map(drop)
    }

    async fn put_if_absent(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        let path = self.path(key)?;
        let options = PutMode::Create.into();
        self.map_error(key, self.client().put_opts(&path, bytes.into(), options).await).map(drop)
    }

    async fn get(&self, key: &str) -> Result<Bytes, StoreError> {
        let found = self.map_error(key, self.client().get(&self.path(key)?).await)?;
        self.map_error(key, found.bytes().await)
    }

    async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Bytes, StoreError> {
        self.map_error(key, self.client().get_range(&self.path(key)?, range).await)
    }

    async fn size(&self, key: &str) -> Result<u64, StoreError> {
        Ok(self.map_error(key, self.client().head(&self.path(key)?).await)?.size)
    }

    async fn list(&self, prefix: &str, after: Option<&str>) -> Result<Vec<Object>, StoreError> {
        Ok(self.list_page(prefix, after).await?.objects)
    }

    async fn list_page(&self, prefix: &str, after: Option<&str>) -> Result<Page, StoreError> {
        let whole = format!("{}{prefix}", self.prefix);
        let after = after.map(|after| format!("{}{after}", self.prefix));
        let mut token = None;
        loop {
            let listing = self.service.list(&whole, after.as_deref(), token).await;
            let Listing { objects, next } = self.map_error(prefix, listing)?;
            // Cloud consoles mark folders with keys that end in `/`, which the library strips.
            // Azure's listing includes `after` itself.
            let is_next = |object: &Object| {
                object.key.starts_with(&whole)
                    && after.as_ref().is_none_or(|last| object.key > *last)
            };
            let mut objects: Vec<Object> = objects.into_iter().filter(is_next).collect();
            for object in &mut objects {
                object.key.drain(..self.prefix.len());
            }
            // An empty page is not necessarily the last.
            let is_last = next.is_none();
            if !objects.is_empty() || is_last {
                return Ok(Page { objects, is_last });
            }
            token = next;
        }
    }

    async fn delete(&self, key: &str) -> Result<(), StoreError> {
        ignore_not_found(self.map_error(key, self.service.delete(&self.path(key)?).await))
    }

    async fn begin_upload(&self, key: &str) -> Result<String, StoreError> {
        self.map_error(key, self.client().create_multipart(&self.path(key)?).await)
    }

    async fn put_part(
        &self,
        key: &str,
        upload: &str,
        index: usize,
        bytes: Bytes,
    ) -> Result<String, StoreError> {
        let path = self.path(key)?;
        let upload = upload.to_owned();
        let part = self.client().put_part(&path, &upload, index, bytes.into()).await;
        Ok(self.map_error(key, part)?.content_id)
    }

    async fn complete_upload(
        &self,
        key: &str,
        upload: &str,
        tags: &[String],
    ) -> Result<(), StoreError> {
        let path = self.path(key)?;
        let upload = upload.to_owned();
        let parts = tags.iter().map(|tag| PartId { content_id: tag.clone() }).collect();
        self.map_error(key, self.client().complete_multipart(&path, &upload, parts).await).map(drop)
    }

    async fn abort_uploads(&self, key: &str) -> Result<(), StoreError> {
        let path = self.path(key)?;
        let uploads = self.map_error(key, self.service.unfinished_uploads(&path).await)?;
        for upload in uploads {
            ignore_not_found(
                self.map_error(key, self.client().abort_multipart(&path, &upload).await),
            )?;
        }
        Ok(())
    }
}
