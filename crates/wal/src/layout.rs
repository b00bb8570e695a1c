//! The write-ahead log (WAL) file format. This module performs no I/O.
//!
//! The first block of a file holds its header. Commits follow, each aligned to a block boundary, so
//! no block is written twice in a generation (one use of a file, `generation` in the code) and
//! acknowledged data is never rewritten. A commit contains entries and is covered by a single CRC,
//! which makes it atomic. Integers are big-endian.
//!
//! Every commit includes the directory ID, the generation and a sequence number, so data from an
//! earlier generation or another directory is never mistaken for a valid commit.
use ottla_ids::LeaderEpoch;
use ottla_wire::records::crc32c;
use ottla_wire::{TopicIdPartition, Uuid};

/// Commit alignment.
pub(crate) const BLOCK_BYTES: u64 = 4096;
/// Size of a commit's header.
pub(crate) const COMMIT_HEADER_BYTES: usize = 48;
/// Size of an entry's header.
pub(crate) const ENTRY_HEADER_BYTES: usize = 56;

const MAGIC: [u8; 8] = *b"ottlajnl";
const VERSION: u32 = 1;
const FILE_HEADER_BYTES: usize = 72;
/// The flag for [`FileHeader::needs_markers`]. The lowest bit may be set, and is ignored.
const NEEDS_MARKERS: u64 = 2;

/// The file header, stored in the first block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileHeader {
    /// `directory.id` of the directory that owns the WAL.
    pub(crate) directory_id: Uuid,
    /// The file generation, incremented each time a file is started or reused.
    pub(crate) generation: u64,
    /// The first generation that recovery must read.
    pub(crate) oldest_generation: u64,
    /// Sequence number of the file's first commit.
    pub(crate) first_sequence: u64,
    /// True if only logs with a replay marker may use the entries.
    pub(crate) needs_markers: bool,
}

impl FileHeader {
    /// Encodes the file's first block.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(BLOCK_BYTES as usize);
        bytes.extend(MAGIC);
        bytes.extend([0; 4]);
        bytes.extend(VERSION.to_be_bytes());
        bytes.extend(self.directory_id.as_bytes());
        bytes.extend(self.generation.to_be_bytes());
        bytes.extend(self.oldest_generation.to_be_bytes());
        bytes.extend(self.first_sequence.to_be_bytes());
        let flags = if self.needs_markers { NEEDS_MARKERS } else { 0 };
        bytes.extend(flags.to_be_bytes());
        bytes.resize(FILE_HEADER_BYTES, 0);
        let crc = crc32c(&bytes[12..]);
        bytes[8..12].copy_from_slice(&crc.to_be_bytes());
        bytes.resize(BLOCK_BYTES as usize, 0);
        bytes
    }

    /// Decodes a file's first block. Returns `None` if it is torn or is not a WAL header.
    pub(crate) fn decode(block: &[u8]) -> Option<FileHeader> {
        let bytes = block.get(..FILE_HEADER_BYTES)?;
        let mut fields = Fields(bytes);
        if fields.take::<8>() != MAGIC
            || u32::from_be_bytes(fields.take()) != crc32c(&bytes[12..])
            || u32::from_be_bytes(fields.take()) != VERSION
        {
            return None;
        }
        Some(FileHeader {
            directory_id: Uuid::from_bytes(fields.take()),
            generation: u64::from_be_bytes(fields.take()),
            oldest_generation: u64::from_be_bytes(fields.take()),
            first_sequence: u64::from_be_bytes(fields.take()),
            needs_markers: u64::from_be_bytes(fields.take()) & NEEDS_MARKERS != 0,
        })
    }
}

/// A commit's directory, generation and sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CommitId {
    pub(crate) directory_id: Uuid,
    pub(crate) generation: u64,
    /// Commits are numbered consecutively across generations.
    pub(crate) sequence: u64,
}

/// Writes the header in front of the entries in `commit`, and pads the commit to a block boundary.
pub(crate) fn seal_commit(commit: &mut Vec<u8>, id: CommitId) {
    let entry_bytes = commit.len() - COMMIT_HEADER_BYTES;
    let entry_bytes = u32::try_from(entry_bytes).expect("a commit is smaller than its file");
    commit[4..8].copy_from_slice(&entry_bytes.to_be_bytes());
    commit[8..24].copy_from_slice(id.directory_id.as_bytes());
    commit[24..32].copy_from_slice(&id.generation.to_be_bytes());
    commit[32..40].copy_from_slice(&id.sequence.to_be_bytes());
    let crc = crc32c(&commit[4..]);
    commit[..4].copy_from_slice(&crc.to_be_bytes());
    commit.resize(padded(commit.len() as u64) as usize, 0);
}

