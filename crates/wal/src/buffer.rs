//! Buffers entries until the next commit. This module performs no I/O.
use std::collections::{HashMap, VecDeque};

use ottla_ids::LeaderEpoch;
use ottla_wire::TopicIdPartition;

use super::DurablePosition;
use super::layout::{
    BLOCK_BYTES, COMMIT_HEADER_BYTES, CommitId, ENTRY_HEADER_BYTES, EntryHeader, EntryKind, padded,
    seal_commit,
};

/// Maximum size of a commit, unless it consists of a single larger entry.
const COMMIT_BYTES_MAX: usize = 4 << 20;
/// Maximum number of buffers kept for reuse.
const SPARES_MAX: usize = 2;
/// For entries of at least this size, the buffer grows by the exact amount instead of doubling.
const LARGE_BYTES: usize = 256 << 10;

/// Batches written by a log.
#[derive(Clone, Copy, Debug)]
pub struct WalAppend<'a> {
    /// Log end offset before the append.
    pub previous_end_offset: i64,
    /// Offset of the first record.
    pub base_offset: i64,
    /// Offset of the last record.
    pub last_offset: i64,
    /// Leader epoch of the last batch.
    pub leader_epoch: LeaderEpoch,
    /// Number of times the log has been truncated so far.
    pub truncations: u64,
    /// The batches, in two pieces.
    pub records: [&'a [u8]; 2],
}

/// A change to a log other than an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WalEvent {
    /// The log was truncated to this offset.
    Truncated(i64),
    /// The log start moved to this offset.
    LogStartMoved(i64),
    /// The log was emptied and restarts at this offset.
    FullyTruncated(i64),
    /// The log was removed from the directory.
    Removed,
}

/// A commit's entries, and the logs it makes durable.
#[derive(Debug, Default)]
pub(crate) struct PendingCommit {
    /// Space for the commit header, followed by the entries.
    bytes: Vec<u8>,
    pub(crate) entries: u64,
    /// Total record bytes in the entries.
    pub(crate) record_bytes: u64,
    pub(crate) logs: HashMap<TopicIdPartition, DurablePosition>,
    /// The number of the last event in the entries, or 0.
    pub(crate) last_event: u64,
}

impl PendingCommit {
    fn with_buffer(mut bytes: Vec<u8>) -> PendingCommit {
        bytes.clear();
        bytes.resize(COMMIT_HEADER_BYTES, 0);
        PendingCommit { bytes, ..PendingCommit::default() }
    }

    /// Returns the size on disk, including padding.
    pub(crate) fn len(&self) -> u64 {
        padded(self.bytes.len() as u64)
    }

    /// Fills in the header and returns the bytes to write.
    pub(crate) fn seal(&mut self, id: CommitId) -> &[u8] {
        seal_commit(&mut self.bytes, id);
        &self.bytes
    }

    fn push(&mut self, header: EntryHeader, records: &[&[u8]]) {
        // Reserve space for the padding too, so that adding it does not copy a large buffer.
        let len = self.bytes.len() + ENTRY_HEADER_BYTES + header.bytes as usize;
        let more = padded(len as u64) as usize - self.bytes.len();
        if more > self.bytes.capacity() - self.bytes.len() && header.bytes as usize >= LARGE_BYTES {
            self.bytes.reserve_exact(more);
        }
        self.bytes.extend(header.encode());
        for slice in records {
            self.bytes.extend_from_slice(slice);
        }
        self.entries += 1;
        self.record_bytes += u64::from(header.bytes);
    }
}

/// The queue of commits waiting to be written.
#[derive(Debug)]
pub(crate) struct CommitQueue {
    waiting: VecDeque<PendingCommit>,
    spares: Vec<Vec<u8>>,
    /// Size of the largest commit that fits in a file.
    commit_bytes_max: u64,
}

