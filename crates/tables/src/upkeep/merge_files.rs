//! Fewer and larger files, without the rows that are deleted.
//!
//! Files are merged with those of about their size, so a row is written a few times in all, not once for each commit. Files of
//! other programs are left alone: they may have what is not read here.

use std::collections::BTreeMap;

use super::Limits;
use crate::data_file::{self, OWN_SUFFIX, OpenFile};
use crate::deletes::Deletes;
use crate::error::Error;
use crate::files::{Files, Names};
use crate::manifest::{DATA, POSITION_DELETES};
use crate::metadata::{Commit, TableMetadata};
use crate::progress::Progress;
use crate::snapshot::{Draft, Live};

/// Files that one commit merges.
const GROUP_FILES_MAX: usize = 256;

/// Deleted rows of a table, which writers and readers hold in memory. Beyond it, the file with the most is written again.
const DELETES_MAX: usize = 2_000_000;

/// Merges one group of small files, and drops deleted rows. Call again while it gives a commit.
///
/// # Errors
/// A file cannot be read or written.
pub async fn merge_files(
    files: &dyn Files,
    table: &TableMetadata,
    limits: &Limits,
    seed: u128,
    now_ms: i64,
) -> Result<Option<Commit>, Error> {
    let (mut names, schema) = (Names::new(&table.location, seed), table.writable()?.0);
    let mut draft = Draft::begin(files, table, schema, &mut names).await?;
    let live = draft.live().await?;
    let (data, delete_files): (Vec<&Live>, Vec<_>) =
        live.iter().partition(|live| live.file.content == DATA);
    // Rows that another program has deleted in another way would come back.
    let is_plain = |live: &&Live| {
        live.file.content == POSITION_DELETES
            && live.file.format.eq_ignore_ascii_case("parquet")
            && !live.is_partitioned
    };
    if !delete_files.iter().all(is_plain) {
        return Ok(None);
    }
    let mut deletes = Deletes::read(files, &live).await?;
    let group = choose(data, &deletes, limits);
    if group.is_empty() && delete_files.len() < limits.files_per_merge.max(2) {
        return Ok(None);
    }

    let mut merged = OpenFile::new(draft.names().location("data", OWN_SUFFIX), &schema.fields)?;
    for Live { file, .. } in group.iter().copied() {
        let (deleted, mut position) = (deletes.of(&file.location), 0);
        data_file::read(
            &file.location,
            files.read(&file.location).await?,
            &schema.fields,
            |row| {
                let is_deleted = deleted.binary_search(&position).is_ok();
                position += 1;
                if is_deleted { Ok(()) } else { merged.push(&row) }
            },
        )?;
        if position != file.rows {
            return Err(Error::invalid(&file.location, "its manifest counts other rows"));
        }
        deletes.remove(&file.location);
    }
    draft.remove(&group).await?;
    draft.add(merged.write(files).await?.as_slice()).await?;
    draft.remove(&delete_files).await?;
    let left = deletes.write(files, draft.names()).await?;
    draft.add(left.as_slice()).await?;
    draft.finish("replace", Progress::of(table).as_ref(), now_ms).await.map(Some)
}

/// The files to write as one, oldest first.
fn choose<'a>(mut data: Vec<&'a Live>, deletes: &Deletes, limits: &Limits) -> Vec<&'a Live> {
    data.retain(|live| live.file.location.ends_with(OWN_SUFFIX) && !live.is_partitioned);
    data.sort_by_key(|live| live.sequence_number);
    let deleted = |live: &Live| deletes.of(&live.file.location).len();
    let count_min = limits.files_per_merge.max(2);

    // Tier 0 has the largest files that are not large enough.
    let mut tiers = BTreeMap::<u32, Vec<&Live>>::new();
    for live in data.iter().copied().filter(|live| bytes(live) <= limits.file_bytes / 2) {
        let tier = (limits.file_bytes / bytes(live)).ilog(count_min as u64);
        tiers.entry(tier).or_default().push(live);
    }
    let is_due = |tier: &Vec<&Live>| {
        tier.len() >= count_min
            || tier.iter().map(|live| bytes(live)).sum::<u64>() >= limits.file_bytes
    };
    if let Some(tier) = tiers.into_values().rfind(is_due) {
        return fitting(tier, limits);
    }
    let is_hollow = |live: &&Live| deleted(live) > 0 && deleted(live) as i64 >= live.file.rows / 3;
    let hollow: Vec<_> = data.iter().copied().filter(is_hollow).collect();
    if hollow.is_empty() && deletes.count() > DELETES_MAX {
        let most = data.into_iter().max_by_key(|live| deleted(live));
        return Vec::from_iter(most.filter(|live| deleted(live) > 0));
    }
    fitting(hollow, limits)
}

/// The first files that make one together, and at least one.
fn fitting<'a>(files: Vec<&'a Live>, limits: &Limits) -> Vec<&'a Live> {
    let mut sum = 0_u64;
    let fits = |live: &&Live| {
        let is_first = sum == 0;
        sum = sum.saturating_add(bytes(live));
        is_first || sum <= limits.file_bytes
    };
    files.into_iter().take(GROUP_FILES_MAX).take_while(fits).collect()
}

fn bytes(live: &Live) -> u64 {
    live.file.bytes.unsigned_abs().max(1)
}
