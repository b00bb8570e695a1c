//! Builds record batches from a coordinator's records.

use bytes::{Bytes, BytesMut};
use ottla_log::{AppendOrigin, Verification};
use ottla_replicas::{AppendOptions, Predecessor};
use ottla_wire::ErrorCode;
use ottla_wire::records::{
    BatchBuilder, BatchOptions, Compression, EndedTransaction, ProducerIdAndEpoch,
};

use super::shard::BatchType;

/// Maximum overhead per record on top of its key and value: lengths, deltas and the header count.
const RECORD_OVERHEAD_MAX: usize = 32;

/// Size of a batch header.
const HEADER_BYTES: usize = 61;

/// An encoded record.
#[derive(Clone, Debug)]
pub(super) struct EncodedRecord {
    pub now_ms: i64,
    pub key: Bytes,
    pub value: Option<Bytes>,
}

impl EncodedRecord {
    /// Returns an upper bound on the record's uncompressed size in a batch.
    pub(super) fn bytes_max(&self) -> usize {
        self.key.len() + self.value.as_ref().map_or(0, Bytes::len) + RECORD_OVERHEAD_MAX
    }
}

/// Returns true if this many bytes of records fit into a batch of `bytes_max`, however badly they compress.
pub(super) fn fits(bytes: usize, compression: Compression, bytes_max: usize) -> bool {
    // No codec expands incompressible data by more than a sixth.
    let headroom = if compression == Compression::NONE { 0 } else { bytes / 6 };
    HEADER_BYTES + bytes + headroom <= bytes_max
}

/// Builds the batches for records that may be too large or must not share a batch. Records that
/// exceed `bytes_max` are split across several batches if `may_split` is set.
///
/// # Errors
/// Returns `UNKNOWN_SERVER_ERROR` if the records exceed `bytes_max` and cannot be split.
pub(super) fn split_into_batches(
    batch_type: BatchType,
    entries: &[EncodedRecord],
    may_split: bool,
    compression: Compression,
    bytes_max: usize,
    now_ms: i64,
) -> Result<Vec<Bytes>, ErrorCode> {
    let batch = build_batch(batch_type, entries, compression, now_ms)?;
    if batch.len() <= bytes_max {
        return Ok(vec![batch]);
    }
    if !may_split || entries.len() == 1 {
        return Err(ErrorCode::UnknownServerError);
    }
    let split = |half| split_into_batches(batch_type, half, true, compression, bytes_max, now_ms);
    let (first, second) = entries.split_at(entries.len() / 2);
    Ok([split(first)?, split(second)?].concat())
}

/// Builds a single batch.
///
/// # Errors
/// Returns `UNKNOWN_SERVER_ERROR` if the records cannot be encoded as a batch.
pub(super) fn build_batch(
    batch_type: BatchType,
    entries: &[EncodedRecord],
    compression: Compression,
    now_ms: i64,
) -> Result<Bytes, ErrorCode> {
    let options = match batch_type {
        BatchType::Marker(ended) => {
            let ProducerIdAndEpoch { producer_id, producer_epoch } = ended.producer;
            let batch = ended.marker().batch(producer_id, producer_epoch, now_ms);
            return batch.map(BytesMut::freeze).map_err(|_| ErrorCode::UnknownServerError);
        }
        BatchType::Transaction(producer) => BatchOptions {
            producer_id: producer.producer_id,
            producer_epoch: producer.producer_epoch,
            base_sequence: 0,
            is_transactional: true,
            compression,
            ..BatchOptions::default()
        },
        BatchType::Plain { base_sequence } => {
            BatchOptions { base_sequence, compression, ..BatchOptions::default() }
        }
    };
    let mut builder = BatchBuilder::new(options);
    for EncodedRecord { now_ms, key, value } in entries {
        let appended = builder.append(*now_ms, Some(key), value.as_deref(), &[]);
        appended.map_err(|_| ErrorCode::UnknownServerError)?;
    }
    builder.build().map(BytesMut::freeze).map_err(|_| ErrorCode::UnknownServerError)
}

/// Returns the append options for a batch type.
pub(super) fn append_options(
    batch_type: BatchType,
    verification: Verification,
    now_ms: i64,
) -> AppendOptions {
    let transaction_version = match batch_type {
        BatchType::Marker(EndedTransaction { transaction_version, .. }) => transaction_version,
        BatchType::Plain { .. } | BatchType::Transaction(_) => 0,
    };
    let origin = AppendOrigin::Coordinator;
    AppendOptions {
        origin,
        required_acks: -1,
        now_ms,
        transaction_version,
        verification,
        predecessor: Predecessor::Settled,
    }
}

/// Maps an append error to the error that a coordinator's clients receive.
pub(super) fn error_for_client(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::NotEnoughReplicas
        | ErrorCode::NotEnoughReplicasAfterAppend
        | ErrorCode::RequestTimedOut
        | ErrorCode::UnknownTopicOrPartition => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        _ => ErrorCode::UnknownServerError,
    }
}