/// Returns the size of the entries after `header` if it belongs to the expected commit.
pub(crate) fn commit_entry_bytes(header: &[u8], expected: CommitId) -> Option<usize> {
    let (id, entry_bytes) = commit_header(header)?;
    (id == expected && entry_bytes > 0).then_some(entry_bytes as usize)
}

/// Decodes the commit ID and the size of the entries without validating the header.
fn commit_header(header: &[u8]) -> Option<(CommitId, u32)> {
    let header = header.get(..COMMIT_HEADER_BYTES)?;
    let mut fields = Fields(&header[4..]);
    let entry_bytes = u32::from_be_bytes(fields.take());
    let id = CommitId {
        directory_id: Uuid::from_bytes(fields.take()),
        generation: u64::from_be_bytes(fields.take()),
        sequence: u64::from_be_bytes(fields.take()),
    };
    Some((id, entry_bytes))
}

/// Returns true if the CRC matches the commit's header and entries.
pub(crate) fn is_commit_valid(commit: &[u8]) -> bool {
    let stored = commit.first_chunk().map(|crc| u32::from_be_bytes(*crc));
    stored.is_some_and(|stored| stored == crc32c(&commit[4..]))
}

/// Rounds `len` up to a block boundary.
pub(crate) const fn padded(len: u64) -> u64 {
    len.next_multiple_of(BLOCK_BYTES)
}

/// An entry's content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EntryKind {
    /// Batches follow.
    WalAppend {
        /// Log end offset before the append.
        previous_end_offset: i64,
        base_offset: i64,
        last_offset: i64,
        leader_epoch: LeaderEpoch,
    },
    /// The log was truncated to this offset.
    Truncated { offset: i64 },
    /// The log start moved to this offset.
    LogStartMoved { offset: i64 },
    /// The log was emptied and restarts at this offset.
    FullyTruncated { offset: i64 },
    /// The log was removed from the directory.
    Removed,
}

/// An entry's header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EntryHeader {
    pub(crate) key: TopicIdPartition,
    pub(crate) kind: EntryKind,
    /// Number of record bytes that follow.
    pub(crate) bytes: u32,
}

impl EntryHeader {
    pub(crate) fn encode(&self) -> [u8; ENTRY_HEADER_BYTES] {
        let (kind, epoch, offsets) = match self.kind {
            EntryKind::WalAppend {
                previous_end_offset,
                base_offset,
                last_offset,
                leader_epoch,
            } => (1u32, leader_epoch.0, [previous_end_offset, base_offset, last_offset]),
            EntryKind::Truncated { offset } => (2, -1, [offset, 0, 0]),
            EntryKind::LogStartMoved { offset } => (3, -1, [offset, 0, 0]),
            EntryKind::FullyTruncated { offset } => (4, -1, [offset, 0, 0]),
            EntryKind::Removed => (5, -1, [0; 3]),
        };
        let mut bytes = [0; ENTRY_HEADER_BYTES];
        bytes[..4].copy_from_slice(&kind.to_be_bytes());
        bytes[4..8].copy_from_slice(&self.bytes.to_be_bytes());
        bytes[8..24].copy_from_slice(self.key.topic_id.as_bytes());
        bytes[24..28].copy_from_slice(&self.key.partition.to_be_bytes());
        bytes[28..32].copy_from_slice(&epoch.to_be_bytes());
        for (at, offset) in offsets.iter().enumerate() {
            bytes[32 + 8 * at..40 + 8 * at].copy_from_slice(&offset.to_be_bytes());
        }
        bytes
    }

