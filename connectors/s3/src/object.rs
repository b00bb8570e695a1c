//! Uploads a single object. Every call can be retried after a retriable error.

use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_object_store::{ObjectStore, StoreError, Upload};

use crate::config::SinkConfig;
use crate::existing::find;
use crate::format::{Datum, Encoder, Writer};

/// The part count at which an object is closed. This leaves room for a final row group below S3's
/// limit of 10,000 parts.
const PARTS_MAX: u64 = 9_000;
/// The estimated memory use of an empty object, including its names.
const EMPTY_BYTES: usize = 8 << 10;

/// Leftovers from a previous task that may exist under an object key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leftover {
    Nothing,
    Upload,
    /// A complete object, and possibly an unfinished upload too.
    Object,
}

pub struct Object {
    store: Arc<dyn ObjectStore>,
    key: String,
    /// `None` once all bytes have been passed to the upload.
    writer: Option<Writer>,
    upload: Upload,
    /// The number of bytes passed to the upload.
    bytes: u64,
    part_bytes: u64,
    leftover: Leftover,
    has_aborted_uploads: bool,
    is_conditional: bool,
    is_stored: bool,
}

/// Converts a storage error to a task error, which is retriable if the failure is transient.
pub fn store_failure(error: StoreError) -> ConnectError {
    match error {
        StoreError::Failed { .. } => ConnectError::retriable(error.to_string()),
        _ => ConnectError::connect(error.to_string()),
    }
}

impl Object {
    pub fn new(
        store: &Arc<dyn ObjectStore>,
        config: &SinkConfig,
        key: String,
        encoder: &Encoder,
        leftover: Leftover,
    ) -> Result<Self, ConnectError> {
        Ok(Self {
            store: Arc::clone(store),
            writer: Some(encoder.writer(&key)?),
            upload: Upload::new(Arc::clone(store), key.clone(), config.part_bytes),
            key,
            bytes: 0,
            part_bytes: config.part_bytes as u64,
            leftover,
            has_aborted_uploads: false,
            is_conditional: config.is_conditional && leftover != Leftover::Object,
            is_stored: false,
        })
    }

    pub fn append(&mut self, datum: &Datum) -> Result<(), ConnectError> {
        self.writer
            .as_mut()
            .expect("records are never appended after a round has ended")
            .append(datum)
    }

    pub fn is_full(&self) -> bool {
        self.bytes >= PARTS_MAX * self.part_bytes
    }

    pub fn is_stored(&self) -> bool {
        self.is_stored
    }

    pub fn memory_bytes(&self) -> usize {
        EMPTY_BYTES
            + self.upload.unsent_bytes()
            + self.writer.as_ref().map_or(0, Writer::memory_bytes)
    }

    /// Sends any full parts.
    pub async fn send_parts(&mut self) -> Result<(), ConnectError> {
        self.abort_earlier_uploads().await?;
        let finished = self.writer.as_mut().map(Writer::take).unwrap_or_default();
        self.send(&finished).await
    }

    /// Sends the rest, and makes the object visible.
    pub async fn finish(&mut self) -> Result<(), ConnectError> {
        if self.is_stored {
            return Ok(());
        }
        self.abort_earlier_uploads().await?;
        if let Some(writer) = self.writer.take() {
            self.send(&writer.finish()?).await?;
        }
        // A zombie task that has lost its partition may hold fewer records than its successor has
        // already stored.
        if self.is_conditional
            && self.stored_bytes().await?.is_some_and(|stored| stored > self.bytes)
        {
            return Err(ConnectError::connect(format!(
                "another task has written {} in the meantime, with more records; restart this \
                 task",
                self.store.url(&self.key)
            )));
        }
        match self.upload.finish().await {
            Ok(()) => {}
            // If only the response was lost, the upload is complete and its ID no longer exists.
            Err(StoreError::NotFound { .. }) if self.stored_bytes().await? == Some(self.bytes) => {}
            Err(error) => return Err(upload_failure(error)),
        }
        self.is_stored = true;
        Ok(())
    }

    async fn send(&mut self, bytes: &[u8]) -> Result<(), ConnectError> {
        self.bytes += bytes.len() as u64;
        self.upload.write(bytes).await.map_err(upload_failure)
    }

    async fn abort_earlier_uploads(&mut self) -> Result<(), ConnectError> {
        if self.leftover != Leftover::Nothing && !self.has_aborted_uploads {
            self.store.abort_uploads(&self.key).await.map_err(store_failure)?;
            self.has_aborted_uploads = true;
        }
        Ok(())
    }

    /// Returns the stored object's size.
    async fn stored_bytes(&mut self) -> Result<Option<u64>, ConnectError> {
        let object = find(&*self.store, &self.key).await.map_err(store_failure)?;
        Ok(object.map(|object| object.bytes))
    }
}

fn upload_failure(error: StoreError) -> ConnectError {
    match error {
        StoreError::NotFound { url } => ConnectError::connect(format!(
            "the upload of {url} was aborted by object storage or by another task; restart \
             this task to read the records again"
        )),
        error => store_failure(error),
    }
}
