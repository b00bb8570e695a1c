//! Reads batches sequentially from a segment file.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::Path;

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;
use ottla_wire::records::{Batch, RECORDS_BYTES_MAX, Record};

/// The end position of the length field within a batch.
const LENGTH_END: u64 = 12;
/// The end position of the magic byte. Kafka does not read a batch unless these bytes are present.
const MAGIC_END: u64 = 17;
/// The record overhead of the oldest message format, which is the smallest valid length.
const OVERHEAD_MIN: i32 = 14;

/// A segment file, or a part of it.
pub(super) struct Batches {
    file: File,
    name: String,
    position: u64,
    end: u64,
}

impl Batches {
    /// Opens `path` to read the batches that fit entirely within `bytes_max` bytes from `position`.
    pub(super) fn open(path: &Path, position: u64, bytes_max: u64) -> Result<Self> {
        let file = File::open(path).with_context(|| format!("cannot open {}", path.display()))?;
        let size = file.metadata()?.len();
        let end = position.saturating_add(bytes_max).min(size);
        Ok(Self { file, name: path.display().to_string(), position, end })
    }

    /// Returns the file position of the next batch.
    pub(super) fn position(&self) -> u64 {
        self.position
    }

    /// Returns the file position at which reading stops.
    pub(super) fn end(&self) -> u64 {
        self.end
    }

    /// Moves to another position in the file.
    pub(super) fn seek(&mut self, position: u64) {
        self.position = position;
    }

    /// Reads the next batch, or returns `None` if no complete batch remains.
    pub(super) fn next(&mut self) -> Result<Option<Batch>> {
        if self.position + MAGIC_END >= self.end {
            return Ok(None);
        }
        let mut start = [0; LENGTH_END as usize];
        self.file.seek(SeekFrom::Start(self.position))?;
        self.file.read_exact(&mut start)?;
        let length = i32::from_be_bytes([start[8], start[9], start[10], start[11]]);
        if length < OVERHEAD_MIN {
            bail!(
                "Found record size {length} smaller than minimum record overhead ({OVERHEAD_MIN}) in file {}.",
                self.name
            );
        }
        let size = LENGTH_END + u64::from(length.unsigned_abs());
        if self.position + size > self.end {
            return Ok(None);
        }
        let mut bytes = vec![0; usize::try_from(size)?];
        bytes[..start.len()].copy_from_slice(&start);
        self.file.read_exact(&mut bytes[start.len()..])?;
        let batch = Batch::first(&Bytes::from(bytes))
            .with_context(|| format!("at position {} of {}", self.position, self.name))?;
        self.position += size;
        Ok(Some(batch))
    }
}

/// Decodes a batch's records without verifying its checksum.
pub(super) fn records(batch: &Batch) -> Result<Vec<Record>> {
    Ok(batch.records(RECORDS_BYTES_MAX)?.iter().collect::<Result<_, _>>()?)
}