impl CommitQueue {
    /// Creates an empty buffer for files of `file_bytes` bytes.
    pub(crate) fn new(file_bytes: u64) -> CommitQueue {
        let commit_bytes_max = file_bytes.saturating_sub(BLOCK_BYTES);
        CommitQueue { waiting: VecDeque::new(), spares: Vec::new(), commit_bytes_max }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Buffers an append. Returns false if it is too large for a file.
    pub(crate) fn append(&mut self, key: TopicIdPartition, append: &WalAppend<'_>) -> bool {
        let bytes: usize = append.records.iter().map(|slice| slice.len()).sum();
        let commit_bytes = padded((COMMIT_HEADER_BYTES + ENTRY_HEADER_BYTES + bytes) as u64);
        let Ok(len) = u32::try_from(bytes) else { return false };
        if commit_bytes > self.commit_bytes_max.min(u64::from(u32::MAX)) {
            return false;
        }
        let &WalAppend { previous_end_offset, base_offset, last_offset, leader_epoch, .. } = append;
        let kind =
            EntryKind::WalAppend { previous_end_offset, base_offset, last_offset, leader_epoch };
        let commit = self.commit_with_capacity(bytes);
        commit.push(EntryHeader { key, kind, bytes: len }, &append.records);
        let end_offset = last_offset + 1;
        let truncations = append.truncations;
        let reached =
            commit.logs.entry(key).or_insert(DurablePosition { end_offset, bytes: 0, truncations });
        reached.end_offset = end_offset;
        reached.truncations = truncations;
        reached.bytes += bytes as u64;
        true
    }

    /// Buffers a log event with its number.
    pub(crate) fn append_event(&mut self, key: TopicIdPartition, event: WalEvent, number: u64) {
        let kind = match event {
            WalEvent::Truncated(offset) => EntryKind::Truncated { offset },
            WalEvent::LogStartMoved(offset) => EntryKind::LogStartMoved { offset },
            WalEvent::FullyTruncated(offset) => EntryKind::FullyTruncated { offset },
            WalEvent::Removed => EntryKind::Removed,
        };
        let commit = self.commit_with_capacity(0);
        commit.push(EntryHeader { key, kind, bytes: 0 }, &[]);
        commit.last_event = number;
    }

    /// Records that a log was truncated to `offset`, so its buffered entries beyond that offset are
    /// no longer needed.
    pub(crate) fn on_truncated(&mut self, key: TopicIdPartition, offset: i64) {
        for commit in &mut self.waiting {
            if let Some(log) = commit.logs.get_mut(&key) {
                log.end_offset = offset.min(log.end_offset);
            }
        }
    }

    /// Stops tracking a log's buffered entries.
    pub(crate) fn release(&mut self, key: TopicIdPartition) {
        for commit in &mut self.waiting {
            commit.logs.remove(&key);
        }
    }

    fn commit_with_capacity(&mut self, bytes: usize) -> &mut PendingCommit {
        let limit = (COMMIT_BYTES_MAX as u64).min(self.commit_bytes_max) as usize;
        let fits =
            |commit: &PendingCommit| commit.bytes.len() + ENTRY_HEADER_BYTES + bytes <= limit;
        if !self.waiting.back().is_some_and(fits) {
            let spare = self.spares.pop().unwrap_or_default();
            self.waiting.push_back(PendingCommit::with_buffer(spare));
        }
        self.waiting.back_mut().expect("the queue has at least one commit")
    }

    /// Dequeues as many commits as fit in `available_bytes` bytes. The first commit is returned even if it
    /// does not fit, in which case the caller starts the next file.
    pub(crate) fn take(&mut self, available_bytes: u64) -> Vec<PendingCommit> {
        let mut taken: Vec<PendingCommit> = self.waiting.pop_front().into_iter().collect();
        let mut len: u64 = taken.iter().map(PendingCommit::len).sum();
        while let Some(next) = self.waiting.front()
            && len + next.len() <= available_bytes
        {
            len += next.len();
            taken.extend(self.waiting.pop_front());
        }
        taken
    }

    /// Dequeues all commits.
    pub(crate) fn take_all(&mut self) -> impl Iterator<Item = PendingCommit> + use<> {
        std::mem::take(&mut self.waiting).into_iter()
    }

    /// Requeues commits that could not be written yet.
    pub(crate) fn requeue(&mut self, taken: Vec<PendingCommit>) {
        for commit in taken.into_iter().rev() {
            self.waiting.push_front(commit);
        }
    }

    /// Keeps a written commit's buffer for reuse.
    pub(crate) fn reuse(&mut self, written: PendingCommit) {
        if self.spares.len() < SPARES_MAX && written.bytes.capacity() <= COMMIT_BYTES_MAX {
            self.spares.push(written.bytes);
        }
    }
}
