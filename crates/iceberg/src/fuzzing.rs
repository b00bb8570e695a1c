//! Entry point for the manifest list fuzz target. Manifests and rows use the same Avro decoder.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use async_trait::async_trait;
use bytes::Bytes;
use serde_json::json;

use crate::manifest::read_list;
use crate::{Error, FileIo};

/// Serves the same contents for every location.
struct OneFile(Bytes);

#[async_trait]
impl FileIo for OneFile {
    async fn read(&self, _: &str) -> Result<Bytes, Error> {
        Ok(self.0.clone())
    }

    async fn write(&self, location: &str, _: Bytes) -> Result<(), Error> {
        Err(Error::Store(format!("{location} is read-only")))
    }
}

/// Reads a manifest list. Returns true if it is valid.
pub fn manifest_list(bytes: &[u8]) -> bool {
    let snapshot = json!({"snapshot-id": 1, "timestamp-ms": 0, "manifest-list": "list.avro"});
    let snapshot = serde_json::from_value(snapshot).expect("the literal is a valid snapshot");
    let files = OneFile(Bytes::copy_from_slice(bytes));
    let reading = pin!(read_list(&files, &snapshot));
    matches!(reading.poll(&mut Context::from_waker(Waker::noop())), Poll::Ready(Ok(_)))
}
