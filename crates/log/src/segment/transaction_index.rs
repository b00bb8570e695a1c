//! The transaction index (`.txnindex`), which lists the aborted transactions whose markers are in
//! the segment.
//!
//! The file is created when the first entry is written.
use std::io::IoSlice;
use std::sync::OnceLock;

use bytes::Bytes;
use ottla_wire::codec::{decode_numbered, encode_numbered};
use ottla_wire::messages::AbortedTxn;

use super::file::LazyFile;
use crate::error::{Error, Result};

/// Size of a version field plus an [`AbortedTxn`].
const ENTRY_BYTES: usize = 34;
const VERSION: i16 = 0;

/// An entry in the transaction index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AbortedRange {
    pub(crate) producer_id: i64,
    pub(crate) first_offset: i64,
    /// Offset of the abort marker.
    pub(crate) last_offset: i64,
    /// The last stable offset once the marker was written.
    pub(crate) last_stable_offset: i64,
}

#[derive(Debug)]
pub(super) struct TransactionIndex {
    file: LazyFile,
    /// The file's size, read on demand; 0 if there is no file.
    bytes: OnceLock<u64>,
    /// True after a truncation that was not synced.
    is_truncated: bool,
}

impl TransactionIndex {
    /// Opens the index lazily. The file need not exist.
    pub(super) fn open(file: LazyFile) -> TransactionIndex {
        TransactionIndex { file, bytes: OnceLock::new(), is_truncated: false }
    }

    /// Records that the file does not exist.
    pub(super) fn mark_absent(&mut self) {
        self.bytes = OnceLock::from(0);
    }

    pub(super) fn file(&self) -> &LazyFile {
        &self.file
    }

    fn bytes(&self) -> Result<u64> {
        if let Some(bytes) = self.bytes.get() {
            return Ok(*bytes);
        }
        let bytes = self.file.len()?;
        Ok(*self.bytes.get_or_init(|| bytes))
    }

    pub(super) fn is_empty(&self) -> Result<bool> {
        Ok(self.bytes()? == 0)
    }

    /// Returns true if the index is empty, and that needs no disk access.
    pub(super) fn is_known_empty(&self) -> bool {
        self.bytes.get() == Some(&0)
    }

    /// Returns true if a flush must include the file.
    pub(super) fn needs_sync(&self) -> Result<bool> {
        Ok(self.is_truncated || !self.is_empty()?)
    }

    /// Repeats the truncation so that the next sync persists it.
    pub(super) fn repeat_truncation(&mut self) -> Result<()> {
        if self.file.exists()? { self.cut_to(self.bytes()?) } else { Ok(()) }
    }

    pub(super) fn append(&mut self, aborted: AbortedRange) -> Result<()> {
        let AbortedRange { producer_id, first_offset, last_offset, last_stable_offset } = aborted;
        let aborted = AbortedTxn { producer_id, first_offset, last_offset, last_stable_offset };
        let entry = encode_numbered(VERSION, VERSION, &aborted)
            .map_err(|error| Error::corrupt(&self.file.path(), error.to_string()))?;
        let bytes = self.bytes()?;
        self.file.write(&mut [IoSlice::new(&entry)], bytes)?;
        self.bytes = OnceLock::from(bytes + ENTRY_BYTES as u64);
        Ok(())
    }

    pub(super) fn clear(&mut self) -> Result<()> {
        self.cut(0)
    }

    /// Drops transactions whose marker is at `offset` or later.
    pub(super) fn truncate_to(&mut self, offset: i64) -> Result<()> {
        let kept = self.read()?.iter().take_while(|aborted| aborted.last_offset < offset).count();
        self.cut((kept * ENTRY_BYTES) as u64)
    }

    fn cut(&mut self, bytes: u64) -> Result<()> {
        if self.bytes()? > bytes { self.cut_to(bytes) } else { Ok(()) }
    }

    fn cut_to(&mut self, bytes: u64) -> Result<()> {
        self.file.set_len(bytes)?;
        self.is_truncated = true;
        self.bytes = OnceLock::from(bytes);
        Ok(())
    }

    /// Reads all entries in marker order.
    pub(super) fn read(&self) -> Result<Vec<AbortedRange>> {
        decode_all(&self.read_bytes()?).map_err(|detail| Error::corrupt(&self.file.path(), detail))
    }

    /// Reads the raw file.
    pub(super) fn read_bytes(&self) -> Result<Bytes> {
        let mut entries = vec![0; self.bytes()? as usize];
        if !entries.is_empty() {
            self.file.read_exact(&mut entries, 0)?;
        }
        Ok(entries.into())
    }
}

/// Decodes an index, or describes how it is corrupt.
pub(super) fn decode_all(entries: &Bytes) -> std::result::Result<Vec<AbortedRange>, String> {
    if !entries.len().is_multiple_of(ENTRY_BYTES) {
        return Err("its size is not a multiple of the entry size".to_owned());
    }
    let decode = |at: usize| {
        let AbortedTxn { producer_id, first_offset, last_offset, last_stable_offset } =
            decode_numbered(&entries.slice(at..at + ENTRY_BYTES))
                .map_err(|error| error.to_string())?;
        if first_offset > last_offset {
            return Err("a transaction ends before it starts".to_owned());
        }
        Ok(AbortedRange { producer_id, first_offset, last_offset, last_stable_offset })
    };
    (0..entries.len()).step_by(ENTRY_BYTES).map(decode).collect()
}
