//! Objects that are written piece by piece.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use crate::{ObjectStore, StoreError};

/// Smallest part, other than the last, that S3 takes.
pub const PART_BYTES_MIN: usize = 5 << 20;

/// An object that is being written, with at most one part in memory. One that fits into a part takes a single request.
///
/// After a failure, or a crash, [`ObjectStore::abort_uploads`] removes its parts.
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
    /// An empty object. Nothing is sent yet.
    #[must_use]
    pub fn new(store: Arc<dyn ObjectStore>, key: String, part_bytes: usize) -> Self {
        let part_bytes = part_bytes.max(1);
        Self { store, key, part_bytes, unsent: BytesMut::new(), id: None, tags: Vec::new() }
    }

    /// Adds bytes, and sends the parts that they fill.
    ///
    /// # Errors
    /// A request failed. The bytes are kept: the next call, which may add none, sends them again.
    pub async fn write(&mut self, bytes: &[u8]) -> Result<(), StoreError> {
        self.unsent.extend_from_slice(bytes);
        while self.unsent.len() > self.part_bytes {
            self.send_part().await?;
        }
        Ok(())
    }

    /// Bytes in memory.
    #[must_use]
    pub fn unsent_bytes(&self) -> usize {
        self.unsent.len()
    }

    /// Sends the rest, and makes the object visible.
    ///
    /// # Errors
    /// A request failed. The call may be repeated; if the store then knows the upload no longer, the first call may have
    /// completed it.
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
