//! The leader epoch cache and its file, `leader-epoch-checkpoint`.
//!
//! Epochs and start offsets are both ascending. The file can be rebuilt from the batches after the
//! recovery point, so it is synced only before the recovery point advances. A tiered log's file
//! cannot be rebuilt from local batches, so it is synced on every change.
use std::io::ErrorKind;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_ids::LeaderEpoch;
use ottla_wire::records::BatchHeader;
use ottla_world::{Disk, lines};

use crate::checkpoint::{Durability, read_lines, write_lines};
use crate::error::{Error, Result};

/// The file's name in the log's directory.
pub(crate) const EPOCHS_FILE: &str = "leader-epoch-checkpoint";

/// The end of a leader epoch in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochEnd {
    /// The largest epoch in the log that is less than or equal to the requested epoch.
    pub leader_epoch: LeaderEpoch,
    /// The offset after its last record.
    pub end_offset: i64,
}

/// A leader epoch and the offset of its first record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochStart {
    /// Leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// Offset of its first record.
    pub start_offset: i64,
}

impl EpochStart {
    /// Formats entries as the contents of a `leader-epoch-checkpoint` file.
    pub fn checkpoint_text(entries: &[EpochStart]) -> String {
        lines::text(entries.iter().map(EpochStart::line))
    }

    /// Parses the contents of a checkpoint. Returns `None` if it is incomplete or not in ascending
    /// order.
    pub fn parse_checkpoint(text: &[u8]) -> Option<Vec<EpochStart>> {
        let mut lines = std::str::from_utf8(text).ok()?.strip_prefix("0\n")?.lines();
        let count: usize = lines.next()?.parse().ok()?;
        let entries: Vec<EpochStart> = lines.map(EpochStart::parse_line).collect::<Option<_>>()?;
        let ascends = entries.is_sorted_by(EpochStart::precedes);
        (entries.len() == count && ascends).then_some(entries)
    }

    pub(crate) fn precedes(&self, next: &EpochStart) -> bool {
        self.leader_epoch < next.leader_epoch && self.start_offset <= next.start_offset
    }

    fn line(&self) -> String {
        format!("{} {}", self.leader_epoch, self.start_offset)
    }

    fn parse_line(line: &str) -> Option<EpochStart> {
        let (epoch, offset) = line.split_once(' ')?;
        Some(EpochStart { leader_epoch: epoch.parse().ok()?, start_offset: offset.parse().ok()? })
    }
}

/// Returns the epochs that overlap `offsets`, with their start offsets clamped to that range.
pub(crate) fn epochs_within(entries: &[EpochStart], offsets: Range<i64>) -> Vec<EpochStart> {
    let after = entries.partition_point(|entry| entry.start_offset <= offsets.start);
    (entries[after.saturating_sub(1)..].iter())
        .map(|entry| EpochStart { start_offset: entry.start_offset.max(offsets.start), ..*entry })
        .take_while(|entry| entry.start_offset < offsets.end)
        .collect()
}

/// Returns the epoch that `entries` list for a batch, if its header has a different one. The batch's
/// checksum does not cover that field.
pub(crate) fn contradicting_epoch(
    entries: &[EpochStart],
    header: &BatchHeader,
) -> Option<LeaderEpoch> {
    let stored = LeaderEpoch(header.partition_leader_epoch);
    let after = entries.partition_point(|entry| entry.start_offset <= header.last_offset());
    let listed = entries[..after].last()?.leader_epoch;
    // A message in an old format has no epoch.
    (stored != listed && stored != LeaderEpoch::NONE).then_some(listed)
}

/// A log's leader epochs, in order.
#[derive(Debug)]
pub(crate) struct LeaderEpochs {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    entries: Vec<EpochStart>,
    /// The file may not have reached the disk yet.
    unsynced: bool,
    /// True if a change has not been written yet: an epoch without records, or a truncation on a
    /// full disk.
    unwritten: bool,
    /// True if the epochs cannot be rebuilt from local records.
    is_irreplaceable: bool,
}

