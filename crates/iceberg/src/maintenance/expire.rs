//! Expires old snapshots, and finds the files that only they reference.

use std::collections::HashSet;

use super::{DeletionCandidates, MaintenanceLimits, manifests_of, may_delete};
use crate::error::Error;
use crate::files::FileIo;
use crate::manifest;
use crate::metadata::{Commit, MAIN, Requirement, Snapshot, TableMetadata, Update};

/// Expiration waits until there is at least one expired snapshot for this many retained snapshots,
/// because each run reads the manifests of all snapshots.
const KEPT_PER_EXPIRED_MAX: usize = 4;

/// Snapshots to remove.
#[derive(Clone, Debug)]
pub struct Expiry {
    pub commit: Commit,
    /// Files to delete, but only after the catalog has confirmed the commit. Otherwise they are
    /// left to [`orphans`](super::orphans).
    pub unused: Vec<String>,
}

/// Plans the removal of old snapshots. Tagged snapshots and all snapshots of other branches are
/// retained.
///
/// # Errors
/// Fails if a manifest cannot be read.
pub async fn expire(
    files: &dyn FileIo,
    table: &TableMetadata,
    limits: &MaintenanceLimits,
    now_ms: i64,
) -> Result<Option<Expiry>, Error> {
    let kept_ids = retained_ids(table, limits, now_ms);
    let (kept, expired): (Vec<&Snapshot>, Vec<_>) =
        table.snapshots.iter().partition(|snapshot| kept_ids.contains(&snapshot.snapshot_id));
    if expired.is_empty() || expired.len() * KEPT_PER_EXPIRED_MAX < kept.len() || !may_delete(table)
    {
        return Ok(None);
    }
    let kept_manifests = manifests_of(files, &kept).await?;
    let mut unused = DeletionCandidates::default();
    expired.iter().for_each(|snapshot| unused.add(snapshot.manifest_list.clone()));
    for (location, manifest) in manifests_of(files, &expired).await? {
        if !kept_manifests.contains_key(&location) {
            let entries = manifest::read_entries(files, &manifest).await?;
            entries.into_iter().for_each(|entry| unused.add(entry.file.location));
            unused.add(location);
        }
    }
    kept.iter().for_each(|snapshot| unused.keep(&snapshot.manifest_list));
    unused.keep_referenced(files, &kept_manifests).await?;

    let unmoved = table.refs.iter().map(|(name, reference)| Requirement::Reference {
        name: name.clone(),
        snapshot_id: Some(reference.snapshot_id),
    });
    let same_table = Requirement::TableUuid { uuid: table.table_uuid.clone() };
    // Some catalogs accept only one snapshot per update.
    let remove =
        |snapshot: &&Snapshot| Update::RemoveSnapshots { snapshot_ids: vec![snapshot.snapshot_id] };
    let commit = Commit {
        requirements: unmoved.chain([same_table]).collect(),
        updates: expired.iter().map(remove).collect(),
    };
    Ok(Some(Expiry { commit, unused: unused.within(table) }))
}

/// Returns the IDs of the snapshots to retain.
fn retained_ids(table: &TableMetadata, limits: &MaintenanceLimits, now_ms: i64) -> HashSet<i64> {
    let rule = |property: &str| {
        let branch_value = table.refs.get(MAIN).and_then(|main| main.other.get(property)?.as_i64());
        branch_value.or_else(|| table.property(&format!("history.expire.{property}")))
    };
    let (age_ms, count_max) = match rule("max-snapshot-age-ms") {
        Some(age_ms) => (age_ms, i64::MAX),
        None => (limits.snapshot_age_ms, limits.snapshots_max as i64),
    };
    let since_ms = now_ms.saturating_sub(age_ms);
    let count_min = rule("min-snapshots-to-keep");

    // Snapshots outside the current lineage are staged or rolled back, so only their own age
    // matters.
    let recent = table.snapshots.iter().filter(|snapshot| snapshot.timestamp_ms >= since_ms);
    let mut kept: HashSet<_> = recent.map(|snapshot| snapshot.snapshot_id).collect();
    // Measure age from when a snapshot was superseded, because a query may have started on it until
    // then.
    let mut replaced_ms = i64::MAX;
    for (newer, snapshot) in (0..).zip(table.ancestors()) {
        let is_needed = newer < count_min.unwrap_or_default().max(1);
        if is_needed || (newer < count_max && replaced_ms >= since_ms) {
            kept.insert(snapshot.snapshot_id);
        } else {
            kept.remove(&snapshot.snapshot_id);
        }
        replaced_ms = snapshot.timestamp_ms;
    }
    for (_, reference) in table.refs.iter().filter(|(name, _)| *name != MAIN) {
        let count = if reference.kind == "branch" { usize::MAX } else { 1 };
        let branch_value = table.ancestors_of(Some(reference.snapshot_id)).take(count);
        kept.extend(branch_value.map(|snapshot| snapshot.snapshot_id));
    }
    kept
}