    /// Decodes the header of the first entry in `bytes`. Returns `None` if the entry is invalid or
    /// incomplete.
    pub(crate) fn decode(bytes: &[u8]) -> Option<EntryHeader> {
        let header = bytes.get(..ENTRY_HEADER_BYTES)?;
        let mut fields = Fields(header);
        let kind = u32::from_be_bytes(fields.take());
        let len = u32::from_be_bytes(fields.take());
        let topic_id = Uuid::from_bytes(fields.take());
        let partition = i32::from_be_bytes(fields.take());
        let leader_epoch = i32::from_be_bytes(fields.take());
        let offset = i64::from_be_bytes(fields.take());
        let base_offset = i64::from_be_bytes(fields.take());
        let last_offset = i64::from_be_bytes(fields.take());
        let kind = match kind {
            1 => EntryKind::WalAppend {
                previous_end_offset: offset,
                base_offset,
                last_offset,
                leader_epoch: LeaderEpoch(leader_epoch),
            },
            2 => EntryKind::Truncated { offset },
            3 => EntryKind::LogStartMoved { offset },
            4 => EntryKind::FullyTruncated { offset },
            5 => EntryKind::Removed,
            _ => return None,
        };
        let is_complete = bytes.len() - ENTRY_HEADER_BYTES >= len as usize;
        is_complete.then_some(EntryHeader {
            key: TopicIdPartition { topic_id, partition },
            kind,
            bytes: len,
        })
    }
}

/// Reads fixed-size fields. The caller has already checked the length.
struct Fields<'a>(&'a [u8]);

impl Fields<'_> {
    fn take<const SIZE: usize>(&mut self) -> [u8; SIZE] {
        let (field, rest) = self.0.split_first_chunk().expect("the header's size was checked");
        self.0 = rest;
        *field
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: CommitId =
        CommitId { directory_id: Uuid::from_halves(7, 8), generation: 3, sequence: 41 };
    const KEY: TopicIdPartition =
        TopicIdPartition { topic_id: Uuid::from_halves(1, 2), partition: 5 };

    #[test]
    fn file_header_round_trips_and_detects_flipped_bits() {
        let header = FileHeader {
            directory_id: Uuid::from_halves(1, 2),
            generation: 9,
            oldest_generation: 7,
            first_sequence: 100,
            needs_markers: true,
        };
        let block = header.encode();
        assert_eq!(block.len() as u64, BLOCK_BYTES);
        assert_eq!(FileHeader::decode(&block), Some(header));
        for bit in 0..FILE_HEADER_BYTES * 8 {
            let mut damaged = block.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(FileHeader::decode(&damaged), None, "bit {bit}");
        }
        for len in 0..FILE_HEADER_BYTES {
            assert_eq!(FileHeader::decode(&block[..len]), None, "{len} bytes");
        }
    }

    #[test]
    fn entries_round_trip() {
        for kind in [
            EntryKind::WalAppend {
                previous_end_offset: 4,
                base_offset: 5,
                last_offset: 9,
                leader_epoch: LeaderEpoch(2),
            },
            EntryKind::Truncated { offset: 6 },
            EntryKind::LogStartMoved { offset: 7 },
            EntryKind::FullyTruncated { offset: 8 },
            EntryKind::Removed,
        ] {
            let header = EntryHeader { key: KEY, kind, bytes: 3 };
            let mut bytes = header.encode().to_vec();
            assert_eq!(
                EntryHeader::decode(&bytes),
                None,
                "an entry without its records should be rejected"
            );
            bytes.extend([0; 3]);
            assert_eq!(EntryHeader::decode(&bytes), Some(header));
            bytes[3] = 77;
            assert_eq!(
                EntryHeader::decode(&bytes),
                None,
                "an unknown entry kind should be rejected"
            );
        }
    }

    #[test]
    fn commit_is_all_or_nothing() {
        let header = EntryHeader { key: KEY, kind: EntryKind::Removed, bytes: 0 };
        let mut commit = vec![0; COMMIT_HEADER_BYTES];
        commit.extend(header.encode());
        let len = commit.len();
        seal_commit(&mut commit, ID);
        assert_eq!(commit.len() as u64, BLOCK_BYTES);
        assert_eq!(commit_entry_bytes(&commit, ID), Some(ENTRY_HEADER_BYTES));
        assert!(is_commit_valid(&commit[..len]));
        for bit in 0..len * 8 {
            let mut damaged = commit[..len].to_vec();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(!is_commit_valid(&damaged), "bit {bit}");
        }
        let others = [
            CommitId { directory_id: Uuid::ONE, ..ID },
            CommitId { generation: 2, ..ID },
            CommitId { sequence: 40, ..ID },
        ];
        for other in others {
            assert_eq!(commit_entry_bytes(&commit, other), None, "{other:?}");
        }
    }
}
