//! The write-ahead log (WAL) state shared by the logs and the commit thread.
//!
//! Logs add entries while holding their own locks, which copies the data but never waits for the
//! disk. Only one thread commits at a time. To avoid deadlock, a thread that holds any lock in this
//! module never acquires a log's lock.
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io::IoSlice;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use ottla_wire::{TopicIdPartition, Uuid};
use ottla_world::{Disk, worker};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::buffer::{CommitQueue, PendingCommit, WalAppend, WalEvent};
use super::file::WalFile;
use super::layout::{CommitId, FileHeader};
use super::reader::Replay;
use super::ring::Ring;
use super::{DurablePosition, WalSize};
use crate::error::{Error, Result};

/// A new file is zero-filled ahead of the write position in steps of this size.
const ZERO_STEP_BYTES: u64 = 1 << 20;
/// Backlog above which producers with acks=0 have to wait.
const BACKLOG_BYTES: u64 = 32 << 20;
/// Interval at which logs are asked to flush while every file is in use.
const FLUSH_REQUEST_INTERVAL: Duration = Duration::from_millis(50);

/// The write-ahead log for a log directory.
#[derive(Debug)]
pub struct Wal {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    size: WalSize,
    shared: Mutex<Shared>,
    /// Signaled when entries arrive, a file becomes free, or the WAL stops.
    changed: Notify,
    ring: Mutex<Ring>,
    /// Held while a commit is written.
    writer: Mutex<Writer>,
    has_failed: AtomicBool,
    /// Number of record bytes not yet on disk.
    backlog_bytes: AtomicU64,
    stats: Counters,
}

#[derive(Debug)]
struct Shared {
    queue: CommitQueue,
    /// True once the previous process's entries have been discarded and commits can begin.
    is_ready: bool,
    /// True while every file is in use and nothing can be written.
    is_full: bool,
    /// True while the disk has no space for the WAL, which then accepts no entries.
    is_disk_full: bool,
    is_stopped: bool,
}

#[derive(Debug, Default)]
struct Writer {
    /// The files opened so far, by slot.
    files: BTreeMap<usize, WalFile>,
    has_started: bool,
}

#[derive(Debug, Default)]
struct Counters {
    commits: AtomicU64,
    entries: AtomicU64,
    bytes: AtomicU64,
    waits: AtomicU64,
}

/// The next write: commits and their position.
struct PendingWrite {
    slot: usize,
    start: u64,
    /// The file header, if this write starts a file.
    header: Option<FileHeader>,
    /// The range to zero-fill ahead of the write.
    zeros: Option<Range<u64>>,
    commits: Vec<(PendingCommit, CommitId)>,
    logs_to_flush: Vec<TopicIdPartition>,
}

/// Statistics since the WAL was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WalStats {
    /// Number of commits, each of which is one sync.
    pub commits: u64,
    /// Number of entries committed.
    pub entries: u64,
    /// Bytes written.
    pub bytes: u64,
    /// Number of times that a commit had to wait because every file was in use.
    pub waits: u64,
    /// Number of files containing records that have not been flushed to their segments.
    pub files_in_use: u64,
}

/// Result of a commit.
#[derive(Debug, Default)]
pub struct CommitOutcome {
    /// Logs with newly durable records.
    pub logs: BTreeMap<TopicIdPartition, DurablePosition>,
    /// Logs that should flush so that WAL files can be reused.
    pub logs_to_flush: Vec<TopicIdPartition>,
    /// Logs that must flush because the WAL had no space for their records.
    pub rejected_logs: Vec<TopicIdPartition>,
    /// Entries written.
    pub entries: u64,
}

