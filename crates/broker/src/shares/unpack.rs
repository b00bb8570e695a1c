//! Decodes records from log batches for key ordering and dead-letter queues. Other share groups
//! never need their batches decoded.

use ottla_log::{FileSlice, SliceBatch};
use ottla_wire::ErrorCode;
use ottla_wire::records::{Batch, BatchError, RecordReader};

/// Maximum decompressed size of a record. Larger records are treated as unreadable.
const RECORD_BYTES_MAX: usize = 64 << 20;

/// Opens one batch in a slice. The outer error is a disk error, and the inner error is a decoding
/// error.
pub(super) fn open_batch(
    slice: &FileSlice,
    location: &SliceBatch,
) -> Result<Result<RecordReader, BatchError>, ErrorCode> {
    let bytes =
        slice.clone().truncated(location.end).after(location.start).read().map_err(read_error)?;
    let reader = Batch::first(&bytes).and_then(|batch| batch.reader());
    Ok(reader.map(|reader| reader.with_record_limit(RECORD_BYTES_MAX)))
}

/// Logs a disk error and returns the error code that members see.
pub(super) fn read_error(error: ottla_log::Error) -> ErrorCode {
    match error {
        ottla_log::Error::CacheMiss => {}
        error => tracing::error!(%error, "cannot read records for a share group"),
    }
    ErrorCode::KafkaStorageError
}
