//! Merges manifests. Each commit adds a manifest, and a query opens all of them.

use super::MaintenanceLimits;
use crate::error::Error;
use crate::files::{FileIo, NameGenerator};
use crate::manifest::{DATA, Manifest, POSITION_DELETES};
use crate::metadata::{Commit, TableMetadata};
use crate::snapshot::SnapshotBuilder;

/// Manifests of at least this size are not merged. A merged manifest can be up to twice as large.
const MANIFEST_BYTES: i64 = 1 << 20;

/// Merges small manifests when there are too many.
///
/// # Errors
/// Fails if a file cannot be read or written.
pub async fn merge_manifests(
    files: &dyn FileIo,
    table: &TableMetadata,
    limits: &MaintenanceLimits,
    seed: u128,
    now_ms: i64,
) -> Result<Option<Commit>, Error> {
    let mut names = NameGenerator::new(&table.location, seed);
    let mut builder =
        SnapshotBuilder::begin(files, table, table.check_writable()?.0, &mut names).await?;
    let is_small = |manifest: &&Manifest| {
        builder.spec(manifest.spec_id).is_some() && manifest.bytes < MANIFEST_BYTES
    };
    let small: Vec<_> = builder.manifests.iter().filter(is_small).cloned().collect();
    if small.len() <= limits.manifests_max {
        return Ok(None);
    }
    for content in [DATA, POSITION_DELETES] {
        let mut group = Vec::new();
        let mut bytes = 0;
        for manifest in small.iter().filter(|manifest| manifest.content == content) {
            group.push(manifest.location.clone());
            bytes += manifest.bytes;
            if bytes >= MANIFEST_BYTES {
                builder.rewrite(&group, &[]).await?;
                group = Vec::new();
                bytes = 0;
            }
        }
        if group.len() > 1 {
            builder.rewrite(&group, &[]).await?;
        }
    }
    builder.finish("replace", table.progress().as_ref(), now_ms).await.map(Some)
}
