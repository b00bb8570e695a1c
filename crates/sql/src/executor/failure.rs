//! The rows that fail under PostgreSQL's rules.
//!
//! An operator leaves a failed row out and passes a [`Failure`] to its host, whatever the user has
//! chosen to do with such rows. A failure has its row's weight, so retracting the row retracts the
//! failure. A host adds the weights up until its dataflow has been flushed. A row that came and went
//! in the meantime therefore never counts.

use std::collections::BTreeMap;

use ottla_streams_core::task::InputRecord;
use ottla_streams_core::{Error, ErrorKind};
use twox_hash::XxHash3_64;

use super::topic_input::report_row;
use crate::batch::Batch;
use crate::dropped_rows::{DropReason, DroppedRows};
use crate::error::SqlState;
use crate::processing_errors::ErrorReporter;
use crate::row_error::row_error;

const MESSAGE_BYTES_MAX: usize = 1000;
/// The approximate memory of an entry in [`FailureChanges`], apart from its message.
const ENTRY_BYTES: usize = 80;

/// Identifies a row that can be retracted. It is stored, and depends only on the row's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RowId(pub u64);

impl RowId {
    /// Identifies a row by the concatenation of its encoded parts.
    pub fn new(parts: &[&[u8]]) -> Self {
        Self(XxHash3_64::oneshot(&parts.concat()))
    }
}

/// A row that cannot be computed, read or written, or the retraction of such a row.
#[derive(Clone, Copy)]
pub(crate) struct Failure<'a> {
    /// The cause. A retraction needs none.
    pub message: &'a str,
    pub weight: i64,
    /// `None` if the row is never retracted.
    pub id: Option<RowId>,
    /// The row's entry in [`Batch::origins`].
    pub origin: Option<u32>,
    /// Whether the processing log already has an entry for the failure.
    pub is_logged: bool,
}

impl<'a> Failure<'a> {
    /// Describes one row that is never retracted.
    pub fn lasting(message: &'a str) -> Self {
        Self { message, weight: 1, id: None, origin: None, is_logged: false }
    }

    pub fn retractable(message: &'a str, id: RowId, weight: i64) -> Self {
        Self { weight, id: Some(id), ..Self::lasting(message) }
    }

    /// Describes a row of a batch.
    pub fn of_row(message: &'a str, batch: &Batch, row: usize) -> Self {
        let mut values = Vec::new();
        batch.write_row(row, &mut values);
        let failure = Self::retractable(message, RowId::new(&[&values]), batch.weights[row]);
        Self { origin: batch.origin(row), ..failure }
    }
}

/// A number of failed rows, and the cause of one of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FailedRows {
    pub count: i64,
    pub message: String,
}

impl FailedRows {
    /// Adds or retracts rows. The first cause stays while there are any.
    pub fn add(&mut self, count: i64, message: &str) {
        if self.count <= 0 && count > 0 {
            self.message = shortened(message);
        }
        self.count = self.count.saturating_add(count);
    }
}

/// The net change in the failed rows since a dataflow's last flush.
#[derive(Default)]
pub(super) struct FailureChanges {
    /// The rows that are never retracted share the entry `None`. No count is zero.
    rows: BTreeMap<Option<RowId>, FailedRows>,
    bytes: usize,
}

impl FailureChanges {
    /// Adds a failure, and logs it unless it may be retracted. `records` holds its origin.
    pub fn add(
        &mut self,
        failure: Failure<'_>,
        records: &[InputRecord],
        reporting: Option<&(String, ErrorReporter)>,
    ) {
        let Failure { message, weight, id, origin, is_logged } = failure;
        assert!(id.is_some() || weight > 0, "a row that is retracted has an ID");
        if id.is_none() && !is_logged {
            report_row(reporting, records, origin, message, Some(skipped(weight)));
        }
        let rows = self.rows.entry(id).or_default();
        self.bytes -= rows.message.len();
        rows.add(weight, message);
        if rows.count == 0 {
            self.rows.remove(&id);
        } else {
            self.bytes += rows.message.len();
        }
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Returns the cause of a new failure that can no longer be retracted within the flush.
    pub fn cause(&self, is_flushed: bool) -> Option<&str> {
        let mut settled = self.rows.iter().take_while(|(id, _)| is_flushed || id.is_none());
        settled.find(|(_, rows)| rows.count > 0).map(|(_, rows)| &rows.message[..])
    }

    /// Removes and returns the changes after a flush, and logs the new failures that remain.
    pub fn take(
        &mut self,
        reporting: Option<&(String, ErrorReporter)>,
    ) -> BTreeMap<Option<RowId>, FailedRows> {
        let Self { rows, .. } = std::mem::take(self);
        for (_, rows) in rows.iter().filter(|(id, rows)| id.is_some() && rows.count > 0) {
            report_row(reporting, &[], None, &rows.message, Some(skipped(rows.count)));
        }
        rows
    }

    pub fn memory_bytes(&self) -> usize {
        self.rows.len() * ENTRY_BYTES + self.bytes
    }
}

/// Cuts a message, which can quote a value of any size. Its end is kept, because it can name a type.
pub(super) fn shortened(message: &str) -> String {
    if message.len() <= MESSAGE_BYTES_MAX {
        return message.to_owned();
    }
    let kept = MESSAGE_BYTES_MAX / 3;
    let start = &message[..message.floor_char_boundary(kept)];
    let end = &message[message.ceil_char_boundary(message.len() - kept)..];
    format!("{start}...{end}")
}

fn skipped(count: i64) -> DroppedRows {
    DroppedRows { reason: DropReason::Failed, count }
}

/// Returns the error that ends a client's query because of a failed row.
pub(super) fn failed_row(message: &str) -> Error {
    Error::new(ErrorKind::FailedProcessing, message)
}

/// Returns the error that ends a client's query because it exceeds a fixed limit.
pub(super) fn exceeded_limit(message: String) -> Error {
    Error::new(ErrorKind::UnsupportedOperation, message)
}

/// Returns the statement's error if the data has ended a client's query, and not the server.
pub fn statement_error(error: &Error) -> Option<crate::Error> {
    match error.kind() {
        ErrorKind::FailedProcessing => Some(row_error(error.message())),
        ErrorKind::UnsupportedOperation => {
            Some(crate::Error::new(error.message()).with_state(SqlState::ProgramLimitExceeded))
        }
        _ => None,
    }
}
