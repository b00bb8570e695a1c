//! Catalogs, as a writer sees them: each knows the current version of its tables, and changes it by compare-and-set.
//!
//! # Layout
//! - `bucket`: the node's own, whose state is in the store
//! - `foreign`: a REST catalog of others

mod bucket;
mod foreign;

use async_trait::async_trait;
use ottla_tables::{Commit, Mode, TableMetadata};
use ottla_world::{Clock as _, OsRandom, Random as _, SystemClock};

pub(crate) use self::bucket::BucketCatalog;
pub(crate) use self::foreign::ForeignCatalog;
use crate::error::Error;

/// The namespace of the tables of topics.
pub(crate) const NAMESPACE: &str = "topics";

/// One version of a table.
#[derive(Clone, Debug)]
pub(crate) struct Version {
    /// Location of its metadata file.
    pub location: String,
    pub table: TableMetadata,
}

#[async_trait]
pub(crate) trait Catalog: Send + Sync {
    /// The current version of a table, which is created if there is none.
    async fn open(&self, name: &str, mode: Mode) -> Result<Version, Error>;

    /// Makes a commit on `base`, and returns the version that has it. After an error the commit may count, or may yet.
    async fn commit(&self, name: &str, base: &Version, commit: &Commit) -> Result<Version, Error>;
}

pub(crate) fn now_ms() -> i64 {
    SystemClock::default().now_ms()
}

/// A number that no other writer draws, and that nobody can guess.
pub(crate) fn random() -> u128 {
    let mut bytes = [0; 16];
    OsRandom.fill(&mut bytes);
    u128::from_le_bytes(bytes)
}
