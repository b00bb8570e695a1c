//! Reading, validating, patching, building and compressing record batches (magic 2). Performs no
//! I/O.
//!
//! Records are not copied: a [`BatchView`] borrows its bytes, and a [`Batch`] owns a slice of the
//! received buffer. Every length and count in the input is checked before it is used.
mod batch;
mod batches;
mod builder;
pub mod compression;
mod contents;
mod control;
mod error;
mod header;
mod legacy;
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
pub use transaction::{EndedTransaction, ProducerIdAndEpoch};
pub use validate::{
    BatchLimits, DecompressionLimits, RecordFault, RecordFaultKind, RecordRules, Summary,
    check_batch, check_new_records, check_produce_shape, check_records, validate_produce,
};
