//! Crash-safe replacement of segments with a compacted segment.
//!
//! The directory is synced after each of these steps:
//!
//! 1. The new segment is written with the suffix `.cleaned`, and its indexes are renamed to `.swap`.
//! 2. Its `.log` file is renamed to `.swap`. This is the commit point: after it, crash recovery
//!    completes the replacement.
//! 3. The old segments are renamed to `.deleted`.
//! 4. The `.swap` suffix is removed.
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use ottla_world::Disk;

use crate::error::{Error, Result};
use crate::names::{CLEANED_SUFFIX, FileKind, SWAP_SUFFIX, with_suffix};
use crate::segment::{LazyFile, Scan, SegmentLocation};

/// Changes the suffix of a file.
pub(crate) fn rename(disk: &dyn Disk, path: &Path, [from, to]: [&str; 2]) -> Result<()> {
    let old = with_suffix(path, from);
    disk.rename(&old, &with_suffix(path, to)).map_err(Error::io("rename", &old))
}

/// Like [`rename`], but returns false if the file does not exist.
pub(crate) fn rename_if_present(disk: &dyn Disk, path: &Path, suffixes: [&str; 2]) -> Result<bool> {
    match rename(disk, path, suffixes) {
        Err(Error::Io { cause, .. }) if cause.kind() == ErrorKind::NotFound => Ok(false),
        renamed => renamed.map(|()| true),
    }
}

/// Changes the suffix of a segment's indexes.
pub(crate) fn rename_indexes(
    disk: &dyn Disk,
    directory: &Path,
    base_offset: i64,
    suffixes: [&str; 2],
) -> Result<()> {
    for kind in [FileKind::OffsetIndex, FileKind::TimeIndex, FileKind::TransactionIndex] {
        rename_if_present(disk, &kind.path(directory, base_offset), suffixes)?;
    }
    Ok(())
}

pub(crate) fn sync_directory(disk: &dyn Disk, directory: &Path) -> Result<()> {
    disk.sync_dir(directory).map_err(Error::io("sync", directory))
}

/// Removes the files of swaps that were never committed. A leftover `.cleaned` file would make
/// recovery discard a later swap, even after its old segments are gone.
pub(super) fn remove_uncommitted(disk: &dyn Disk, directory: &Path) -> Result<()> {
    let entries = disk.read_dir(directory).map_err(Error::io("list", directory))?;
    let files = |suffix: &'static str| {
        entries.iter().filter_map(move |entry| FileKind::parse(entry.name.strip_suffix(suffix)?))
    };
    if files(SWAP_SUFFIX).any(|file| is_records(&file)) {
        // The log went offline during a swap, which the next startup completes.
        return Ok(());
    }
    for suffix in [SWAP_SUFFIX, CLEANED_SUFFIX] {
        // After a crash, `.swap` indexes must be either complete or accompanied by `.cleaned`.
        if files(suffix).next().is_some() {
            sync_directory(disk, directory)?;
        }
        for (base_offset, kind) in files(suffix) {
            remove(disk, &with_suffix(&kind.path(directory, base_offset), suffix))?;
        }
    }
    Ok(())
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
        sync_directory(disk.as_ref(), directory)?;
    }
    for (base_offset, _) in swapped.iter().copied().filter(is_records) {
        let end = end_of(LazyFile::new(&swapping, base_offset, FileKind::Records), base_offset)?;
        tracing::info!(directory = %directory.display(), base_offset, end, "finishing an interrupted compaction");
        for replaced in segments.iter().filter(|base| (base_offset..end).contains(*base)) {
            for kind in FileKind::SEGMENT {
                remove(disk.as_ref(), &kind.path(directory, *replaced))?;
            }
        }
        let transactions = (base_offset, FileKind::TransactionIndex);
        if !segments.contains(&base_offset)
            && parsed("").contains(&transactions)
            && !swapped.contains(&transactions)
        {
            // That index may be the old or the new segment's. A missing offset index makes the log
            // rebuild all of them.
            let path = FileKind::OffsetIndex.path(directory, base_offset);
            remove(disk.as_ref(), &with_suffix(&path, SWAP_SUFFIX))?;
            remove(disk.as_ref(), &path)?;
        }
        sync_directory(disk.as_ref(), directory)?;
        rename_indexes(disk.as_ref(), directory, base_offset, [SWAP_SUFFIX, ""])?;
        sync_directory(disk.as_ref(), directory)?;
        rename(disk.as_ref(), &FileKind::Records.path(directory, base_offset), [SWAP_SUFFIX, ""])?;
        sync_directory(disk.as_ref(), directory)?;
    }
    for (base_offset, kind) in swapped.into_iter().filter(|swapped| !is_records(swapped)) {
        let path = kind.path(directory, base_offset);
        let left = with_suffix(&path, SWAP_SUFFIX);
        let exists = |path: &Path| disk.exists(path).map_err(Error::io("stat", path));
        if !exists(&left)? {
            continue;
        }
        // The `.log` file's new name may have reached the disk before those of the indexes.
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

pub(super) fn remove(disk: &dyn Disk, path: &Path) -> Result<()> {
    match disk.remove_file(path) {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(Error::io("remove", path)(error)),
    }
}
