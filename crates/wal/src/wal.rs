//! The write-ahead log (WAL) state that the logs and the commit thread share.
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
use ottla_world::Disk;
use parking_lot::{Condvar, Mutex};

use super::buffer::{Append, CommitQueue, Event, Unwritten};
use super::file::JournalFile;
use super::layout::{CommitId, FileHeader};
use super::reader::Replay;
use super::ring::Ring;
use super::{Committed, JournalSize};
use crate::error::{Error, Result};

/// A new file is zero-filled ahead of the write position in steps of this size.
const ZERO_STEP_BYTES: u64 = 1 << 20;
/// Backlog above which producers with acks=0 have to wait.
const BACKLOG_BYTES: u64 = 32 << 20;
/// Interval at which logs are asked to flush while every file is in use.
const FLUSH_REQUEST_INTERVAL: Duration = Duration::from_millis(50);

/// The write-ahead log of one log directory.
#[derive(Debug)]
pub struct Journal {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    size: JournalSize,
    shared: Mutex<Shared>,
    /// Signaled when entries arrive, a file becomes free, or the WAL stops.
    changed: Condvar,
    ring: Mutex<Ring>,
    /// Held while a commit is written.
    writer: Mutex<Writer>,
    has_failed: AtomicBool,
    /// Bytes of records that are not on disk yet.
    backlog_bytes: AtomicU64,
    stats: Counters,
}

#[derive(Debug)]
struct Shared {
    gathered: CommitQueue,
    /// True once the previous process's entries have been discarded and commits can begin.
    is_ready: bool,
    /// True while every file is in use and nothing can be written.
    is_full: bool,
    /// True while the disk has no space for the WAL, which then accepts no entries.
    is_without_room: bool,
    is_stopped: bool,
}

#[derive(Debug, Default)]
struct Writer {
    /// The files opened so far, by slot.
    files: BTreeMap<usize, JournalFile>,
    has_begun: bool,
}

#[derive(Debug, Default)]
struct Counters {
    commits: AtomicU64,
    entries: AtomicU64,
    bytes: AtomicU64,
    waits: AtomicU64,
}

/// The next write: commits and their position.
struct Next {
    slot: usize,
    start: u64,
    /// The file header, if this write starts a file.
    header: Option<FileHeader>,
    /// The range to zero-fill ahead of the write.
    zeros: Option<Range<u64>>,
    commits: Vec<(Unwritten, CommitId)>,
    pressed: Vec<TopicIdPartition>,
}

/// Statistics since the WAL was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JournalStats {
    /// Number of commits, each of which is one sync.
    pub commits: u64,
    /// Number of entries committed.
    pub entries: u64,
    /// Bytes written.
    pub bytes: u64,
    /// Number of times that a commit had to wait because every file was in use.
    pub waits: u64,
    /// Number of files containing records that have not been flushed to their segments.
    pub files_needed: u64,
}

/// Result of a commit.
#[derive(Debug, Default)]
pub struct Commit {
    /// Logs with new durable records.
    pub logs: BTreeMap<TopicIdPartition, Committed>,
    /// Logs that should flush so that WAL files can be reused.
    pub pressed: Vec<TopicIdPartition>,
    /// Logs that must flush because the WAL had no space for their records.
    pub refused: Vec<TopicIdPartition>,
    /// Entries written.
    pub entries: u64,
}

