//! Finds orphan files, which are left by crashes and rejected commits.

use ottla_java::calendar::DAY_MS;

use super::{DeletionCandidates, is_within, manifests_of, may_delete};
use crate::error::Error;
use crate::files::FileIo;
use crate::metadata::TableMetadata;

/// Minimum age of an orphan. A newer file may still be waiting for its commit.
const AGE_MIN_MS: i64 = 3 * DAY_MS;

/// The file that readers without a catalog use to find the current version.
const VERSION_HINT: &str = "version-hint.text";

/// Returns the files to delete: unreferenced files in the table's `data` and `metadata` directories
/// that are older than three days. `metadata_location` is the current metadata file, and `listing`
/// holds file locations with their modification times.
///
/// # Errors
/// Fails if a manifest cannot be read.
pub async fn orphans(
    files: &dyn FileIo,
    table: &TableMetadata,
    metadata_location: &str,
    listing: Vec<(String, i64)>,
    now_ms: i64,
) -> Result<Vec<String>, Error> {
    let mut unused = DeletionCandidates::default();
    for (location, written_ms) in listing {
        if written_ms < now_ms.saturating_sub(AGE_MIN_MS) && is_within(table, &location) {
            unused.add(location);
        }
    }
    let statistics = ["statistics", "partition-statistics"]
        .iter()
        .filter_map(|name| table.other.get(*name)?.as_array())
        .flatten()
        .filter_map(|file| file.get("statistics-path")?.as_str());
    let earlier = table.metadata_log.iter().map(|entry| entry.metadata_file.as_str());
    let lists = table.snapshots.iter().map(|snapshot| snapshot.manifest_list.as_str());
    let named = [metadata_location, VERSION_HINT].into_iter().chain(statistics).chain(earlier);
    named.chain(lists).for_each(|location| unused.keep(location));
    if unused.0.is_empty() || !may_delete(table) {
        return Ok(Vec::new());
    }
    let snapshots: Vec<_> = table.snapshots.iter().collect();
    unused.keep_referenced(files, &manifests_of(files, &snapshots).await?).await?;
    Ok(unused.within(table))
}