impl Wal {
    /// Creates the WAL of `directory`, continuing the numbering after `replay`. Nothing is written
    /// until [`Wal::start`] is called.
    pub fn new(
        disk: Arc<dyn Disk>,
        directory: &Path,
        directory_id: Uuid,
        size: WalSize,
        replay: &Replay,
    ) -> Wal {
        let zeroed = replay.zeroed(size.files, size.file_bytes);
        let (generation, sequence) = replay.next_generation_and_sequence();
        let ring = Ring::new(directory_id, size.file_bytes, &zeroed, generation, sequence);
        Wal {
            disk,
            directory: directory.to_owned(),
            size,
            shared: Mutex::new(Shared {
                queue: CommitQueue::new(size.file_bytes),
                is_ready: false,
                is_full: false,
                is_disk_full: false,
                is_stopped: false,
            }),
            changed: Notify::new(),
            ring: Mutex::new(ring),
            writer: Mutex::default(),
            has_failed: AtomicBool::new(false),
            backlog_bytes: AtomicU64::new(0),
            stats: Counters::default(),
        }
    }

    /// Discards all existing entries and enables commits. Every log must already have flushed the
    /// records that `replay` found for it.
    ///
    /// # Errors
    /// Fails on an I/O error, after which nothing may be appended.
    pub fn start(&self, replay: &Replay) -> Result<()> {
        if replay.has_files() {
            let mut writer = self.writer.lock();
            if self.allocate_files(&mut writer)? {
                self.start_generation(&mut writer)?;
                self.remove(replay.surplus_files(self.size.files))?;
            } else {
                self.disable(&mut writer, replay.newest_first())?;
            }
        }
        self.shared.lock().is_ready = true;
        self.changed.notify_one();
        Ok(())
    }

    /// Buffers batches for the next commit. Returns false if they are too large or the disk has no
    /// space for the WAL.
    ///
    /// # Errors
    /// Fails if the WAL has failed.
    pub fn append(&self, key: TopicIdPartition, append: &WalAppend<'_>) -> Result<bool> {
        self.ensure_online()?;
        let mut shared = self.shared.lock();
        let was_empty = shared.queue.is_empty();
        let is_accepted = !shared.is_disk_full && shared.queue.append(key, append);
        drop(shared);
        if is_accepted {
            let bytes: usize = append.records.iter().map(|piece| piece.len()).sum();
            self.backlog_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        }
        if was_empty && is_accepted {
            self.changed.notify_one();
        }
        Ok(is_accepted)
    }

    /// Buffers a log event for the next commit.
    pub fn append_event(&self, key: TopicIdPartition, event: WalEvent) {
        match event {
            WalEvent::Truncated(offset) | WalEvent::FullyTruncated(offset) => {
                let mut shared = self.shared.lock();
                shared.queue.on_truncated(key, offset);
                self.ring.lock().on_truncated(key, offset);
            }
            WalEvent::Removed => self.release(key),
            WalEvent::LogStartMoved(_) => {}
        }
        let mut shared = self.shared.lock();
        if !shared.is_disk_full {
            shared.queue.append_event(key, event);
        }
        drop(shared);
        self.changed.notify_one();
    }

    /// Releases all entries for a log whose records have been flushed or deleted.
    pub fn release(&self, key: TopicIdPartition) {
        let mut shared = self.shared.lock();
        shared.queue.release(key);
        let is_freed = self.ring.lock().release(key);
        drop(shared);
        self.notify_if_freed(is_freed);
    }

    /// Records that a log has flushed everything below `offset` to its segments.
    pub fn on_flushed(&self, key: TopicIdPartition, offset: i64) {
        let is_freed = self.ring.lock().on_flushed(key, offset);
        self.notify_if_freed(is_freed);
    }

    fn notify_if_freed(&self, is_freed: bool) {
        if is_freed {
            self.shared.lock().is_full = false;
            self.changed.notify_one();
        }
    }

    /// Returns true if the backlog is too large to accept more. This provides backpressure for
    /// acks=0; other producers are already limited by waiting for responses.
    pub fn is_backlogged(&self) -> bool {
        self.backlog_bytes.load(Ordering::Relaxed) > BACKLOG_BYTES
    }

