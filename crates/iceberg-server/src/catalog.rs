//! The writer's interface to a catalog, which tracks the current version of each table and updates
//! it by compare-and-set.

mod bucket;
mod external;

use async_trait::async_trait;
use ottla_iceberg::{Commit, Mode, TableMetadata};
use ottla_world::{Clock as _, OsRandom, Random as _, SystemClock};

pub(crate) use self::bucket::BucketCatalog;
pub(crate) use self::external::ExternalCatalog;
use crate::error::Error;

/// The namespace that contains the topics' tables.
pub(crate) const NAMESPACE: &str = "topics";

/// One version of a table.
#[derive(Clone, Debug)]
pub(crate) struct TableVersion {
    /// Location of its metadata file.
    pub location: String,
    pub table: TableMetadata,
}

#[async_trait]
pub(crate) trait Catalog: Send + Sync {
    /// Returns the namespace that contains the tables.
    fn namespace(&self) -> &str;

    /// Returns the current version of a table, creating the table if it does not exist.
    async fn open(&self, name: &str, mode: Mode) -> Result<TableVersion, Error>;

    /// Applies a commit to `base` and returns the new version. After an error, the commit may have
    /// been applied or may still be applied later.
    async fn commit(
        &self,
        name: &str,
        base: &TableVersion,
        commit: &Commit,
    ) -> Result<TableVersion, Error>;
}

pub(crate) fn now_ms() -> i64 {
    SystemClock::default().now_ms()
}

/// Returns a cryptographically random number.
pub(crate) fn random() -> u128 {
    let mut bytes = [0; 16];
    OsRandom.fill(&mut bytes);
    u128::from_le_bytes(bytes)
}
