//! The write-ahead log (WAL) state shared by the logs and the commit thread.
//!
//! Logs add entries while holding their own locks, which copies the data but never waits for the
//! disk. Only one thread commits at a time. To avoid deadlock, a thread that holds any lock in this
//! module never acquires a log's lock.
//!
//! The WAL only makes syncs cheaper, so none of its failures stops a log. It rejects appends
//! instead, and the logs flush their segments. Once they have flushed what the WAL holds, it removes
//! its files, and later starts again with new ones.
use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::IoSlice;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_wire::{TopicIdPartition, Uuid};
use ottla_world::{Disk, worker};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::buffer::{CommitQueue, PendingCommit, WalAppend, WalEvent};
use super::files::{WalFiles, is_below};
use super::layout::{CommitId, FileHeader};
use super::reader::Replay;
use super::ring::Ring;
use super::{DurablePosition, WalSize};
use crate::error::{Error, Result};

/// A new file is zero-filled ahead of the write position in steps of this size.
const ZERO_STEP_BYTES: u64 = 1 << 20;
/// Backlog above which producers that do not wait for the disk have to.
const BACKLOG_BYTES: u64 = 32 << 20;
/// Interval at which logs are asked to flush while every file is in use.
const FLUSH_REQUEST_INTERVAL: Duration = Duration::from_millis(50);
/// The number of files without which the WAL cannot work.
const FILES_MIN: usize = 2;

/// The write-ahead log for a log directory.
#[derive(Debug)]
pub struct Wal {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    size: WalSize,
    shared: Mutex<Shared>,
    /// Signaled when entries arrive, a file becomes free, or the mode changes.
    changed: Notify,
    ring: Mutex<Ring>,
    /// Held while a commit is written.
    files: Mutex<WalFiles>,
    /// The latest event that recovery would honor.
    recorded_event: AtomicU64,
    /// Number of record bytes not yet on disk.
    backlog_bytes: AtomicU64,
    stats: Counters,
}

/// The state that decides how the WAL treats appends and its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    /// The logs may still need the previous process's files.
    Recovering,
    /// The only mode that accepts entries.
    Active,
    /// The files stay until the logs have flushed the records in them.
    Draining,
    /// There are no files.
    Suspended,
}

#[derive(Debug)]
struct Shared {
    mode: Mode,
    /// Why the WAL has left or cannot enter [`Mode::Active`].
    problem: Option<String>,
    queue: CommitQueue,
    has_files: bool,
    /// True while every file is in use and nothing can be written.
    is_full: bool,
    /// True if a commit has work other than the queue.
    is_commit_due: bool,
    is_stopped: bool,
    /// Number of events so far.
    events: u64,
    /// The latest truncation of each log that has not been told that it is recorded.
    truncated_logs: BTreeMap<TopicIdPartition, EventId>,
}

/// Identifies an event for [`Wal::has_recorded`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventId(u64);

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
    /// Logs that should flush so that WAL files can be reused or removed.
    pub logs_to_flush: Vec<TopicIdPartition>,
    /// Logs that must flush because the WAL could not write their records.
    pub rejected_logs: Vec<TopicIdPartition>,
    /// Logs whose truncations are now recorded.
    pub truncated_logs: Vec<TopicIdPartition>,
    /// Entries written.
    pub entries: u64,
    /// The I/O error that has suspended the WAL, or keeps it from removing its files.
    pub error: Option<Error>,
}

impl Wal {
    /// Creates the WAL of `directory`, which accepts nothing until [`Wal::start`] is called.
    pub fn new(
        disk: Arc<dyn Disk>,
        directory: &Path,
        directory_id: Uuid,
        size: WalSize,
        replay: &Replay,
    ) -> Wal {
        let obsolete = replay.oldest_first();
        let shared = Shared {
            mode: Mode::Recovering,
            problem: None,
            queue: CommitQueue::new(size.file_bytes),
            has_files: !obsolete.is_empty(),
            is_full: false,
            is_commit_due: false,
            is_stopped: false,
            events: 0,
            truncated_logs: BTreeMap::new(),
        };
        let files =
            WalFiles::new(Arc::clone(&disk), directory.to_owned(), size.file_bytes, obsolete);
        Wal {
            disk,
            directory: directory.to_owned(),
            size,
            shared: Mutex::new(shared),
            changed: Notify::new(),
            ring: Mutex::new(Ring::new(directory_id, size)),
            files: Mutex::new(files),
            recorded_event: AtomicU64::new(0),
            backlog_bytes: AtomicU64::new(0),
            stats: Counters::default(),
        }
    }