impl LeaderEpochs {
    /// Reads the file in a log's directory.
    pub(crate) fn open(disk: Arc<dyn Disk>, directory: &Path) -> Result<LeaderEpochs> {
        let path = directory.join(EPOCHS_FILE);
        let entries = read_lines(disk.as_ref(), &path, EpochStart::parse_line)?;
        if !entries.is_sorted_by(EpochStart::precedes) {
            return Err(Error::corrupt(&path, "its entries are out of order"));
        }
        Ok(LeaderEpochs {
            disk,
            path,
            entries,
            unsynced: false,
            unwritten: false,
            is_irreplaceable: false,
        })
    }

    /// Creates an empty cache, ignoring the file.
    pub(crate) fn empty(disk: Arc<dyn Disk>, directory: &Path) -> LeaderEpochs {
        let path = directory.join(EPOCHS_FILE);
        LeaderEpochs {
            disk,
            path,
            entries: Vec::new(),
            unsynced: true,
            unwritten: false,
            is_irreplaceable: false,
        }
    }

    /// Sets whether the file is synced on every change.
    pub(crate) fn set_irreplaceable(&mut self, is_irreplaceable: bool) {
        self.is_irreplaceable = is_irreplaceable;
    }

    pub(crate) fn entries(&self) -> &[EpochStart] {
        &self.entries
    }

    pub(crate) fn latest(&self) -> Option<EpochStart> {
        self.entries.last().copied()
    }

    pub(crate) fn earliest(&self) -> Option<EpochStart> {
        self.entries.first().copied()
    }

    /// Records that `leader_epoch` starts at `start_offset`. Conflicting entries are removed,
    /// because their records were truncated.
    pub(crate) fn assign(&mut self, leader_epoch: LeaderEpoch, start_offset: i64) -> Result<()> {
        self.assign_in_memory(leader_epoch, start_offset);
        self.write_pending()
    }

    /// Adds an epoch that has no records yet, in memory only. The file is written with the epoch's
    /// first records or before the next sync, so a node with thousands of logs writes none of these
    /// files at startup.
    pub(crate) fn assign_in_memory(&mut self, leader_epoch: LeaderEpoch, start_offset: i64) {
        if let Some(latest) = self.latest()
            && latest.leader_epoch == leader_epoch
            && latest.start_offset <= start_offset
        {
            return;
        }
        let contradicted = |entry: &EpochStart| {
            entry.leader_epoch >= leader_epoch || entry.start_offset >= start_offset
        };
        while self.entries.last().is_some_and(contradicted) {
            self.entries.pop();
        }
        self.entries.push(EpochStart { leader_epoch, start_offset });
        self.unwritten = true;
    }

    /// Prepends epochs that precede the cached epochs. The first start offset is capped at
    /// `start_max`.
    pub(crate) fn prepend(&mut self, earlier: &[EpochStart], start_max: i64) -> Result<()> {
        for entry in earlier.iter().rev() {
            match self.entries.first().copied() {
                Some(first) if entry.start_offset >= first.start_offset => {}
                Some(first) if entry.leader_epoch > first.leader_epoch => {}
                Some(first) if entry.leader_epoch == first.leader_epoch => self.entries[0] = *entry,
                _ => self.entries.insert(0, *entry),
            }
        }
        if let Some(first) = self.entries.first_mut() {
            first.start_offset = first.start_offset.min(start_max);
        }
        self.write_unless_full()
    }

    /// Writes the file if it lacks an announced epoch.
    pub(crate) fn write_pending(&mut self) -> Result<()> {
        if self.unwritten { self.write() } else { Ok(()) }
    }

    /// Like `write_pending`, but tolerates a full disk.
    pub(crate) fn write_pending_unless_full(&mut self) -> Result<()> {
        if self.unwritten { self.write_unless_full() } else { Ok(()) }
    }

    /// Rewrites the file with the current entries.
    pub(crate) fn rewrite(&mut self) -> Result<()> {
        if self.entries.is_empty() { Ok(()) } else { self.write() }
    }

