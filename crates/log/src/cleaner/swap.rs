//! Crash-safe replacement of segments with a compacted segment.
//!
//! The new segment is written with the suffix `.cleaned` and synced. The log then renames it to
//! `.swap` under its lock. The `.log` file is renamed last, and that rename is the commit point:
//! after it, crash recovery completes the replacement. Finally, the old segments are deleted and the
//! `.swap` suffix is removed.
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use ottla_world::Disk;

use crate::error::{Error, Result};
use crate::names::{CLEANED_SUFFIX, FileKind, SWAP_SUFFIX, with_suffix};
use crate::segment::{LazyFile, Scan, SegmentLocation};

/// Changes the suffix of a segment's files, skipping missing files. The `.log` file is renamed
/// last, with a directory sync before and after.
pub(crate) fn rename_all(
    disk: &dyn Disk,
    directory: &Path,
    base_offset: i64,
    [from, to]: [&str; 2],
) -> Result<()> {
    let others = [FileKind::OffsetIndex, FileKind::TimeIndex, FileKind::TransactionIndex];
    for kind in others.into_iter().chain([FileKind::Records]) {
        if kind == FileKind::Records {
            disk.sync_dir(directory).map_err(Error::io("sync", directory))?;
        }
        let path = kind.path(directory, base_offset);
        let old = with_suffix(&path, from);
        match disk.rename(&old, &with_suffix(&path, to)) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                return Err(Error::io("rename", &old)(error));
            }
            _ => {}
        }
    }
    disk.sync_dir(directory).map_err(Error::io("sync", directory))
}

/// Deletes a compacted segment that will not be installed. The `.log` file is deleted first, so a
/// crash cannot leave a segment that looks complete.
pub(crate) fn discard(
    disk: &dyn Disk,
    directory: &Path,
    base_offset: i64,
    suffix: &str,
) -> Result<()> {
    let others = [FileKind::OffsetIndex, FileKind::TimeIndex, FileKind::TransactionIndex];
    for kind in [FileKind::Records].into_iter().chain(others) {
        remove(disk, &with_suffix(&kind.path(directory, base_offset), suffix))?;
    }
    Ok(())
}

/// Completes a swap that a crash interrupted. A `.log.swap` file is complete and replaces the
/// segments that it covers. The index files of a committed swap are renamed too, and the `.swap`
/// files of an uncommitted swap are deleted.
pub(crate) fn complete_swap(location: &SegmentLocation, names: &[String]) -> Result<()> {
    let SegmentLocation { disk, directory, .. } = location;
    let swapping = Arc::new(SegmentLocation {
        disk: Arc::clone(disk),
        descriptors: Arc::clone(&location.descriptors),
        directory: directory.clone(),
        suffix: SWAP_SUFFIX,
        truncations: 0.into(),
    });
    let parsed = |suffix: &str| -> Vec<(i64, FileKind)> {
        names.iter().filter_map(|name| FileKind::parse(name.strip_suffix(suffix)?)).collect()
    };
    let segments: Vec<i64> =
        parsed("").into_iter().filter(is_records).map(|(base, _)| base).collect();
    // Kafka renames multiple new segments in descending order, and none is valid until all are
    // renamed.
    let first_unready = parsed(CLEANED_SUFFIX).into_iter().map(|(base, _)| base).min();
    let is_incomplete =
        |(base, _): &(i64, FileKind)| first_unready.is_some_and(|first| *base >= first);
    let (incomplete, swapped): (Vec<_>, Vec<_>) =
        parsed(SWAP_SUFFIX).into_iter().partition(is_incomplete);
    for (base_offset, kind) in incomplete {
        remove(disk.as_ref(), &with_suffix(&kind.path(directory, base_offset), SWAP_SUFFIX))?;
    }
    for (base_offset, _) in swapped.iter().copied().filter(is_records) {
        let end = end_of(LazyFile::new(&swapping, base_offset, FileKind::Records), base_offset)?;
        tracing::info!(directory = %directory.display(), base_offset, end, "finishing an interrupted compaction");
        for replaced in segments.iter().filter(|base| (base_offset..end).contains(*base)) {
            for kind in FileKind::SEGMENT {
                remove(disk.as_ref(), &kind.path(directory, *replaced))?;
            }
        }
        rename_all(disk.as_ref(), directory, base_offset, [SWAP_SUFFIX, ""])?;
    }
    for (base_offset, kind) in swapped.into_iter().filter(|swapped| !is_records(swapped)) {
        let path = kind.path(directory, base_offset);
        let left = with_suffix(&path, SWAP_SUFFIX);
        let exists = |path: &Path| disk.exists(path).map_err(Error::io("stat", path));
        if !exists(&left)? {
            continue;
        }
        // Kafka renames the `.log` file first and may have crashed before renaming the indexes.
        if segments.contains(&base_offset) && !exists(&path)? {
            disk.rename(&left, &path).map_err(Error::io("rename", &left))?;
        } else {
            remove(disk.as_ref(), &left)?;
        }
    }
    Ok(())
}

fn is_records((_, kind): &(i64, FileKind)) -> bool {
    *kind == FileKind::Records
}

/// Returns the offset after the last record in a complete `.log` file.
fn end_of(records: LazyFile, base_offset: i64) -> Result<i64> {
    let mut end = base_offset + 1;
    let mut scan = Scan::headers(&records, 0, records.len()?);
    while let Some(located) = scan.next()? {
        end = located.header.next_offset();
    }
    Ok(end)
}

fn remove(disk: &dyn Disk, path: &Path) -> Result<()> {
    match disk.remove_file(path) {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(Error::io("remove", path)(error)),
    }
}