    /// Removes the previous process's files and accepts appends. No log may need their entries.
    pub fn start(&self) {
        let mut files = self.files.lock();
        let removed = self.remove_files(&mut files);
        let mut shared = self.shared.lock();
        assert_eq!(shared.mode, Mode::Recovering, "the WAL is started once");
        shared.mode = Mode::Active;
        shared.problem = None;
        shared.is_commit_due = true;
        if let Err(error) = removed {
            self.begin_draining(&mut shared, &error);
        }
        self.changed.notify_one();
    }

    /// Buffers batches for the next commit. Returns false if the log has to flush them instead.
    pub fn append(&self, key: TopicIdPartition, append: &WalAppend<'_>) -> bool {
        let mut shared = self.shared.lock();
        let was_empty = shared.queue.is_empty();
        if shared.mode != Mode::Active || !shared.queue.append(key, append) {
            return false;
        }
        let bytes: usize = append.records.iter().map(|piece| piece.len()).sum();
        self.backlog_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        drop(shared);
        if was_empty {
            self.changed.notify_one();
        }
        true
    }

    /// Buffers a log event for the next commit. Returns `None` if the WAL has no entries that the
    /// event could affect.
    pub fn append_event(&self, key: TopicIdPartition, event: WalEvent) -> Option<EventId> {
        if event == WalEvent::Removed {
            self.release(key);
        }
        let mut shared = self.shared.lock();
        if !shared.has_files && shared.queue.is_empty() {
            return None;
        }
        shared.events += 1;
        let id = EventId(shared.events);
        if let WalEvent::Truncated(offset) | WalEvent::FullyTruncated(offset) = event {
            shared.queue.on_truncated(key, offset);
            shared.truncated_logs.insert(key, id);
            self.ring.lock().on_truncated(key, offset);
        }
        if shared.mode == Mode::Active {
            shared.queue.append_event(key, event, id.0);
            self.changed.notify_one();
        }
        Some(id)
    }

