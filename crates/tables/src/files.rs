//! The door to the store, and names of new files.

use async_trait::async_trait;
use bytes::Bytes;
use sha2::{Digest as _, Sha256};

use crate::error::Error;

/// Whole files by their locations, such as `s3://bucket/prefix/t/data/….parquet`. Failures are [`Error::Store`].
#[async_trait]
pub trait Files: Send + Sync {
    async fn read(&self, location: &str) -> Result<Bytes, Error>;

    /// Stores a file durably, below the table's location. A location is never written with other bytes, so a request may be
    /// repeated. Files have up to about [`Limits::file_bytes`](crate::upkeep::Limits::file_bytes).
    async fn write(&self, location: &str, bytes: Bytes) -> Result<(), Error>;
}

/// Names that no other writer has, if its seed is another one.
#[derive(Debug)]
pub(crate) struct Names {
    table: String,
    seed: u128,
    count: u64,
}

impl Names {
    pub fn new(table_location: &str, seed: u128) -> Self {
        Self { table: table_location.trim_end_matches('/').to_owned(), seed, count: 0 }
    }

    pub fn unique(&mut self) -> String {
        self.count += 1;
        format!("{:032x}-{:05}", self.seed, self.count)
    }

    /// Location of a file such as `data/….parquet`.
    pub fn location(&mut self, folder: &str, suffix: &str) -> String {
        let name = self.unique();
        format!("{}/{folder}/{name}{suffix}", self.table)
    }

    /// A positive number.
    pub fn snapshot_id(&mut self) -> i64 {
        (digest(self.unique().as_bytes()) as i64 & i64::MAX).max(1)
    }
}

/// A number that stands for these bytes and no others.
pub(crate) fn digest(bytes: &[u8]) -> u128 {
    Sha256::digest(bytes).iter().take(16).fold(0, |sum, byte| (sum << 8) | u128::from(*byte))
}