    /// Marks the WAL as failed after a log that relies on it has lost records.
    pub fn fail(&self) {
        self.has_failed.store(true, Ordering::Release);
        self.changed.notify_one();
    }

    /// Returns true once a write or sync has failed. Acknowledged records remain in the files for
    /// the next startup.
    pub fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Acquire)
    }

    fn ensure_online(&self) -> Result<()> {
        if self.has_failed() {
            Err(Error::Offline { path: self.directory.clone() })
        } else {
            Ok(())
        }
    }

    /// Waits until there is something to commit. Returns false once the WAL has been stopped and
    /// drained. Only one caller may wait at a time.
    pub async fn wait(&self) -> bool {
        while !self.has_failed() {
            let (is_idle, is_full) = {
                let shared = self.shared.lock();
                let is_idle = shared.queue.is_empty() || !shared.is_ready;
                if shared.is_stopped && (is_idle || shared.is_full) {
                    return false;
                }
                (is_idle, shared.is_full)
            };
            let changed = self.changed.notified();
            if is_idle {
                changed.await;
            } else if !is_full || worker::timeout(FLUSH_REQUEST_INTERVAL, changed).await.is_none() {
                break;
            }
        }
        true
    }

    /// Makes [`Wal::wait`] return false once the WAL is drained.
    pub fn stop(&self) {
        self.shared.lock().is_stopped = true;
        self.changed.notify_one();
    }

    /// Writes the buffered entries with a single sync, and returns the logs whose records became
    /// durable.
    ///
    /// # Errors
    /// After an error, the WAL rejects all appends. The next startup determines which commits
    /// reached the disk.
    pub fn commit(&self) -> Result<CommitOutcome> {
        let mut writer = self.writer.lock();
        let outcome = self.ensure_online().and_then(|()| self.write_queued(&mut writer));
        if outcome.is_err() {
            self.fail();
        }
        outcome
    }

    fn write_queued(&self, writer: &mut Writer) -> Result<CommitOutcome> {
        let is_idle = {
            let shared = self.shared.lock();
            shared.queue.is_empty() || !shared.is_ready
        };
        if is_idle {
            return Ok(CommitOutcome::default());
        }
        if !self.allocate_files(writer)? {
            self.disable(writer, Vec::new())?;
            return Ok(self.reject_queued());
        }
        if !writer.has_started {
            self.start_generation(writer)?;
        }
        let mut next = match self.dequeue_commits() {
            Ok(next) => next,
            Err(logs_to_flush) => {
                return Ok(CommitOutcome { logs_to_flush, ..CommitOutcome::default() });
            }
        };
        let first_block = next.header.as_ref().map(FileHeader::encode).unwrap_or_default();
        let mut slices = vec![IoSlice::new(&first_block)];
        for (commit, id) in &mut next.commits {
            slices.push(IoSlice::new(commit.seal(*id)));
        }
        let file = self.file(writer, next.slot)?;
        if let Some(zeros) = next.zeros {
            file.fill_with_zeros(zeros)?;
        }
        file.write(&mut slices, next.start - first_block.len() as u64)?;
        file.sync()?;
        let commits = next.commits.into_iter().map(|(commit, _)| commit).collect();
        Ok(self.finish_commit(commits, next.logs_to_flush))
    }

    /// Dequeues the next commits and assigns their position. If every file is in use, returns the
    /// logs that must flush instead.
    fn dequeue_commits(&self) -> std::result::Result<PendingWrite, Vec<TopicIdPartition>> {
        // Hold both locks, so that a concurrent release finds the log in either the buffer or the
        // ring.
        let mut shared = self.shared.lock();
        let mut ring = self.ring.lock();
        let available_bytes = ring.remaining_bytes();
        let commits = shared.queue.take(available_bytes);
        let len: u64 = commits.iter().map(PendingCommit::len).sum();
        let header = if len > available_bytes { ring.advance() } else { None };
        if len > available_bytes && header.is_none() {
            shared.queue.requeue(commits);
            if !std::mem::replace(&mut shared.is_full, true) {
                self.stats.waits.fetch_add(1, Ordering::Relaxed);
            }
            return Err(ring.all_logs_to_flush());
        }
        let slot = ring.current();
        let start = ring.position();
        let generation = ring.generation();
        let end = start + len;
        let zeros = ring.range_to_zero(end, ZERO_STEP_BYTES);
        let directory_id = ring.directory_id();
        for commit in &commits {
            ring.record_commit(
                commit.len(),
                commit.logs.iter().map(|(key, log)| (*key, log.end_offset)),
            );
        }
        let mut number = |commit| {
            let sequence = ring.take_sequence();
            (commit, CommitId { directory_id, generation, sequence })
        };
        let commits = commits.into_iter().map(&mut number).collect();
        let zeros = zeros.map(|zeros| end.max(zeros.start)..zeros.end);
        Ok(PendingWrite {
            slot,
            start,
            header,
            zeros,
            commits,
            logs_to_flush: ring.logs_to_flush(),
        })
    }

    fn finish_commit(
        &self,
        commits: Vec<PendingCommit>,
        logs_to_flush: Vec<TopicIdPartition>,
    ) -> CommitOutcome {
        let mut outcome = CommitOutcome { logs_to_flush, ..CommitOutcome::default() };
        let mut len = 0;
        for commit in &commits {
            self.backlog_bytes.fetch_sub(commit.record_bytes, Ordering::Relaxed);
            outcome.entries += commit.entries;
            len += commit.len();
            for (key, committed) in &commit.logs {
                let none = DurablePosition { bytes: 0, ..*committed };
                let known = outcome.logs.entry(*key).or_insert(none);
                *known = DurablePosition { bytes: known.bytes + committed.bytes, ..*committed };
            }
        }
        self.stats.commits.fetch_add(1, Ordering::Relaxed);
        self.stats.entries.fetch_add(outcome.entries, Ordering::Relaxed);
        self.stats.bytes.fetch_add(len, Ordering::Relaxed);
        let mut shared = self.shared.lock();
        commits.into_iter().for_each(|commit| shared.queue.reuse(commit));
        outcome
    }

    /// Creates the next file or, initially, the two required files. Returns false if there is no
    /// space for those two. If there is no space for a later file, the WAL continues with the files
    /// it has.
    fn allocate_files(&self, writer: &mut Writer) -> Result<bool> {
        let (next, count) = {
            let ring = self.ring.lock();
            (ring.next(), self.size.files)
        };
        let needed = if writer.has_started { next..next + 1 } else { 0..2.min(count) };
        for slot in needed {
            let Err(error) = self.file(writer, slot).map(|_| ()) else { continue };
            let path = self.directory.display();
            if !error.is_disk_full() {
                return Err(error);
            }
            if !writer.has_started {
                if !self.shared.lock().is_disk_full {
                    tracing::warn!(
                        directory = %path,
                        error = &error as &dyn std::error::Error,
                        "no disk space for the write-ahead log: with ottla.durability=fsync, \
                         segments are flushed individually, which is slower, until there is \
                         space for two files of ottla.journal.file.bytes"
                    );
                }
                return Ok(false);
            }
            tracing::warn!(
                directory = %path,
                files = slot,
                error = &error as &dyn std::error::Error,
                "no disk space for another write-ahead log file: continuing with fewer files"
            );
            self.ring.lock().shrink(slot);
        }
        Ok(true)
    }

    /// Retries creating the WAL after the disk had no space for it. Returns true if this call
    /// re-enabled appends.
    ///
    /// # Errors
    /// Fails on any other I/O error. No log relies on the WAL at that point, so nothing is lost.
    pub fn resume_if_space_available(&self) -> Result<bool> {
        if !self.shared.lock().is_disk_full || self.has_failed() {
            return Ok(false);
        }
        let needed = self.size.file_bytes.saturating_mul(self.size.files.min(2) as u64);
        let space = self.disk.space(&self.directory);
        if space.map_err(Error::io("stat", &self.directory))?.free_bytes < needed {
            return Ok(false);
        }
        let mut writer = self.writer.lock();
        let has_space = self.allocate_files(&mut writer);
        if !matches!(has_space, Ok(true)) {
            self.disable(&mut writer, Vec::new())?;
            return has_space;
        }
        self.ring.lock().reset_zero_fill();
        self.shared.lock().is_disk_full = false;
        tracing::info!(directory = %self.directory.display(), "write-ahead log started: disk space is available again");
        Ok(true)
    }

    /// Deletes the files and continues without a WAL. No log depends on their contents at this
    /// point.
    fn disable(&self, writer: &mut Writer, known: Vec<&Path>) -> Result<()> {
        self.shared.lock().is_disk_full = true;
        let created = std::mem::take(&mut writer.files);
        let new = created.values().map(WalFile::path).filter(|path| !known.contains(path));
        self.remove(known.iter().copied().chain(new))
    }

    /// Discards the buffered entries because there is no space for them.
    fn reject_queued(&self) -> CommitOutcome {
        let mut rejected_logs = Vec::new();
        for commit in self.shared.lock().queue.take_all() {
            self.backlog_bytes.fetch_sub(commit.record_bytes, Ordering::Relaxed);
            rejected_logs.extend(commit.logs.into_keys());
        }
        CommitOutcome { rejected_logs, ..CommitOutcome::default() }
    }

    fn remove<'a>(&self, paths: impl Iterator<Item = &'a Path>) -> Result<()> {
        let mut is_changed = false;
        for path in paths {
            self.disk.remove_file(path).map_err(Error::io("remove", path))?;
            is_changed = true;
        }
        if is_changed {
            let directory = &self.directory;
            self.disk.sync_dir(directory).map_err(Error::io("sync", directory))?;
        }
        Ok(())
    }

    /// Starts a file generation that invalidates all earlier generations, and syncs its header.
    fn start_generation(&self, writer: &mut Writer) -> Result<()> {
        let mut ring = self.ring.lock();
        let Some(header) = ring.advance() else {
            return Err(Error::Offline { path: self.directory.clone() });
        };
        let slot = ring.current();
        drop(ring);
        let file = self.file(writer, slot)?;
        file.write(&mut [IoSlice::new(&header.encode())], 0)?;
        file.sync()?;
        writer.has_started = true;
        Ok(())
    }

    fn file<'a>(&self, writer: &'a mut Writer, slot: usize) -> Result<&'a WalFile> {
        Ok(match writer.files.entry(slot) {
            Entry::Occupied(open) => open.into_mut(),
            Entry::Vacant(entry) => {
                let bytes = self.size.file_bytes;
                let directory = &self.directory;
                entry.insert(WalFile::open(self.disk.as_ref(), directory, slot, bytes)?)
            }
        })
    }

    /// Empties the WAL during a clean shutdown, after every log has been closed.
    ///
    /// # Errors
    /// Fails on an I/O error, or if the WAL is still needed because a log was not closed cleanly.
    pub fn close(&self) -> Result<()> {
        self.ensure_online()?;
        let mut writer = self.writer.lock();
        let is_needed = self.ring.lock().files_in_use() > 0;
        if is_needed {
            return Err(Error::Offline { path: self.directory.clone() });
        }
        if writer.has_started { self.start_generation(&mut writer) } else { Ok(()) }
    }

    /// Returns the statistics since the WAL was opened.
    pub fn stats(&self) -> WalStats {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        WalStats {
            commits: read(&self.stats.commits),
            entries: read(&self.stats.entries),
            bytes: read(&self.stats.bytes),
            waits: read(&self.stats.waits),
            files_in_use: self.ring.lock().files_in_use() as u64,
        }
    }
}
