//! Records out of the log's batches, for order by key and for dead letters. No other group's batches are opened.

use ottla_log::{FileSlice, SliceBatch};
use ottla_wire::ErrorCode;
use ottla_wire::records::{Batch, BatchError, RecordReader};

/// The decompressed size beyond which a record counts as unreadable.
const RECORD_BYTES_MAX: usize = 64 << 20;

/// Opens one batch of a slice. The outer error is the disk's, the inner one the batch's.
pub(super) fn unpack(
    slice: &FileSlice,
    place: &SliceBatch,
) -> Result<Result<RecordReader, BatchError>, ErrorCode> {
    let bytes = slice.clone().truncated(place.end).after(place.start).read().map_err(unreadable)?;
    let reader = Batch::first(&bytes).and_then(|batch| batch.reader());
    Ok(reader.map(|reader| reader.with_record_limit(RECORD_BYTES_MAX)))
}

/// Logs a fault of the disk, and returns the error that members see.
pub(super) fn unreadable(error: impl std::fmt::Display) -> ErrorCode {
    tracing::error!(%error, "cannot read records for a share group");
    ErrorCode::KafkaStorageError
}
