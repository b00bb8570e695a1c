//! Compacts small data files into larger files, and drops deleted rows.
//!
//! Files are merged with similarly sized files in the same partition, so a row is rewritten only a
//! few times rather than on every commit. Files written by other programs are skipped, because they
//! may use features that Ottla does not read.

use std::collections::{BTreeMap, BTreeSet};

use super::MaintenanceLimits;
use crate::data_file::{self, DATA_FILE_SUFFIX, OpenFile};
use crate::deletes::PositionDeletes;
use crate::error::Error;
use crate::files::{FileIo, NameGenerator};
use crate::manifest::{DATA, DataFile, POSITION_DELETES};
use crate::metadata::{Commit, Field, TableMetadata};
use crate::partitioning::Partition;
use crate::snapshot::{LiveFile, SnapshotBuilder};

/// Maximum number of input files per merged file.
const GROUP_FILES_MAX: usize = 256;

/// Once a commit has this many input files, no further partitions are added to it.
const COMMIT_FILES_MAX: usize = 2048;

/// Limit on a table's deleted rows, which writers and readers hold in memory. Above the limit, the
/// file with the most deletes is rewritten.
const DELETES_MAX: usize = 2_000_000;

/// Merges at most one group of small files per partition, and drops deleted rows. Call it
/// repeatedly until it returns `None`.
///
/// # Errors
/// Fails if a file cannot be read or written.
pub async fn merge_files(
    files: &dyn FileIo,
    table: &TableMetadata,
    limits: &MaintenanceLimits,
    seed: u128,
    now_ms: i64,
) -> Result<Option<Commit>, Error> {
    let mut names = NameGenerator::new(&table.location, seed);
    let schema = table.check_writable()?.0;
    let mut builder = SnapshotBuilder::begin(files, table, schema, &mut names).await?;
    let live = builder.live_files().await?;
    let (data, mut delete_files): (Vec<&LiveFile>, Vec<_>) =
        live.iter().partition(|live| live.file.content == DATA);
    // If any other kind of delete file exists, merging would resurrect rows that another program
    // has deleted.
    let is_plain = |live: &&LiveFile| {
        live.file.content == POSITION_DELETES
            && live.file.format.eq_ignore_ascii_case("parquet")
            && !live.is_foreign
    };
    if !delete_files.iter().all(is_plain) {
        return Ok(None);
    }
    let mut deletes = PositionDeletes::read(files, &live).await?;
    let groups = choose_groups(data, &deletes, limits);
    let mut changed: BTreeSet<&Partition> = groups.keys().copied().collect();
    let crowded = by_partition(delete_files.iter().copied())
        .into_iter()
        .filter(|(_, files)| files.len() >= limits.files_per_merge.max(2));
    changed.extend(crowded.map(|(partition, _)| partition));
    if changed.is_empty() {
        return Ok(None);
    }

    let mut merged = Vec::new();
    for (partition, group) in &groups {
        let location = builder.names().location("data", DATA_FILE_SUFFIX);
        let open = OpenFile::new(location, &schema.fields, (*partition).clone())?;
        merged.extend(merge(files, group, &schema.fields, &deletes, open).await?);
    }
    let replaced: Vec<&LiveFile> = groups.into_values().flatten().collect();
    replaced.iter().for_each(|live| deletes.remove(&live.file.location));
    builder.remove(&replaced).await?;
    builder.add(&merged).await?;

    delete_files.retain(|live| changed.contains(&live.file.partition));
    deletes.retain(|partition| changed.contains(partition));
    builder.remove(&delete_files).await?;
    let left = deletes.write(files, builder.names()).await?;
    builder.add(&left).await?;
    builder.finish("replace", table.progress().as_ref(), now_ms).await.map(Some)
}