impl Journal {
    /// Creates the WAL of `directory`, continuing the numbering after `replay`. Nothing is written
    /// until [`Journal::begin`] is called.
    pub fn new(
        disk: Arc<dyn Disk>,
        directory: &Path,
        directory_id: Uuid,
        size: JournalSize,
        replay: &Replay,
    ) -> Journal {
        let zeroed = replay.zeroed(size.files, size.file_bytes);
        let (lap, sequence) = replay.next();
        let ring = Ring::new(directory_id, size.file_bytes, &zeroed, lap, sequence);
        Journal {
            disk,
            directory: directory.to_owned(),
            size,
            shared: Mutex::new(Shared {
                gathered: CommitQueue::new(size.file_bytes),
                is_ready: false,
                is_full: false,
                is_without_room: false,
                is_stopped: false,
            }),
            changed: Condvar::new(),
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
    pub fn begin(&self, replay: &Replay) -> Result<()> {
        if replay.has_files() {
            let mut writer = self.writer.lock();
            if self.has_room(&mut writer)? {
                self.begin_lap(&mut writer)?;
                self.remove(replay.beyond(self.size.files))?;
            } else {
                self.give_up(&mut writer, replay.newest_first())?;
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
    pub fn append(&self, key: TopicIdPartition, append: &Append<'_>) -> Result<bool> {
        self.require_working()?;
        let mut shared = self.shared.lock();
        let was_empty = shared.gathered.is_empty();
        let is_taken = !shared.is_without_room && shared.gathered.append(key, append);
        drop(shared);
        if is_taken {
            let bytes: usize = append.records.iter().map(|piece| piece.len()).sum();
            self.backlog_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        }
        if was_empty && is_taken {
            self.changed.notify_one();
        }
        Ok(is_taken)
    }

    /// Buffers a log event for the next commit.
    pub fn event(&self, key: TopicIdPartition, event: Event) {
        match event {
            Event::Truncated(offset) | Event::StartedOver(offset) => {
                let mut shared = self.shared.lock();
                shared.gathered.truncated(key, offset);
                self.ring.lock().truncated(key, offset);
            }
            Event::Forgotten => self.release(key),
            Event::StartMoved(_) => {}
        }
        let mut shared = self.shared.lock();
        if !shared.is_without_room {
            shared.gathered.event(key, event);
        }
        drop(shared);
        self.changed.notify_one();
    }

    /// Releases all entries of a log whose records have been flushed or deleted.
    pub fn release(&self, key: TopicIdPartition) {
        let mut shared = self.shared.lock();
        shared.gathered.released(key);
        let is_freed = self.ring.lock().released(key);
        drop(shared);
        self.freed(is_freed);
    }

    /// Records that a log has flushed everything below `offset` to its segments.
    pub fn flushed(&self, key: TopicIdPartition, offset: i64) {
        let is_freed = self.ring.lock().flushed(key, offset);
        self.freed(is_freed);
    }

    fn freed(&self, is_freed: bool) {
        if is_freed {
            self.shared.lock().is_full = false;
            self.changed.notify_one();
        }
    }

    /// Returns true if the backlog is too large to accept more. This provides backpressure for
    /// acks=0; other producers are already limited by waiting for responses.
    pub fn is_behind(&self) -> bool {
        self.backlog_bytes.load(Ordering::Relaxed) > BACKLOG_BYTES
    }

    /// Marks the WAL as failed after a log that relies on it has lost records.
    pub fn fail(&self) {
        self.has_failed.store(true, Ordering::Release);
        drop(self.shared.lock());
        self.changed.notify_one();
    }

    /// Returns true once a write or sync has failed. Acknowledged records remain in the files for
    /// the next startup.
    pub fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Acquire)
    }

    fn require_working(&self) -> Result<()> {
        if self.has_failed() {
            Err(Error::Offline { path: self.directory.clone() })
        } else {
            Ok(())
        }
    }

    /// Blocks until there is something to commit. Returns false once the WAL has been stopped and
    /// drained.
    pub fn wait(&self) -> bool {
        let mut shared = self.shared.lock();
        loop {
            if self.has_failed() {
                return true;
            }
            let is_idle = shared.gathered.is_empty() || !shared.is_ready;
            if shared.is_stopped && (is_idle || shared.is_full) {
                return false;
            }
            if is_idle {
                self.changed.wait(&mut shared);
            } else if !shared.is_full
                || self.changed.wait_for(&mut shared, FLUSH_REQUEST_INTERVAL).timed_out()
            {
                return true;
            }
        }
    }

    /// Makes [`Journal::wait`] return false once the WAL is drained.
    pub fn stop(&self) {
        self.shared.lock().is_stopped = true;
        self.changed.notify_all();
    }

    /// Writes the buffered entries with a single sync, and returns the logs whose records became
    /// durable.
    ///
    /// # Errors
    /// After an error, the WAL rejects all appends. The next startup determines which commits
    /// reached the disk.
    pub fn commit(&self) -> Result<Commit> {
        let mut writer = self.writer.lock();
        let outcome = self.require_working().and_then(|()| self.write_gathered(&mut writer));
        if outcome.is_err() {
            self.fail();
        }
        outcome
    }

    fn write_gathered(&self, writer: &mut Writer) -> Result<Commit> {
        let is_idle = {
            let shared = self.shared.lock();
            shared.gathered.is_empty() || !shared.is_ready
        };
        if is_idle {
            return Ok(Commit::default());
        }
        if !self.has_room(writer)? {
            self.give_up(writer, Vec::new())?;
            return Ok(self.refuse());
        }
        if !writer.has_begun {
            self.begin_lap(writer)?;
        }
        let mut next = match self.take_gathered() {
            Ok(next) => next,
            Err(pressed) => return Ok(Commit { pressed, ..Commit::default() }),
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
        Ok(self.written(commits, next.pressed))
    }

    /// Dequeues the next commits and assigns their position. If every file is in use, returns the
    /// logs that must flush instead.
    fn take_gathered(&self) -> std::result::Result<Next, Vec<TopicIdPartition>> {
        // Hold both locks, so that a concurrent release finds the log in either the buffer or the
        // ring.
        let mut shared = self.shared.lock();
        let mut ring = self.ring.lock();
        let room = ring.room();
        let commits = shared.gathered.take(room);
        let len: u64 = commits.iter().map(Unwritten::len).sum();
        let header = if len > room { ring.advance() } else { None };
        if len > room && header.is_none() {
            shared.gathered.put_back(commits);
            if !std::mem::replace(&mut shared.is_full, true) {
                self.stats.waits.fetch_add(1, Ordering::Relaxed);
            }
            return Err(ring.all_logs_to_flush());
        }
        let slot = ring.current();
        let start = ring.position();
        let lap = ring.lap();
        let end = start + len;
        let zeros = ring.zero_before(end, ZERO_STEP_BYTES);
        let directory_id = ring.directory_id();
        for commit in &commits {
            ring.note(commit.len(), commit.logs.iter().map(|(key, log)| (*key, log.end_offset)));
        }
        let mut number = |commit| {
            let sequence = ring.take_sequence();
            (commit, CommitId { directory_id, lap, sequence })
        };
        let commits = commits.into_iter().map(&mut number).collect();
        let zeros = zeros.map(|zeros| end.max(zeros.start)..zeros.end);
        Ok(Next { slot, start, header, zeros, commits, pressed: ring.pressed() })
    }

    fn written(&self, commits: Vec<Unwritten>, pressed: Vec<TopicIdPartition>) -> Commit {
        let mut outcome = Commit { pressed, ..Commit::default() };
        let mut len = 0;
        for commit in &commits {
            self.backlog_bytes.fetch_sub(commit.record_bytes, Ordering::Relaxed);
            outcome.entries += commit.entries;
            len += commit.len();
            for (key, committed) in &commit.logs {
                let none = Committed { bytes: 0, ..*committed };
                let known = outcome.logs.entry(*key).or_insert(none);
                *known = Committed { bytes: known.bytes + committed.bytes, ..*committed };
            }
        }
        self.stats.commits.fetch_add(1, Ordering::Relaxed);
        self.stats.entries.fetch_add(outcome.entries, Ordering::Relaxed);
        self.stats.bytes.fetch_add(len, Ordering::Relaxed);
        let mut shared = self.shared.lock();
        commits.into_iter().for_each(|commit| shared.gathered.reuse(commit));
        outcome
    }

    /// Creates the next file, or initially the minimum of two files. Returns false if there is no
    /// space for that minimum. If there is no space for a later file, the WAL continues with the
    /// files it has.
    fn has_room(&self, writer: &mut Writer) -> Result<bool> {
        let (next, count) = {
            let ring = self.ring.lock();
            (ring.next(), self.size.files)
        };
        let needed = if writer.has_begun { next..next + 1 } else { 0..2.min(count) };
        for slot in needed {
            let Err(error) = self.file(writer, slot).map(|_| ()) else { continue };
            let path = self.directory.display();
            if !error.is_without_room() {
                return Err(error);
            }
            if !writer.has_begun {
                if !self.shared.lock().is_without_room {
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
        if !self.shared.lock().is_without_room || self.has_failed() {
            return Ok(false);
        }
        let needed = self.size.file_bytes.saturating_mul(self.size.files.min(2) as u64);
        let space = self.disk.space(&self.directory);
        if space.map_err(Error::io("stat", &self.directory))?.free_bytes < needed {
            return Ok(false);
        }
        let mut writer = self.writer.lock();
        let has_room = self.has_room(&mut writer);
        if !matches!(has_room, Ok(true)) {
            self.give_up(&mut writer, Vec::new())?;
            return has_room;
        }
        self.ring.lock().forget_zeros();
        self.shared.lock().is_without_room = false;
        tracing::info!(directory = %self.directory.display(), "write-ahead log started: disk space is available again");
        Ok(true)
    }

    /// Deletes the files and continues without a WAL. No log depends on their contents at this
    /// point.
    fn give_up(&self, writer: &mut Writer, known: Vec<&Path>) -> Result<()> {
        self.shared.lock().is_without_room = true;
        let made = std::mem::take(&mut writer.files);
        let new = made.values().map(JournalFile::path).filter(|path| !known.contains(path));
        self.remove(known.iter().copied().chain(new))
    }

    /// Discards the buffered entries because there is no space for them.
    fn refuse(&self) -> Commit {
        let mut refused = Vec::new();
        for commit in self.shared.lock().gathered.take_all() {
            self.backlog_bytes.fetch_sub(commit.record_bytes, Ordering::Relaxed);
            refused.extend(commit.logs.into_keys());
        }
        Commit { refused, ..Commit::default() }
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
    fn begin_lap(&self, writer: &mut Writer) -> Result<()> {
        let mut ring = self.ring.lock();
        let Some(header) = ring.advance() else {
            return Err(Error::Offline { path: self.directory.clone() });
        };
        let slot = ring.current();
        drop(ring);
        let file = self.file(writer, slot)?;
        file.write(&mut [IoSlice::new(&header.encode())], 0)?;
        file.sync()?;
        writer.has_begun = true;
        Ok(())
    }

    fn file<'a>(&self, writer: &'a mut Writer, slot: usize) -> Result<&'a JournalFile> {
        Ok(match writer.files.entry(slot) {
            Entry::Occupied(open) => open.into_mut(),
            Entry::Vacant(place) => {
                let bytes = self.size.file_bytes;
                let directory = &self.directory;
                place.insert(JournalFile::open(self.disk.as_ref(), directory, slot, bytes)?)
            }
        })
    }

    /// Empties the WAL during a clean shutdown, after every log has been closed.
    ///
    /// # Errors
    /// Fails on an I/O error, or if the WAL is still needed because a log was not closed cleanly.
    pub fn close(&self) -> Result<()> {
        self.require_working()?;
        let mut writer = self.writer.lock();
        let is_needed = self.ring.lock().needed() > 0;
        if is_needed {
            return Err(Error::Offline { path: self.directory.clone() });
        }
        if writer.has_begun { self.begin_lap(&mut writer) } else { Ok(()) }
    }

    /// Returns the statistics since the WAL was opened.
    pub fn stats(&self) -> JournalStats {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        JournalStats {
            commits: read(&self.stats.commits),
            entries: read(&self.stats.entries),
            bytes: read(&self.stats.bytes),
            waits: read(&self.stats.waits),
            files_needed: self.ring.lock().needed() as u64,
        }
    }
}
