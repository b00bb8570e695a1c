//! Iterators over consecutive batches, as found in fetch responses and log segments.
//!
//! The last batch may be incomplete, because a fetch stops at its byte limit and a crash can
//! interrupt a segment write.
use bytes::Bytes;

use super::{Batch, BatchError, BatchView};

/// An iterator over the batches in a slice. It stops before an incomplete batch or after the first
/// error.
#[derive(Clone, Debug)]
pub struct BatchViews<'a> {
    rest: &'a [u8],
    failed: bool,
    rejects_old_formats: bool,
}

impl<'a> BatchViews<'a> {
    /// Starts at the first byte of `bytes`.
    pub fn new(bytes: &'a [u8]) -> Self {
        BatchViews { rest: bytes, failed: false, rejects_old_formats: false }
    }

    /// Fails with [`BatchError::OldMagic`] at a message in format 0 or 1, which producers may not
    /// send.
    #[must_use]
    pub fn rejecting_old_formats(self) -> Self {
        BatchViews { rejects_old_formats: true, ..self }
    }

    /// Returns the unread bytes. If the iterator ended without an error, these are the incomplete
    /// trailing batch, if any.
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }
}

impl<'a> Iterator for BatchViews<'a> {
    type Item = Result<BatchView<'a>, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.failed {
            return None;
        }
        let parsed = if self.rejects_old_formats {
            BatchView::first_in_current_format(self.rest)
        } else {
            BatchView::first(self.rest)
        };
        match parsed {
            Ok(batch) => {
                self.rest = &self.rest[batch.bytes().len()..];
                Some(Ok(batch))
            }
            Err(BatchError::Truncated { .. }) => None,
            Err(error) => {
                self.failed = true;
                Some(Err(error))
            }
        }
    }
}

/// Iterates over the batches in a shared buffer, like [`BatchViews`]. Each batch is a slice of it.
#[derive(Clone, Debug)]
pub struct Batches {
    rest: Bytes,
    failed: bool,
}

impl Batches {
    /// Starts at the first byte of `bytes`.
    pub fn new(bytes: Bytes) -> Self {
        Batches { rest: bytes, failed: false }
    }

    /// Returns the unread bytes. See [`BatchViews::rest`].
    pub fn rest(&self) -> &Bytes {
        &self.rest
    }
}

impl Iterator for Batches {
    type Item = Result<Batch, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.failed {
            return None;
        }
        match Batch::first(&self.rest) {
            Ok(batch) => {
                self.rest = self.rest.slice(batch.bytes().len()..);
                Some(Ok(batch))
            }
            Err(BatchError::Truncated { .. }) => None,
            Err(error) => {
                self.failed = true;
                Some(Err(error))
            }
        }
    }
}