    /// Returns the end of `leader_epoch` in a log whose end offset is `log_end`.
    pub(crate) fn end_of(&self, leader_epoch: LeaderEpoch, log_end: i64) -> Option<EpochEnd> {
        // As in Kafka, -1 is the undefined epoch, and lower values precede every epoch.
        if leader_epoch == LeaderEpoch::NONE {
            return None;
        }
        if self.latest().is_some_and(|latest| latest.leader_epoch == leader_epoch) {
            return Some(EpochEnd { leader_epoch, end_offset: log_end });
        }
        let after = self.entries.partition_point(|entry| entry.leader_epoch <= leader_epoch);
        let end_offset = self.entries.get(after)?.start_offset;
        let known = after.checked_sub(1).map(|index| self.entries[index].leader_epoch);
        Some(EpochEnd { leader_epoch: known.unwrap_or(leader_epoch), end_offset })
    }

    /// Returns the leader epoch in which `offset` was written.
    pub(crate) fn epoch_of(&self, offset: i64) -> Option<LeaderEpoch> {
        let after = self.entries.partition_point(|entry| entry.start_offset <= offset);
        after.checked_sub(1).map(|index| self.entries[index].leader_epoch)
    }

    /// Drops epochs that start at `log_end` or later.
    pub(crate) fn truncate_from_end(&mut self, log_end: i64) -> Result<()> {
        let kept = self.entries.partition_point(|entry| entry.start_offset < log_end);
        if kept == self.entries.len() {
            return Ok(());
        }
        self.entries.truncate(kept);
        self.write_unless_full()
    }

    /// Drops epochs that end at `log_start` or before; the epoch that contains `log_start` now starts at
    /// `log_start`.
    pub(crate) fn truncate_from_start(&mut self, log_start: i64) -> Result<()> {
        let after = self.entries.partition_point(|entry| entry.start_offset <= log_start);
        let Some(holding) = after.checked_sub(1) else { return Ok(()) };
        if holding == 0 && self.entries[0].start_offset == log_start {
            return Ok(());
        }
        self.entries.drain(..holding);
        self.entries[0].start_offset = log_start;
        self.write_unless_full()
    }

    /// Writes the file unless the disk is full. A stale file is harmless: entries outside the log
    /// are dropped at startup, and the next append writes the file first.
    fn write_unless_full(&mut self) -> Result<()> {
        match self.write() {
            Err(error) if error.is_disk_full() => {
                self.unwritten = true;
                Ok(())
            }
            written => written,
        }
    }

    /// Removes a tiered log's file if a full disk prevents updating it. Call this only if the log
    /// has no remote-only records, so that the epochs can be rebuilt. A stale file would claim
    /// records that have been deleted, and a restart would bring back their remote segments.
    pub(crate) fn remove_if_stale(&mut self) -> Result<()> {
        if !self.is_irreplaceable {
            return Ok(());
        }
        self.write_pending_unless_full()?;
        if !self.unwritten {
            return Ok(());
        }
        match self.disk.remove_file(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(Error::io("remove", &self.path)),
        }
    }

    /// Replaces the epochs with those of another log that has the same records.
    pub(crate) fn replace(&mut self, entries: Vec<EpochStart>) -> Result<()> {
        self.entries = entries;
        self.write_unless_full()
    }

