//! Pure. Record batches, magic 2: read in place, checked, patched, built and compressed.
//!
//! Records are never copied: a [`BatchView`] borrows its bytes, a [`Batch`] owns a slice of the received buffer.
//! Every length and count in the bytes is checked before it is used.
//!
//! # Layout
//! - `header`: the 61 bytes before the records, and the attribute bits
//! - `batch`: one batch in place; `batches`: one after another, with a cut-off tail
//! - `record`: one record; `contents`: the records of a batch; `reader`: the same in bounded memory;
//!   `walk`: the one parser below all of them
//! - `validate`: checks before an append; `patch`: changes in place
//! - `builder`: writes batches; `rebuild`: writes one again; `control`: control records
//! - `transaction`: producers and the ends of their transactions
//! - `compression`: gzip, snappy, lz4, zstd
mod batch;
mod batches;
mod builder;
pub mod compression;
mod contents;
mod control;
mod error;
mod header;
mod patch;
mod reader;
mod rebuild;
mod record;
mod transaction;
mod validate;
mod varint;
mod walk;

pub use batch::{Batch, BatchView, crc32c, is_old_message};
pub use batches::{BatchViews, Batches};
pub use builder::{BatchBuilder, BatchOptions, BuildError, record_bytes, record_bytes_max};
pub use compression::{Compression, CompressionError, CompressionType};
pub use contents::{RECORDS_BYTES_MAX, RecordViews, Records};
pub use control::{ControlError, ControlType, EndTransactionMarker, control_batch};
pub use error::{BatchError, RecordError};
pub use header::{
    Attributes, BatchHeader, HEADER_BYTES, LENGTH_OVERHEAD_BYTES, MAGIC, NO_PARTITION_LEADER_EPOCH,
    NO_PRODUCER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE, NO_TIMESTAMP, TimestampType,
    decrement_sequence, increment_sequence,
};
pub use patch::BatchMut;
pub use reader::RecordReader;
pub use rebuild::{rebuild, rebuild_within, retain, with_records};
pub use record::{HeaderView, Headers, Record, RecordHeader, RecordView};
pub use transaction::{EndedTransaction, ProducerEpoch};
pub use validate::{
    BatchLimits, DecompressionLimits, RecordFault, RecordFaultKind, RecordRules, Summary,
    check_batch, check_new_records, check_produce_shape, check_records, check_records_within,
    validate_produce,
};
