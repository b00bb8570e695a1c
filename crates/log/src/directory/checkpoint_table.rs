//! The owner of a log directory's high watermark, recovery point and log start offset checkpoints.
//!
//! The table has one row per log, and the files are written only from it.
//!
//! - A row is loaded at startup, and stays as it is until its log is open. The log then updates it
//!   under its own lock. It is cleared only when the log leaves the directory.
//! - Offsets that are too high are unsafe: a restart would take new records for committed, synced or
//!   deleted. Each row therefore knows which offsets the disk may have. A log is not created while
//!   the disk has offsets under its name, and a shortened log appends nothing until its lower high
//!   watermark and log start offset are durable. Its `ottla-doubt` marker caps the recovery point.
//! - A write takes no log's lock, and updating a row never waits for a write.
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicI64};

use ottla_wire::TopicPartition;
use ottla_world::Disk;
use parking_lot::Mutex;

use super::checkpoints::{Checkpoint, OffsetsByPartition, read_offsets_or_empty};
use super::inventory::Inventory;
use crate::checkpoint::write_offsets;
use crate::error::Result;

/// The offset of a log that a file does not list.
const ABSENT: i64 = -1;

/// The checkpointed offsets of a directory's logs.
#[derive(Debug)]
pub(super) struct CheckpointTable {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    inventory: Arc<Inventory>,
    /// Never held during a disk call.
    rows: Mutex<BTreeMap<TopicPartition, Arc<Row>>>,
    files: [FileState; 3],
    /// The logs whose start offsets have changed since [`CheckpointTable::write_log_starts`].
    changed_starts: Mutex<BTreeSet<TopicPartition>>,
}

#[derive(Debug, Default)]
struct FileState {
    /// True if no row has changed since the last write began, and that write has not failed.
    is_current: AtomicBool,
    /// Held during a write, so that older offsets never replace newer ones.
    writing: Mutex<()>,
}

type Row = [Cell; 3];

/// One log's offset in one file.
#[derive(Debug)]
struct Cell {
    current: AtomicI64,
    /// The bounds of the offset that a restart would read. They differ during a write and after a
    /// failed write.
    disk_min: AtomicI64,
    disk_max: AtomicI64,
}

impl Default for Cell {
    fn default() -> Self {
        Self { current: ABSENT.into(), disk_min: ABSENT.into(), disk_max: ABSENT.into() }
    }
}

impl Cell {
    fn on_written(&self, offset: i64) {
        self.disk_min.store(offset, SeqCst);
        self.disk_max.store(offset, SeqCst);
    }

    fn is_unused(&self) -> bool {
        self.current.load(SeqCst) == ABSENT && self.disk_max.load(SeqCst) == ABSENT
    }
}

impl CheckpointTable {
    /// Reads the three files.
    pub(super) fn read(
        disk: Arc<dyn Disk>,
        directory: &Path,
        inventory: Arc<Inventory>,
    ) -> Result<Self> {
        let mut rows = BTreeMap::<_, Arc<Row>>::new();
        for kind in Checkpoint::ALL {
            let path = directory.join(kind.file_name());
            for (partition, offset) in read_offsets_or_empty(disk.as_ref(), &path)? {
                let cell = &rows.entry(partition).or_default()[kind as usize];
                cell.current.store(offset.max(ABSENT), SeqCst);
                cell.on_written(offset.max(ABSENT));
            }
        }
        Ok(Self {
            disk,
            directory: directory.to_owned(),
            inventory,
            rows: Mutex::new(rows),
            files: Default::default(),
            changed_starts: Mutex::default(),
        })
    }

    /// Returns a log's row, which is empty for an unknown log.
    pub(super) fn row(self: &Arc<Self>, partition: &TopicPartition) -> CheckpointRow {
        let cells = Arc::clone(self.rows.lock().entry(partition.clone()).or_default());
        CheckpointRow { table: Arc::clone(self), partition: partition.clone(), cells }
    }

    /// Returns the offsets that belong in a file.
    pub(super) fn offsets(&self, kind: Checkpoint) -> OffsetsByPartition {
        let rows = self.rows.lock();
        let offsets =
            rows.iter().map(|(name, row)| (name.clone(), row[kind as usize].current.load(SeqCst)));
        offsets.filter(|(_, offset)| *offset != ABSENT).collect()
    }

    /// Clears the rows of the logs that are gone.
    pub(super) fn retain(self: &Arc<Self>, is_present: impl Fn(&TopicPartition) -> bool) {
        let gone: Vec<_> =
            self.rows.lock().keys().filter(|name| !is_present(name)).cloned().collect();
        for partition in &gone {
            self.row(partition).clear();
        }
    }

    /// Makes the next write replace a file.
    pub(super) fn mark_outdated(&self, kind: Checkpoint) {
        // Every commit gets here, so avoid writing to a cache line that all logs share.
        let is_current = &self.files[kind as usize].is_current;
        if is_current.load(SeqCst) {
            is_current.store(false, SeqCst);
        }
    }

