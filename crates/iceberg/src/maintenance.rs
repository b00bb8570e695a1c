//! Table maintenance, which keeps a table small and fast to query.
//!
//! Each operation produces at most one commit. If that commit is rejected or gets no response,
//! discard it and plan again later. Operations are best run between writer commits, each on the
//! result of the previous operation: first files, then manifests, then snapshots. Every `seed` must
//! be random and never reused.

mod expire;
mod merge_files;
mod merge_manifests;
mod orphans;

use std::collections::BTreeMap;

pub use expire::{Expiry, expire};
pub use merge_files::merge_files;
pub use merge_manifests::merge_manifests;
pub use orphans::orphans;

use crate::error::Error;
use crate::files::FileIo;
use crate::manifest::{self, Manifest};
use crate::metadata::{Snapshot, TableMetadata};

/// Target sizes and retention for table maintenance.
#[derive(Clone, Debug)]
pub struct MaintenanceLimits {
    /// Target size of a merged file, which is built in memory.
    pub file_bytes: u64,
    /// The number of similarly sized files that triggers a merge. A row is rewritten each time its
    /// file grows by this factor.
    pub files_per_merge: usize,
    /// Maximum number of small manifests before they are merged.
    pub manifests_max: usize,
    /// How long a snapshot is retained after it is superseded, unless the table properties override
    /// this.
    pub snapshot_age_ms: i64,
    /// Maximum number of snapshots retained within that time. Every metadata file lists them all.
    pub snapshots_max: usize,
}

impl Default for MaintenanceLimits {
    fn default() -> Self {
        Self {
            file_bytes: 128 << 20,
            files_per_merge: 8,
            manifests_max: 16,
            snapshot_age_ms: 60 * 60 * 1000,
            snapshots_max: 500,
        }
    }
}

/// Returns false if `gc.enabled=false` forbids deleting files, for example because another table
/// shares them.
fn may_delete(table: &TableMetadata) -> bool {
    !table.properties.get("gc.enabled").is_some_and(|value| value.eq_ignore_ascii_case("false"))
}

/// Returns the distinct manifests of these snapshots, by location.
async fn manifests_of(
    files: &dyn FileIo,
    snapshots: &[&Snapshot],
) -> Result<BTreeMap<String, Manifest>, Error> {
    let mut manifests = BTreeMap::new();
    for snapshot in snapshots {
        for manifest in manifest::read_list(files, snapshot).await? {
            manifests.insert(manifest.location.clone(), manifest);
        }
    }
    Ok(manifests)
}

/// Returns the last segment of a location. Files are compared by name, because programs spell the
/// rest differently (`s3://`, `s3a://`).
fn file_name(location: &str) -> &str {
    location.rsplit_once('/').map_or(location, |(_, name)| name)
}

/// Candidates for deletion. A file is removed from the set if a snapshot references it.
#[derive(Default)]
struct DeletionCandidates(BTreeMap<String, String>);

impl DeletionCandidates {
    fn add(&mut self, location: String) {
        self.0.insert(file_name(&location).to_owned(), location);
    }

    fn keep(&mut self, location: &str) {
        self.0.remove(file_name(location));
    }

    /// Keeps these manifests and the files that they reference.
    async fn keep_referenced(
        &mut self,
        files: &dyn FileIo,
        manifests: &BTreeMap<String, Manifest>,
    ) -> Result<(), Error> {
        manifests.keys().for_each(|location| self.keep(location));
        for manifest in manifests.values() {
            for entry in manifest::read_entries(files, manifest).await? {
                self.keep(&entry.file.location);
            }
        }
        Ok(())
    }

    /// Returns the candidates that are in the table's `data` or `metadata` directory.
    fn within(self, table: &TableMetadata) -> Vec<String> {
        self.0.into_values().filter(|location| is_within(table, location)).collect()
    }
}

fn is_within(table: &TableMetadata, location: &str) -> bool {
    let rest = location.strip_prefix(table.location.trim_end_matches('/')).unwrap_or_default();
    rest.starts_with("/data/") || rest.starts_with("/metadata/")
}
