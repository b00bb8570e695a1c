//! Models a file's contents in the page cache, on disk and after a crash.
use super::SeededRandom;
use crate::Random;

const SECTOR_BYTES: usize = 512;
pub(super) const PAGE_BYTES: usize = 4096;

/// A file's bytes.
#[derive(Debug, Default)]
pub(super) struct Contents {
    /// Bytes in the page cache.
    pub(super) bytes: Vec<u8>,
    /// Bytes on disk.
    durable: Vec<u8>,
    /// Changes since the last sync, in order.
    unsynced: Vec<ContentChange>,
    pub(super) modified_ms: i64,
    /// Number of open handles. An unlinked file exists until its last handle is closed.
    pub(super) handles: usize,
}

#[derive(Debug)]
pub(super) enum ContentChange {
    Write { offset: usize, bytes: Vec<u8> },
    Resize(usize),
}

/// Which of the unsynced changes reach the disk.
#[derive(Clone, Copy)]
enum WritebackMode {
    Nothing,
    Everything,
    /// Each block of this size independently keeps its contents from some point since the last
    /// sync.
    Blocks(usize),
}

impl Contents {
    pub(super) fn apply(&mut self, change: ContentChange) {
        change.apply(&mut self.bytes);
        self.unsynced.push(change);
    }

    /// Applies all changes to the disk.
    pub(super) fn sync(&mut self) {
        for change in self.unsynced.drain(..) {
            change.apply(&mut self.durable);
        }
    }

    /// Returns true if a power failure would not change the file.
    pub(super) fn is_durable(&self) -> bool {
        self.unsynced.is_empty() && self.bytes == self.durable
    }

    /// Simulates a power failure.
    pub(super) fn crash(&mut self, random: &SeededRandom) {
        self.write_back(random);
        self.bytes.clone_from(&self.durable);
    }

    /// Simulates a failed sync. The unsynced changes may or may not reach the disk, and later syncs
    /// do not retry them. The page cache either keeps the written data or reverts to the data on
    /// disk.
    pub(super) fn fail_sync(&mut self, random: &SeededRandom) {
        self.write_back(random);
        if random.below(2) == 0 {
            self.bytes.clone_from(&self.durable);
        }
    }

    /// Writes back pages or individual sectors in any order. The file size is persisted
    /// independently, so it may cover unwritten pages, which read as zeros, or exclude written
    /// pages.
    fn write_back(&mut self, random: &SeededRandom) {
        let changes = std::mem::take(&mut self.unsynced);
        if changes.is_empty() {
            return;
        }
        let mode = match random.below(4) {
            0 => WritebackMode::Nothing,
            1 => WritebackMode::Everything,
            2 => WritebackMode::Blocks(PAGE_BYTES),
            _ => WritebackMode::Blocks(SECTOR_BYTES),
        };
        match mode {
            WritebackMode::Nothing => {}
            WritebackMode::Everything => {
                changes.iter().for_each(|change| change.apply(&mut self.durable));
            }
            WritebackMode::Blocks(block_bytes) => self.write_blocks(&changes, block_bytes, random),
        }
    }

    fn write_blocks(
        &mut self,
        changes: &[ContentChange],
        block_bytes: usize,
        random: &SeededRandom,
    ) {
        let moments = changes.len() as u64 + 1;
        let sizes_kept = random.below(moments) as usize;
        let salt = random.next_u64();
        let is_block_kept = |block: usize, index: usize| {
            SeededRandom::new(salt ^ (block as u64).wrapping_mul(0x2545_f491_4f6c_dd1d))
                .below(moments) as usize
                > index
        };
        let mut size = self.durable.len();
        // Blocks freed by a lost truncation are not written.
        let mut freed_from = usize::MAX;
        for (index, change) in changes.iter().enumerate() {
            let size_is_kept = index < sizes_kept;
            match change {
                ContentChange::Resize(len) if size_is_kept => {
                    self.durable.resize(*len, 0);
                    size = *len;
                }
                ContentChange::Resize(len) => {
                    freed_from = freed_from.min(len.next_multiple_of(block_bytes));
                }
                ContentChange::Write { offset, bytes } => {
                    if size_is_kept {
                        size = size.max(offset + bytes.len());
                    }
                    for (start, part) in split_into_blocks(*offset, bytes, block_bytes) {
                        if start < freed_from && is_block_kept(start / block_bytes, index) {
                            put(&mut self.durable, start, part);
                        }
                    }
                }
            }
        }
        self.durable.resize(size, 0);
    }
}

impl ContentChange {
    fn apply(&self, bytes: &mut Vec<u8>) {
        match self {
            ContentChange::Write { offset, bytes: written } => put(bytes, *offset, written),
            ContentChange::Resize(len) => bytes.resize(*len, 0),
        }
    }
}

fn put(bytes: &mut Vec<u8>, offset: usize, written: &[u8]) {
    let end = offset + written.len();
    if bytes.len() < end {
        bytes.resize(end, 0);
    }
    bytes[offset..end].copy_from_slice(written);
}

/// Splits a write at block boundaries.
fn split_into_blocks(
    offset: usize,
    written: &[u8],
    block_bytes: usize,
) -> impl Iterator<Item = (usize, &[u8])> {
    let mut rest = written;
    let mut position = offset;
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let room = block_bytes - position % block_bytes;
        let (part, later) = rest.split_at(room.min(rest.len()));
        let start = position;
        rest = later;
        position += part.len();
        Some((start, part))
    })
}
