//! Damages the synced files of a stopped node, and restores them as an operator would.

use std::cmp::Ordering;
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};

use ottla_sim_support::SimRng;
use ottla_wire::records::{BatchHeader, BatchView};
use ottla_world::disk::{read_file, write_all_at};
use ottla_world::memory::MemoryDisk;
use ottla_world::{Disk as _, OpenMode};

use crate::exemptions::Exemption;
use crate::{coverage, trace};

/// The positions of the lowest bytes of the header fields that the checksum does not cover.
const BASE_OFFSET_BYTE: usize = 7;
const LEADER_EPOCH_BYTE: usize = 15;

/// A segment in which one bit was flipped, and the operator's backup of it.
pub(crate) struct FlippedBit {
    path: PathBuf,
    backup: Vec<u8>,
    position: usize,
    mask: u8,
}

/// A batch and its place on the disk.
struct StoredBatch<'a> {
    segment: &'a Path,
    position: usize,
    header: BatchHeader,
}

/// Deletes the offset and time indexes of all logs in the directory.
pub(super) fn remove_indexes(disk: &MemoryDisk, directory: &Path) -> io::Result<()> {
    for log in logs(disk, directory)? {
        for segment in segments(disk, &log)? {
            remove_indexes_of(disk, &segment)?;
        }
    }
    Ok(())
}

/// Flips one bit in most logs of the directory, and deletes the indexes of some of those segments.
pub(super) fn flip_bits(
    disk: &MemoryDisk,
    directory: &Path,
    rng: &SimRng,
) -> io::Result<Vec<FlippedBit>> {
    let mut flipped = Vec::new();
    for log in logs(disk, directory)? {
        let segments = segments(disk, &log)?;
        let mut batches = Vec::new();
        for segment in &segments {
            batches.extend(read_batches(segment, &read_file(disk, segment, u64::MAX)?));
        }
        // A higher offset or epoch in the last batch would be indistinguishable from a valid one.
        let candidates = batches.len().saturating_sub(1) as u64;
        if candidates == 0 || rng.one_in(4) {
            continue;
        }
        // Of two batches, prefer the one with more records, whose offsets can overlap with others.
        let [first, second] = [(); 2].map(|()| &batches[rng.below(candidates) as usize]);
        let batch = if first.header.count > second.header.count { first } else { second };
        let bit = FlippedBit::choose(disk, batch, rng)?;
        if Exemption::BatchMovedIntoGap.applies_if(bit.moves_into_gap(batch, &batches)) {
            continue;
        }
        write(disk, &bit.path, &bit.damaged())?;
        let loses_indexes = rng.one_in(2);
        if loses_indexes {
            remove_indexes_of(disk, &bit.path)?;
        }
        coverage::hit("bit flipped");
        trace::event(format_args!(
            "{}: byte {} of the batch at offset {} is flipped by {:#x}, loses_indexes={loses_indexes}",
            bit.path.display(),
            bit.position - batch.position,
            batch.header.base_offset,
            bit.mask
        ));
        flipped.push(bit);
    }
    Ok(flipped)
}

impl FlippedBit {
    fn choose(disk: &MemoryDisk, batch: &StoredBatch, rng: &SimRng) -> io::Result<Self> {
        let any_byte = rng.below(batch.header.size() as u64) as usize;
        let byte = rng.pick(&[BASE_OFFSET_BYTE, BASE_OFFSET_BYTE, LEADER_EPOCH_BYTE, any_byte]);
        Ok(Self {
            path: batch.segment.to_owned(),
            backup: read_file(disk, batch.segment, u64::MAX)?,
            position: batch.position + byte,
            mask: 1 << rng.below(rng.pick(&[2, 8])),
        })
    }

    /// Returns true if the bit changes the batch's offsets but keeps it between its neighbors.
    fn moves_into_gap(&self, batch: &StoredBatch, log: &[StoredBatch]) -> bool {
        let header = &batch.header;
        let first = header.base_offset ^ i64::from(self.mask);
        let last = first + i64::from(header.last_offset_delta);
        let keeps_order =
            |other: &StoredBatch| match other.header.base_offset.cmp(&header.base_offset) {
                Ordering::Less => other.header.last_offset() < first,
                Ordering::Equal => true,
                Ordering::Greater => last < other.header.base_offset,
            };
        self.position == batch.position + BASE_OFFSET_BYTE
            && *batch.segment <= *self.path.with_file_name(format!("{first:020}.log"))
            && log.iter().all(keeps_order)
    }

    fn damaged(&self) -> Vec<u8> {
        let mut bytes = self.backup.clone();
        bytes[self.position] ^= self.mask;
        bytes
    }

    /// Restores the segment from the backup, unless the node has deleted or replaced its records.
    pub(super) fn restore(&self, disk: &MemoryDisk) -> io::Result<()> {
        if !disk.exists(&self.path)? {
            return Ok(());
        }
        let current = read_file(disk, &self.path, u64::MAX)?;
        let damaged = self.damaged();
        let was_cut = damaged.starts_with(&current) && !self.is_overlapped(disk)?;
        let has_flipped_bit = current.starts_with(&damaged[..=self.position]);
        if was_cut || has_flipped_bit {
            trace::event(format_args!("{} is restored", self.path.display()));
            // Records that were appended in the meantime stay.
            let len = if was_cut { self.backup.len() } else { self.position + 1 };
            write(disk, &self.path, &self.backup[..len])?;
            remove_indexes_of(disk, &self.path)?;
        }
        Ok(())
    }

    /// Returns true if a later segment begins within the offsets of the backup.
    fn is_overlapped(&self, disk: &MemoryDisk) -> io::Result<bool> {
        let batches = read_batches(&self.path, &self.backup);
        let end = batches.last().expect("the segment has a batch").header.next_offset();
        let next = self.path.with_file_name(format!("{end:020}.log"));
        let log = self.path.parent().expect("a segment is in a directory");
        Ok(segments(disk, log)?.iter().any(|other| self.path < *other && *other < next))
    }
}

/// Lists the directories of the current partition logs.
fn logs(disk: &MemoryDisk, directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut entries = disk.read_dir(directory)?;
    entries.retain(|entry| {
        entry.is_dir && !entry.name.contains('.') && !entry.name.starts_with("__cluster_metadata")
    });
    Ok(entries.iter().map(|entry| directory.join(&entry.name)).collect())
}

fn segments(disk: &MemoryDisk, log: &Path) -> io::Result<Vec<PathBuf>> {
    let paths = disk.read_dir(log)?.into_iter().map(|entry| log.join(entry.name));
    Ok(paths.filter(|path| path.extension().is_some_and(|it| it == "log")).collect())
}

fn read_batches<'a>(segment: &'a Path, bytes: &[u8]) -> Vec<StoredBatch<'a>> {
    let mut batches = Vec::new();
    let mut position = 0;
    while let Ok(batch) = BatchView::first(&bytes[position..]) {
        batches.push(StoredBatch { segment, position, header: *batch.header() });
        position += batch.size();
    }
    batches
}

fn remove_indexes_of(disk: &MemoryDisk, segment: &Path) -> io::Result<()> {
    for index in ["index", "timeindex"].map(|extension| segment.with_extension(extension)) {
        if disk.exists(&index)? {
            disk.remove_file(&index)?;
        }
    }
    disk.sync_dir(segment.parent().expect("a segment is in a directory"))
}

/// Overwrites the start of the file.
fn write(disk: &MemoryDisk, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let file = disk.open(path, OpenMode::Write)?;
    write_all_at(file.as_ref(), &mut [IoSlice::new(bytes)], 0)?;
    file.sync_data()
}
