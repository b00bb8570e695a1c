//! Plans that keep a table fast and small. Each is one commit; one that is refused or has no answer is forgotten, and planned
//! again later. They are best run between two commits of the writer, each on the table that the last one left: files, manifests,
//! snapshots. A `seed` is random, and never used again.
//!
//! # Layout
//! - `merge_files`, `merge_manifests`: fewer and larger ones, with the same rows
//! - `expire`: old snapshots, and the files that only they name; `orphans`: files that no snapshot names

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
use crate::files::Files;
use crate::manifest::{self, Manifest};
use crate::metadata::{Snapshot, TableMetadata};

/// Sizes and ages that upkeep aims at.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Size of a merged file, which is in memory while it is made.
    pub file_bytes: u64,
    /// Number of files of about one size that are merged. A row is written again each time its file grows by this factor.
    pub files_per_merge: usize,
    /// Small manifests that a snapshot may have.
    pub manifests_max: usize,
    /// Time for which a snapshot stays after another has replaced it, unless the table's properties say otherwise.
    pub snapshot_age_ms: i64,
    /// Snapshots that stay for that time; each is in every metadata file.
    pub snapshots_max: usize,
}

impl Default for Limits {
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

/// False for a table whose owner has said that its files must stay, as when another table shares them.
fn may_delete(table: &TableMetadata) -> bool {
    !table.properties.get("gc.enabled").is_some_and(|value| value.eq_ignore_ascii_case("false"))
}

/// The manifests of these snapshots, each once, by location.
async fn manifests_of(
    files: &dyn Files,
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

/// The last part of a location. Files are compared by it, since programs spell the rest differently (`s3://`, `s3a://`).
fn file_name(location: &str) -> &str {
    location.rsplit_once('/').map_or(location, |(_, name)| name)
}

/// Files that may be deleted unless a snapshot turns out to name them.
#[derive(Default)]
struct Unused(BTreeMap<String, String>);

impl Unused {
    fn add(&mut self, location: String) {
        self.0.insert(file_name(&location).to_owned(), location);
    }

    fn keep(&mut self, location: &str) {
        self.0.remove(file_name(location));
    }

    /// Keeps the files that these manifests name.
    async fn keep_named(
        &mut self,
        files: &dyn Files,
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

    /// Locations of those that lie in the table's own folders.
    fn within(self, table: &TableMetadata) -> Vec<String> {
        self.0.into_values().filter(|location| is_within(table, location)).collect()
    }
}

fn is_within(table: &TableMetadata, location: &str) -> bool {
    let rest = location.strip_prefix(table.location.trim_end_matches('/')).unwrap_or_default();
    rest.starts_with("/data/") || rest.starts_with("/metadata/")
}
