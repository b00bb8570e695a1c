//! The interface of a write path, and the variants that write to a segment before they acknowledge.

use anyhow::{Result, ensure};
use ottla_wire::records::crc32c;
use ottla_world::padding::{Padding, ZEROS};
use std::fs::File;
use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use crate::ring::Ring;
use crate::slots::Slots;

/// Gathered bytes are written in aligned blocks of this size.
pub const BLOCK_BYTES: usize = 256 << 10;
/// Gathered bytes are written after this time, even if their block is incomplete.
pub const LINGER_MS: i64 = 1000;
pub const HEADER_BYTES: usize = 64;

/// The number of writes to files.
pub static WRITES: AtomicU64 = AtomicU64::new(0);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Variant {
    /// One write per batch, with Ottla's zero padding.
    Padded,
    /// One padded write per partition for the requests of all readable connections.
    SharedWrite,
    /// A ring in ordinary memory. The requests of one read share a write to a copy of the ring.
    WrittenRing,
    /// A ring in a mapped file.
    MappedRing,
    /// Slots in a mapped file, which are written through the page cache.
    MappedSlots,
    /// Slots in a mapped file, which background threads write with `O_DIRECT`.
    DirectSlots,
}

impl Variant {
    pub const ALL: [Variant; 6] = [
        Self::Padded,
        Self::SharedWrite,
        Self::WrittenRing,
        Self::MappedRing,
        Self::MappedSlots,
        Self::DirectSlots,
    ];

    pub fn open<'a>(self, directory: &Path, files: &'a [File]) -> Result<Box<dyn Store + 'a>> {
        Ok(match self {
            Self::Padded | Self::SharedWrite => Box::new(Immediate {
                files,
                logs: vec![(0, Padding::default()); files.len()],
                shares_writes: self == Self::SharedWrite,
            }),
            Self::WrittenRing | Self::MappedRing => {
                Box::new(Ring::new(directory, files, self == Self::MappedRing)?)
            }
            Self::MappedSlots | Self::DirectSlots => {
                Box::new(Slots::new(directory, files, self == Self::DirectSlots)?)
            }
        })
    }
}

#[derive(Clone, Copy)]
pub struct Append<'a> {
    pub partition: usize,
    /// The batch's position in the segment.
    pub position: usize,
    pub batch: &'a [u8],
}

pub trait Store {
    /// Stores batches so that they outlive the process.
    fn append(&mut self, appends: &mut [Append], now_ms: i64) -> Result<()>;

    /// Returns the bytes in memory from a position onward, as ordered pieces with their positions.
    /// All other bytes are in the segment.
    fn gathered(&self, _partition: usize, _from: usize) -> Vec<(usize, &[u8])> {
        Vec::new()
    }

    /// Brings the segments of idle partitions up to date.
    fn expire(&mut self, now_ms: i64) -> Result<()>;

    /// Completes all segments, and returns the CPU seconds of any background threads.
    fn close(&mut self) -> Result<f64> {
        self.expire(i64::MAX)?;
        Ok(0.0)
    }
}

struct Immediate<'a> {
    files: &'a [File],
    /// The end of each segment's batches, and the padding after it.
    logs: Vec<(u64, Padding)>,
    shares_writes: bool,
}

impl Store for Immediate<'_> {
    fn append(&mut self, appends: &mut [Append], now_ms: i64) -> Result<()> {
        if self.shares_writes {
            appends.sort_by_key(|append| append.partition);
        }
        let mut slices = Vec::new();
        for group in appends.chunk_by(|a, b| self.shares_writes && a.partition == b.partition) {
            let Append { partition, position, .. } = group[0];
            let (end, padding) = &mut self.logs[partition];
            *end += group.iter().map(|append| append.batch.len() as u64).sum::<u64>();
            let zeros = padding.zeros_to_write(*end, now_ms);
            slices.clear();
            slices.extend(group.iter().map(|append| IoSlice::new(append.batch)));
            slices.push(IoSlice::new(&ZEROS[..zeros]));
            write(&self.files[partition], &slices, position)?;
            padding.record_write(position as u64, *end, zeros as u64, now_ms);
        }
        Ok(())
    }

    fn expire(&mut self, now_ms: i64) -> Result<()> {
        for (file, (end, padding)) in self.files.iter().zip(&mut self.logs) {
            if padding.should_trim(*end, now_ms) == Some(true) {
                file.set_len(*end)?;
                *padding = Padding::default();
            }
        }
        Ok(())
    }
}

pub fn segment_path(directory: &Path, partition: usize) -> PathBuf {
    directory.join(format!("{partition}.log"))
}

pub fn write(file: &File, slices: &[IoSlice], position: usize) -> Result<()> {
    WRITES.fetch_add(1, Ordering::Relaxed);
    let written = rustix::io::pwritev(file, slices, position as u64)?;
    ensure!(written == slices.iter().map(|slice| slice.len()).sum::<usize>(), "short write");
    Ok(())
}

/// Encodes a header for replay. Its checksum covers the batch up to and including the batch's own
/// CRC, which covers the rest.
pub fn replay_header(fields: [usize; 4], batch: &[u8]) -> [u8; HEADER_BYTES] {
    let mut header = [0; HEADER_BYTES];
    header[4..25].copy_from_slice(&batch[..21]);
    header[32..].copy_from_slice(fields.map(|field| (field as u64).to_le_bytes()).as_flattened());
    let crc = crc32c(&header[4..]);
    header[..4].copy_from_slice(&crc.to_le_bytes());
    header
}