    /// Returns true once no recovery can replay the appends that an event has made obsolete.
    pub fn has_recorded(&self, event: EventId) -> bool {
        event.0 <= self.recorded_event.load(Ordering::Acquire)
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
            let mut shared = self.shared.lock();
            shared.is_full = false;
            shared.is_commit_due |= shared.mode == Mode::Draining;
            self.changed.notify_one();
        }
    }

    /// Returns true if the backlog is too large to accept more. This provides backpressure for
    /// producers that do not wait for the disk.
    pub fn is_backlogged(&self) -> bool {
        self.backlog_bytes.load(Ordering::Relaxed) > BACKLOG_BYTES
    }

    /// Stops accepting appends. The files stay until no log needs their entries.
    pub fn suspend(&self, problem: &dyn Display) {
        self.begin_draining(&mut self.shared.lock(), problem);
    }

    fn begin_draining(&self, shared: &mut Shared, problem: &dyn Display) {
        if shared.problem.is_none() {
            tracing::warn!(
                directory = %self.directory.display(),
                %problem,
                "suspending the write-ahead log: logs sync their own segments, which is as safe \
                 but slower"
            );
        }
        shared.problem = Some(problem.to_string());
        if shared.mode == Mode::Active {
            shared.mode = Mode::Draining;
            shared.is_commit_due = true;
            self.changed.notify_one();
        }
    }

    /// Returns why the WAL is suspended, if it is.
    pub fn problem(&self) -> Option<String> {
        self.shared.lock().problem.clone()
    }

    /// Gives the WAL's space back if the volume is nearly full or `has_full_logs` is true, and
    /// otherwise resumes a suspended WAL. Call this periodically.
    pub fn maintain(&self, has_full_logs: bool) {
        let mut shared = self.shared.lock();
        match shared.mode {
            Mode::Active if shared.has_files => {
                drop(shared);
                let space = self.disk.space(&self.directory);
                if has_full_logs || space.is_ok_and(|space| is_below(space, self.size.file_bytes)) {
                    self.suspend(&"the volume is nearly full");
                }
            }
            // An earlier flush or removal may have failed.
            Mode::Draining => {
                shared.is_commit_due = true;
                self.changed.notify_one();
            }
            Mode::Suspended if !has_full_logs => {
                drop(shared);
                self.resume();
            }
            Mode::Recovering | Mode::Active | Mode::Suspended => {}
        }
    }

    fn resume(&self) {
        let mut files = self.files.lock();
        if self.shared.lock().mode != Mode::Suspended {
            return;
        }
        let created = files.grow_to(FILES_MIN);
        let mut shared = self.shared.lock();
        shared.has_files = files.count() > 0;
        match created {
            Ok(()) => {
                shared.mode = Mode::Active;
                shared.problem = None;
                tracing::info!(directory = %self.directory.display(), "write-ahead log resumed");
            }
            Err(error) => {
                shared.problem = Some(error.to_string());
                if shared.has_files {
                    shared.mode = Mode::Draining;
                    shared.is_commit_due = true;
                    self.changed.notify_one();
                }
            }
        }
    }

    /// Waits until there is something to commit. Returns false once the WAL has been stopped and
    /// drained. Only one caller may wait at a time.
    pub async fn wait(&self) -> bool {
        loop {
            let (is_idle, is_full) = {
                let shared = self.shared.lock();
                let is_idle = shared.queue.is_empty();
                if shared.is_stopped && (is_idle || shared.is_full) {
                    return false;
                }
                if shared.is_commit_due {
                    return true;
                }
                (is_idle, shared.is_full)
            };
            let changed = self.changed.notified();
            if is_idle {
                changed.await;
            } else if !is_full || worker::timeout(FLUSH_REQUEST_INTERVAL, changed).await.is_none() {
                return true;
            }
        }
    }

    /// Makes [`Wal::wait`] return false once the WAL is drained.
    pub fn stop(&self) {
        self.shared.lock().is_stopped = true;
        self.changed.notify_one();
    }

    /// Writes the buffered entries with a single sync. The caller must pass the outcome on to the
    /// logs before it commits again.
    pub fn commit(&self) -> CommitOutcome {
        let mut files = self.files.lock();
        let mut outcome = CommitOutcome::default();
        let mut shared = self.shared.lock();
        shared.is_commit_due = false;
        let has_entries = shared.mode == Mode::Active && !shared.queue.is_empty();
        drop(shared);
        if has_entries && let Err(error) = self.write_queued(&mut files, &mut outcome) {
            self.suspend(&error);
            outcome.error = Some(error);
        }
        if self.shared.lock().mode == Mode::Draining {
            self.drain(&mut files, &mut outcome);
        }
        let mut shared = self.shared.lock();
        let recorded = shared.truncated_logs.extract_if(.., |_, event| self.has_recorded(*event));
        outcome.truncated_logs = recorded.map(|(key, _)| key).collect();
        outcome
    }

    fn write_queued(&self, files: &mut WalFiles, outcome: &mut CommitOutcome) -> Result<()> {
        self.create_next_file(files)?;
        let Some(mut next) = self.dequeue_commits(outcome) else { return Ok(()) };
        let written = Self::write(files, &mut next);
        let commits = next.commits.into_iter().map(|(commit, _)| commit);
        if written.is_ok() {
            self.finish_commit(commits.collect(), outcome);
        } else {
            self.reject(commits, outcome);
        }
        written
    }

    /// Creates the file after the current one. Without space for it, the WAL continues with the
    /// files that it has.
    fn create_next_file(&self, files: &mut WalFiles) -> Result<()> {
        let count = (self.ring.lock().next() + 1).max(FILES_MIN);
        if files.count() >= count {
            return Ok(());
        }
        self.shared.lock().has_files = true;
        match files.grow_to(count) {
            Err(error) if error.is_disk_full() && files.count() >= FILES_MIN => {
                tracing::info!(
                    directory = %self.directory.display(),
                    files = files.count(),
                    "little disk space is left: the write-ahead log continues with fewer files"
                );
                self.ring.lock().shrink(files.count());
                Ok(())
            }
            created => created,
        }
    }

    /// Dequeues the next commits and assigns their position. Returns `None` if every file is in
    /// use.
    fn dequeue_commits(&self, outcome: &mut CommitOutcome) -> Option<PendingWrite> {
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
            outcome.logs_to_flush = ring.all_logs_to_flush();
            return None;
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
        outcome.logs_to_flush = ring.logs_to_flush();
        Some(PendingWrite { slot, start, header, zeros, commits })
    }

    fn write(files: &WalFiles, next: &mut PendingWrite) -> Result<()> {
        let first_block = next.header.as_ref().map(FileHeader::encode).unwrap_or_default();
        let mut slices = vec![IoSlice::new(&first_block)];
        for (commit, id) in &mut next.commits {
            slices.push(IoSlice::new(commit.seal(*id)));
        }
        let file = files.get(next.slot);
        if let Some(zeros) = next.zeros.take() {
            file.fill_with_zeros(zeros)?;
        }
        file.write(&mut slices, next.start - first_block.len() as u64)?;
        file.sync()
    }

    fn finish_commit(&self, commits: Vec<PendingCommit>, outcome: &mut CommitOutcome) {
        let mut len = 0;
        for commit in &commits {
            self.backlog_bytes.fetch_sub(commit.record_bytes, Ordering::Relaxed);
            self.recorded_event.fetch_max(commit.last_event, Ordering::AcqRel);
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
    }

    fn reject(&self, commits: impl Iterator<Item = PendingCommit>, outcome: &mut CommitOutcome) {
        for commit in commits {
            self.backlog_bytes.fetch_sub(commit.record_bytes, Ordering::Relaxed);
            outcome.rejected_logs.extend(commit.logs.into_keys());
        }
    }

    /// Rejects the buffered entries, and removes the files unless a log has to flush first.
    fn drain(&self, files: &mut WalFiles, outcome: &mut CommitOutcome) {
        let queued = self.shared.lock().queue.take_all();
        self.reject(queued, outcome);
        outcome.logs_to_flush = self.ring.lock().logs_with_entries();
        if !outcome.logs_to_flush.is_empty() {
            return;
        }
        match self.remove_files(files) {
            Ok(()) => self.shared.lock().mode = Mode::Suspended,
            Err(error) => {
                self.suspend(&error);
                outcome.error.get_or_insert(error);
            }
        }
    }

    fn remove_files(&self, files: &mut WalFiles) -> Result<()> {
        let newest = self.ring.lock().current();
        files.remove_all(newest)?;
        let mut shared = self.shared.lock();
        let mut ring = self.ring.lock();
        *ring = Ring::new(ring.directory_id(), self.size);
        shared.has_files = false;
        shared.is_full = false;
        self.recorded_event.store(shared.events, Ordering::Release);
        Ok(())
    }

    /// Removes the files during a clean shutdown, after every log has been closed.
    ///
    /// # Errors
    /// Fails on an I/O error, or if the WAL is still needed because a log was not closed cleanly.
    pub fn close(&self) -> Result<()> {
        let mut files = self.files.lock();
        let mut shared = self.shared.lock();
        if shared.mode == Mode::Recovering || self.ring.lock().files_in_use() > 0 {
            return Err(Error::InUse { path: self.directory.clone() });
        }
        shared.mode = Mode::Draining;
        drop(shared);
        self.remove_files(&mut files)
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