    /// Makes a file's current offsets durable.
    pub(super) fn write(&self, kind: Checkpoint) -> Result<()> {
        self.write_if(kind, || true)
    }

    /// Makes the log start offsets durable, and returns the logs where they have changed.
    pub(super) fn write_log_starts(&self) -> Result<BTreeSet<TopicPartition>> {
        let changed = std::mem::take(&mut *self.changed_starts.lock());
        if let Err(error) = self.write(Checkpoint::LogStarts) {
            self.changed_starts.lock().extend(changed);
            return Err(error);
        }
        Ok(changed)
    }

    /// Waits for a write in progress, and then writes the file if it is outdated and still needed.
    fn write_if(&self, kind: Checkpoint, is_needed: impl FnOnce() -> bool) -> Result<()> {
        let file = &self.files[kind as usize];
        let _writing = file.writing.lock();
        if !is_needed() {
            return Ok(());
        }
        let collected = (!file.is_current.swap(true, SeqCst)).then(|| self.begin_write(kind));
        if kind == Checkpoint::HighWatermarks {
            // Without its inventory entry, an offset would count as evidence that a later topic
            // with the same name has lost records.
            self.inventory.sync();
        }
        let Some(collected) = collected else { return Ok(()) };
        let listed = collected.iter().filter(|(_, _, offset)| *offset != ABSENT);
        let offsets = listed.map(|(name, _, offset)| (name.clone(), *offset)).collect();
        write_offsets(self.disk.as_ref(), &self.directory.join(kind.file_name()), &offsets)
            .inspect_err(|_| self.mark_outdated(kind))?;
        for (_, row, offset) in collected {
            row[kind as usize].on_written(offset);
        }
        Ok(())
    }

    /// Collects a file's offsets, and records that they may reach the disk from now on.
    fn begin_write(&self, kind: Checkpoint) -> Vec<(TopicPartition, Arc<Row>, i64)> {
        let mut rows = self.rows.lock();
        rows.retain(|_, row| Arc::strong_count(row) > 1 || !row.iter().all(Cell::is_unused));
        let collect = |(name, row): (&TopicPartition, &Arc<Row>)| {
            let cell = &row[kind as usize];
            let offset = cell.current.load(SeqCst);
            cell.disk_min.fetch_min(offset, SeqCst);
            cell.disk_max.fetch_max(offset, SeqCst);
            (name.clone(), Arc::clone(row), offset)
        };
        rows.iter().map(collect).collect()
    }
}

/// A log's access to its row.
#[derive(Clone, Debug)]
pub(crate) struct CheckpointRow {
    table: Arc<CheckpointTable>,
    partition: TopicPartition,
    cells: Arc<Row>,
}

impl CheckpointRow {
    /// Returns the offset that the next write stores.
    pub(crate) fn get(&self, kind: Checkpoint) -> Option<i64> {
        Some(self.cells[kind as usize].current.load(SeqCst)).filter(|offset| *offset != ABSENT)
    }

    /// Returns the lowest offset that a restart could read.
    pub(crate) fn durable(&self, kind: Checkpoint) -> i64 {
        self.cells[kind as usize].disk_min.load(SeqCst).max(0)
    }

    /// Sets the offset for the next write. Returns true if that lowers it.
    pub(crate) fn set(&self, kind: Checkpoint, offset: Option<i64>) -> bool {
        let previous = self.get(kind);
        if offset != previous {
            self.cells[kind as usize].current.store(offset.unwrap_or(ABSENT), SeqCst);
            self.table.mark_outdated(kind);
            if kind == Checkpoint::LogStarts {
                self.table.changed_starts.lock().insert(self.partition.clone());
            }
        }
        offset < previous
    }

    /// Leaves the log out of the next writes.
    pub(super) fn clear(&self) {
        for kind in Checkpoint::ALL {
            self.set(kind, None);
        }
    }

    /// Makes the current offset durable.
    pub(crate) fn sync(&self, kind: Checkpoint) -> Result<()> {
        self.table.write(kind)
    }

    /// Ensures that no restart reads an offset above `limit`, which the row must already respect.
    /// One write serves all rows that have been lowered until then.
    pub(crate) fn sync_limit(&self, kind: Checkpoint, limit: i64) -> Result<()> {
        let may_exceed = || {
            // A write that has read an older offset records it before it releases this lock.
            let _rows = self.table.rows.lock();
            self.may_exceed(kind, limit)
        };
        if may_exceed() { self.table.write_if(kind, may_exceed) } else { Ok(()) }
    }

    /// Returns true if the disk may have an offset above `limit`.
    pub(crate) fn may_exceed(&self, kind: Checkpoint, limit: i64) -> bool {
        self.cells[kind as usize].disk_max.load(SeqCst) > limit
    }
}