    pub(crate) fn clear(&mut self) -> Result<()> {
        self.entries.clear();
        self.write()
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns whether the file needs a sync, and clears that flag. The caller must then sync it.
    pub(crate) fn take_unsynced(&mut self) -> bool {
        std::mem::take(&mut self.unsynced)
    }

    fn write(&mut self) -> Result<()> {
        let durability =
            if self.is_irreplaceable { Durability::Synced } else { Durability::Rebuildable };
        let lines = self.entries.iter().map(EpochStart::line);
        write_lines(self.disk.as_ref(), &self.path, lines, durability)?;
        self.unsynced = true;
        self.unwritten = false;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use ottla_world::memory::MemoryDisk;

    use super::*;

    fn epochs(entries: &[(i32, i64)]) -> LeaderEpochs {
        let mut epochs = LeaderEpochs::empty(Arc::new(MemoryDisk::new(1)), Path::new("/"));
        for (leader_epoch, start_offset) in entries {
            epochs.assign(LeaderEpoch(*leader_epoch), *start_offset).unwrap();
        }
        epochs
    }

    fn pairs(epochs: &LeaderEpochs) -> Vec<(i32, i64)> {
        epochs.entries.iter().map(|entry| (entry.leader_epoch.0, entry.start_offset)).collect()
    }

    #[test]
    fn announced_epoch_is_written_with_its_first_records() {
        let disk: Arc<dyn Disk> = Arc::new(MemoryDisk::new(1));
        let mut epochs = LeaderEpochs::empty(Arc::clone(&disk), Path::new("/"));
        epochs.assign(LeaderEpoch(1), 0).unwrap();
        epochs.assign_in_memory(LeaderEpoch(2), 10);
        epochs.assign_in_memory(LeaderEpoch(3), 10);
        let in_file = || pairs(&LeaderEpochs::open(Arc::clone(&disk), Path::new("/")).unwrap());
        assert_eq!((pairs(&epochs), in_file()), (vec![(1, 0), (3, 10)], vec![(1, 0)]));
        epochs.assign(LeaderEpoch(3), 10).unwrap();
        assert_eq!(in_file(), [(1, 0), (3, 10)]);
    }

    #[test]
    fn assigning_keeps_both_columns_ascending() {
        for (assigned, kept) in [
            (&[(0, 0), (1, 10), (1, 20)][..], &[(0, 0), (1, 10)][..]),
            (&[(0, 0), (2, 10), (4, 10)], &[(0, 0), (4, 10)]),
            (&[(0, 0), (2, 10), (1, 15)], &[(0, 0), (1, 15)]),
            (&[(0, 5), (1, 9), (2, 5)], &[(2, 5)]),
            (&[(1, 9), (1, 4)], &[(1, 4)]),
        ] {
            assert_eq!(pairs(&epochs(assigned)), kept, "{assigned:?}");
        }
    }

    #[test]
    fn epochs_end_where_the_next_starts() {
        let epochs = epochs(&[(2, 5), (3, 10), (5, 20)]);
        for (requested, expected) in [
            (-1, None),
            (-2, Some((-2, 5))),
            (0, Some((0, 5))),
            (2, Some((2, 10))),
            (3, Some((3, 20))),
            (4, Some((3, 20))),
            (5, Some((5, 33))),
            (6, None),
        ] {
            let found = epochs
                .end_of(LeaderEpoch(requested), 33)
                .map(|end| (end.leader_epoch.0, end.end_offset));
            assert_eq!(found, expected, "{requested}");
        }
        for (offset, expected) in [(4, None), (5, Some(2)), (19, Some(3)), (100, Some(5))] {
            assert_eq!(epochs.epoch_of(offset), expected.map(LeaderEpoch), "{offset}");
        }
    }

    #[test]
    fn epochs_are_truncated_from_both_ends() {
        let start = [(2, 5), (3, 10), (5, 20)];
        for (end, kept) in [(21, &start[..]), (20, &start[..2]), (10, &start[..1]), (0, &[])] {
            let mut epochs = epochs(&start);
            epochs.truncate_from_end(end).unwrap();
            assert_eq!(pairs(&epochs), kept, "{end}");
        }
        for (from, kept) in [
            (4, &[(2, 5), (3, 10), (5, 20)][..]),
            (5, &[(2, 5), (3, 10), (5, 20)]),
            (7, &[(2, 7), (3, 10), (5, 20)]),
            (10, &[(3, 10), (5, 20)]),
            (40, &[(5, 40)]),
        ] {
            let mut epochs = epochs(&start);
            epochs.truncate_from_start(from).unwrap();
            assert_eq!(pairs(&epochs), kept, "{from}");
        }
    }

    #[test]
    fn epoch_file_has_kafkas_format() {
        let disk: Arc<dyn Disk> = Arc::new(MemoryDisk::new(1));
        let mut epochs = LeaderEpochs::empty(Arc::clone(&disk), Path::new("/"));
        epochs.assign(LeaderEpoch(3), 7).unwrap();
        assert!(epochs.take_unsynced() && !epochs.take_unsynced());
        let path = Path::new("/leader-epoch-checkpoint");
        let bytes = ottla_world::disk::read_file(disk.as_ref(), path, 100).unwrap();
        assert_eq!(bytes, b"0\n1\n3 7\n");
        assert_eq!(pairs(&LeaderEpochs::open(disk, Path::new("/")).unwrap()), [(3, 7)]);
    }
}
