//! The interface to object storage, and the naming of new files.

use async_trait::async_trait;
use bytes::Bytes;
use sha2::{Digest as _, Sha256};

use crate::error::Error;

/// Reads and writes whole files by location, such as `s3://bucket/prefix/t/data/….parquet`.
/// Failures are reported as [`Error::Store`].
#[async_trait]
pub trait FileIo: Send + Sync {
    async fn read(&self, location: &str) -> Result<Bytes, Error>;

    /// Durably stores a file under the table's location. A location is never rewritten with
    /// different content, so retries are safe. Files are at most about
    /// [`MaintenanceLimits::file_bytes`](crate::upkeep::MaintenanceLimits::file_bytes) in size.
    async fn write(&self, location: &str, bytes: Bytes) -> Result<(), Error>;
}

/// Generates names that are unique across writers, provided that their seeds differ.
#[derive(Debug)]
pub(crate) struct NameGenerator {
    table: String,
    seed: u128,
    count: u64,
}

impl NameGenerator {
    pub fn new(table_location: &str, seed: u128) -> Self {
        Self { table: table_location.trim_end_matches('/').to_owned(), seed, count: 0 }
    }

    pub fn unique(&mut self) -> String {
        self.count += 1;
        format!("{:032x}-{:05}", self.seed, self.count)
    }

    /// Returns a new file location, such as `data/….parquet` under the table's location.
    pub fn location(&mut self, directory: &str, suffix: &str) -> String {
        let name = self.unique();
        format!("{}/{directory}/{name}{suffix}", self.table)
    }

    /// Returns a new positive snapshot ID.
    pub fn snapshot_id(&mut self) -> i64 {
        (digest(self.unique().as_bytes()) as i64 & i64::MAX).max(1)
    }
}

/// Returns a collision-resistant 128-bit hash of `bytes`.
pub(crate) fn digest(bytes: &[u8]) -> u128 {
    Sha256::digest(bytes).iter().take(16).fold(0, |sum, byte| (sum << 8) | u128::from(*byte))
}
