//! Writes objects incrementally using multipart uploads.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use crate::{ObjectStore, StoreError};

/// S3's minimum size for any part except the last.
pub const PART_BYTES_MIN: usize = 5 << 20;

/// An upload in progress, which buffers at most one part. An object that fits in one part is
/// written with a single request.
///
/// After a failure or crash, use [`ObjectStore::abort_uploads`] to remove the uploaded parts.
#[derive(Debug)]
pub struct Upload {
    store: Arc<dyn ObjectStore>,
    key: String,
    part_bytes: usize,
    unsent: BytesMut,
    id: Option<String>,
    tags: Vec<String>,
}

impl Upload {
    /// Creates an empty upload without sending a request.
    #[must_use]
    pub fn new(store: Arc<dyn ObjectStore>, key: String, part_bytes: usize) -> Self {
        let part_bytes = part_bytes.max(1);
        Self { store, key, part_bytes, unsent: BytesMut::new(), id: None, tags: Vec::new() }
    }

    /// Appends bytes and uploads any parts that are now full.
    ///
    /// # Errors
    /// Fails if a request fails. The bytes stay buffered, and the next call retries them even if it
    /// appends nothing.
    pub async fn write(&mut self, bytes: &[u8]) -> Result<(), StoreError> {
        self.unsent.extend_from_slice(bytes);
        while self.unsent.len() > self.part_bytes {
            self.send_part().await?;
        }
        Ok(())
    }

    /// Returns the number of buffered bytes.
    #[must_use]
    pub fn unsent_bytes(&self) -> usize {
        self.unsent.len()
    }

    /// Uploads the remaining bytes and makes the object visible.
    ///
    /// # Errors
    /// Fails if a request fails. The call can be retried. If the upload is then not found, the
    /// first call may have completed it.
    pub async fn finish(&mut self) -> Result<(), StoreError> {
        self.write(&[]).await?;
        let Some(id) = self.id.clone() else {
            return self.store.put(&self.key, Bytes::copy_from_slice(&self.unsent)).await;
        };
        if !self.unsent.is_empty() {
            self.send_part().await?;
        }
        self.store.complete_upload(&self.key, &id, &self.tags).await
    }

    async fn send_part(&mut self) -> Result<(), StoreError> {
        let id = match &self.id {
            Some(id) => id,
            None => self.id.insert(self.store.begin_upload(&self.key).await?),
        };
        let length = self.unsent.len().min(self.part_bytes);
        let part = Bytes::copy_from_slice(&self.unsent[..length]);
        self.tags.push(self.store.put_part(&self.key, id, self.tags.len(), part).await?);
        bytes::Buf::advance(&mut self.unsent, length);
        Ok(())
    }
}
