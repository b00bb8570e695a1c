//! An object store whose key prefix need not be a directory, as allowed by `key.prefix` in Aiven's
//! plugin.

use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_object_store::{Object, ObjectStore, Page, StoreError};

#[derive(Debug)]
pub(super) struct PrefixedStore {
    pub store: Arc<dyn ObjectStore>,
    pub prefix: String,
}

impl PrefixedStore {
    fn key(&self, key: &str) -> String {
        format!("{}{key}", self.prefix)
    }
}

#[async_trait]
impl ObjectStore for PrefixedStore {
    fn url(&self, key: &str) -> String {
        self.store.url(&self.key(key))
    }

    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        self.store.put(&self.key(key), bytes).await
    }

    async fn put_if_absent(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        self.store.put_if_absent(&self.key(key), bytes).await
    }

    async fn get(&self, key: &str) -> Result<Bytes, StoreError> {
        self.store.get(&self.key(key)).await
    }

    async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Bytes, StoreError> {
        self.store.get_range(&self.key(key), range).await
    }

    async fn size(&self, key: &str) -> Result<u64, StoreError> {
        self.store.size(&self.key(key)).await
    }

    async fn list(&self, prefix: &str, after: Option<&str>) -> Result<Vec<Object>, StoreError> {
        Ok(self.list_page(prefix, after).await?.objects)
    }

    async fn list_page(&self, prefix: &str, after: Option<&str>) -> Result<Page, StoreError> {
        let after = after.map(|key| self.key(key));
        let mut page = self.store.list_page(&self.key(prefix), after.as_deref()).await?;
        for object in &mut page.objects {
            object.key = object.key.strip_prefix(&self.prefix).unwrap_or(&object.key).to_owned();
        }
        Ok(page)
    }

    async fn delete(&self, key: &str) -> Result<(), StoreError> {
        self.store.delete(&self.key(key)).await
    }

    async fn begin_upload(&self, key: &str) -> Result<String, StoreError> {
        self.store.begin_upload(&self.key(key)).await
    }

    async fn put_part(
        &self,
        key: &str,
        upload: &str,
        index: usize,
        bytes: Bytes,
    ) -> Result<String, StoreError> {
        self.store.put_part(&self.key(key), upload, index, bytes).await
    }

    async fn complete_upload(
        &self,
        key: &str,
        upload: &str,
        tags: &[String],
    ) -> Result<(), StoreError> {
        self.store.complete_upload(&self.key(key), upload, tags).await
    }

    async fn abort_uploads(&self, key: &str) -> Result<(), StoreError> {
        self.store.abort_uploads(&self.key(key)).await
    }
}