/// Writes a group's surviving rows to a single file.
async fn merge(
    files: &dyn FileIo,
    group: &[&LiveFile],
    columns: &[Field],
    deletes: &PositionDeletes,
    mut merged: OpenFile,
) -> Result<Option<DataFile>, Error> {
    for LiveFile { file, .. } in group.iter().copied() {
        let deleted = deletes.positions(&file.location);
        let mut position = 0;
        data_file::read(&file.location, files.read(&file.location).await?, columns, |row| {
            let is_deleted = deleted.binary_search(&position).is_ok();
            position += 1;
            if is_deleted { Ok(()) } else { merged.push(&row) }
        })?;
        if position != file.rows {
            return Err(Error::invalid(
                &file.location,
                "its row count differs from its manifest entry",
            ));
        }
    }
    merged.write(files).await
}

type Groups<'a> = BTreeMap<&'a Partition, Vec<&'a LiveFile>>;

fn by_partition<'a>(files: impl IntoIterator<Item = &'a LiveFile>) -> Groups<'a> {
    let mut groups = Groups::new();
    for live in files {
        groups.entry(&live.file.partition).or_default().push(live);
    }
    groups
}

/// Chooses the groups to merge in a commit. Each group becomes one file.
fn choose_groups<'a>(
    mut data: Vec<&'a LiveFile>,
    deletes: &PositionDeletes,
    limits: &MaintenanceLimits,
) -> Groups<'a> {
    data.retain(|live| live.file.location.ends_with(DATA_FILE_SUFFIX) && !live.is_foreign);
    data.sort_by_key(|live| live.sequence_number);
    let mut groups = Groups::new();
    let mut total_bytes = 0;
    let mut total_files = 0;
    for (partition, files) in by_partition(data.iter().copied()) {
        let group = choose(&files, deletes, limits);
        if group.is_empty() {
            continue;
        }
        total_bytes += group.iter().map(|live| bytes(live)).sum::<u64>();
        total_files += group.len();
        groups.insert(partition, group);
        if total_bytes >= limits.file_bytes || total_files >= COMMIT_FILES_MAX {
            break;
        }
    }
    if groups.is_empty() && deletes.count() > DELETES_MAX {
        let deleted = |live: &&LiveFile| deletes.positions(&live.file.location).len();
        let most = data.into_iter().max_by_key(deleted);
        return by_partition(most.filter(|live| deleted(live) > 0));
    }
    groups
}

/// Chooses which of a partition's files to merge, oldest first.
fn choose<'a>(
    data: &[&'a LiveFile],
    deletes: &PositionDeletes,
    limits: &MaintenanceLimits,
) -> Vec<&'a LiveFile> {
    let deleted = |live: &LiveFile| deletes.positions(&live.file.location).len();
    let count_min = limits.files_per_merge.max(2);

    // Tier 0 holds the largest of the undersized files.
    let mut tiers = BTreeMap::<u32, Vec<&LiveFile>>::new();
    for live in data.iter().copied().filter(|live| bytes(live) <= limits.file_bytes / 2) {
        let tier = (limits.file_bytes / bytes(live)).ilog(count_min as u64);
        tiers.entry(tier).or_default().push(live);
    }
    let is_due = |tier: &Vec<&LiveFile>| {
        tier.len() >= count_min
            || tier.iter().map(|live| bytes(live)).sum::<u64>() >= limits.file_bytes
    };
    if let Some(tier) = tiers.into_values().rfind(is_due) {
        return take_fitting(tier, limits);
    }
    let is_sparse =
        |live: &&LiveFile| deleted(live) > 0 && deleted(live) as i64 >= live.file.rows / 3;
    take_fitting(data.iter().copied().filter(is_sparse).collect(), limits)
}

/// Returns the leading files that fit into one merged file, and always at least one.
fn take_fitting<'a>(files: Vec<&'a LiveFile>, limits: &MaintenanceLimits) -> Vec<&'a LiveFile> {
    let mut sum = 0_u64;
    let fits = |live: &&LiveFile| {
        let is_first = sum == 0;
        sum = sum.saturating_add(bytes(live));
        is_first || sum <= limits.file_bytes
    };
    files.into_iter().take(GROUP_FILES_MAX).take_while(fits).collect()
}

fn bytes(live: &LiveFile) -> u64 {
    live.file.bytes.unsigned_abs().max(1)
}
