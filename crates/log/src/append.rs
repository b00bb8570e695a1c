//! Validation of records before an append, with the same checks, order and error messages as a
//! Kafka broker.
//!
//! Validation needs only the log's settings, so it runs without the log's lock.
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ottla_wire::ErrorCode;
use ottla_wire::records::{
    BatchError, BatchHeader, BatchLimits, BatchMut, BatchView, BatchViews, Compression,
    CompressionType, DecompressionLimits, EndTransactionMarker, RecordFault, RecordRules, Summary,
    TimestampType, check_batch, check_new_records, rebuild_within,
};

use crate::config::LogConfig;
use crate::producers::Marker;

/// Limits on the contents of a new compressed batch. A larger `max.message.bytes` raises both size
/// limits.
///
/// Readers hold one record at a time, so the record limit bounds their memory. The batch limit bounds CPU time.
const DECOMPRESSED_RECORD_BYTES_MAX: usize = 64 << 20;
const DECOMPRESSED_BATCH_BYTES_MAX: usize = 1 << 30;
const HEADERS_MAX: usize = 100_000;

/// The origin of appended records, which determines how they are validated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendOrigin {
    /// A producer. Must send exactly one batch, which is fully validated.
    Client,
    /// A coordinator or controller. Sends one batch without sequence numbers, and may write control
    /// records.
    Coordinator,
    /// A follower replicating from its leader. Offsets are already assigned, and a partial last
    /// batch is dropped.
    Replication,
    /// The leader of the metadata quorum. Offsets are already assigned.
    RaftLeader,
}

/// The reason records were rejected, with Kafka's error code.
///
/// Kafka includes the message in a ProduceResponse only if there are record errors.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct AppendRejection {
    /// Error code for the response.
    pub code: ErrorCode,
    /// Kafka's message.
    pub message: String,
    /// The invalid records, if the error is specific to individual records.
    pub record_errors: Vec<RecordError>,
}

impl AppendRejection {
    pub(crate) fn new(code: ErrorCode, message: String) -> AppendRejection {
        AppendRejection { code, message, record_errors: Vec::new() }
    }
}

/// An invalid record in a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordError {
    /// Zero-based index of the record in its batch.
    pub batch_index: i32,
    /// Kafka's error message for the record.
    pub message: String,
}

/// The settings used for validation. Cheap to clone, and used without the log's lock.
#[derive(Clone, Debug)]
pub struct AppendPolicy {
    /// Partition name for error messages.
    pub(crate) partition: Arc<str>,
    /// The log's settings when the policy was created.
    pub(crate) config: Arc<LogConfig>,
}

/// Records that may be appended.
#[derive(Debug)]
pub struct ValidatedBatches {
    pub(crate) origin: AppendOrigin,
    pub(crate) bytes: Bytes,
    /// The batches in `bytes`, in order.
    pub(crate) batches: Vec<ValidatedBatch>,
    pub(crate) now_ms: i64,
    pub(crate) requires_known_producer: bool,
    /// The batches below this offset are copies of records that were produced at an unknown time.
    pub(crate) copied_below: i64,
}

impl ValidatedBatches {
    /// Sets whether a client's batch fails with `UNKNOWN_PRODUCER_ID` if the log has no state for
    /// its producer. Otherwise, such a producer can start at any sequence.
    #[must_use]
    pub fn require_known_producer(self, requires_known_producer: bool) -> Self {
        Self { requires_known_producer, ..self }
    }

    /// Returns the number of bytes that will be written.
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Returns the total number of records in the batches.
    pub fn record_count(&self) -> i64 {
        self.batches.iter().map(|batch| i64::from(batch.header.count)).sum()
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct ValidatedBatch {
    pub(crate) header: BatchHeader,
    /// The transaction marker, if the batch ends a transaction.
    pub(crate) marker: Option<Marker>,
}

impl AppendPolicy {
    /// Validates records (header, CRC, counts, timestamps, and keys in a compacted topic) and
    /// recompresses them if the settings require it. Does not need the log's lock.
    ///
    /// For [`AppendOrigin::Replication`] and [`AppendOrigin::RaftLeader`], only lengths, CRCs and
    /// offset order are checked.
    pub fn validate(
        &self,
        records: Bytes,
        origin: AppendOrigin,
        now_ms: i64,
    ) -> Result<ValidatedBatches, AppendRejection> {
        match origin {
            AppendOrigin::Client | AppendOrigin::Coordinator => {
                self.validate_one(records, origin, now_ms)
            }
            AppendOrigin::Replication | AppendOrigin::RaftLeader => {
                self.validate_with_offsets(records, origin, now_ms)
            }
        }
    }

    fn validate_one(
        &self,
        mut records: Bytes,
        origin: AppendOrigin,
        now_ms: i64,
    ) -> Result<ValidatedBatches, AppendRejection> {
        let reject = |error| self.rejection(error);
        let mut batches = BatchViews::new(&records).rejecting_old_formats();
        let batch = batches.next().ok_or(BatchError::NoBatch).flatten().map_err(reject)?;
        self.check_header(&batch, origin)?;
        if batches.next().is_some() {
            return Err(reject(BatchError::MoreThanOneBatch));
        }
        let rules = self.record_rules(now_ms);
        let summary =
            check_new_records(&batch, &rules, &self.decompression_limits()).map_err(reject)?;
        let rewritten = self.rewrite_if_needed(&batch, &summary, now_ms)?;
        let batch = match &rewritten {
            Some(rewritten) => BatchView::first(rewritten).map_err(reject)?,
            None => batch,
        };
        let validated = ValidatedBatch { header: *batch.header(), marker: self.marker_of(&batch)? };
        let size = batch.size();
        match rewritten {
            Some(rewritten) => records = rewritten,
            None => records.truncate(size),
        }
        Ok(ValidatedBatches {
            origin,
            batches: vec![validated],
            bytes: records,
            now_ms,
            requires_known_producer: false,
            copied_below: 0,
        })
    }

    /// Checks the header and the CRC.
    fn check_header(
        &self,
        batch: &BatchView<'_>,
        origin: AppendOrigin,
    ) -> Result<(), AppendRejection> {
        let limits = BatchLimits { bytes_max: self.bytes_max() };
        if origin == AppendOrigin::Client {
            return check_batch(batch, &limits).map_err(|error| self.rejection(error));
        }
        if batch.size() > limits.bytes_max {
            let size = batch.size();
            let maximum = limits.bytes_max;
            return Err(self.rejection(BatchError::TooLarge { size, maximum }));
        }
        batch.check_crc().map_err(|error| self.rejection(error))
    }

    fn decompression_limits(&self) -> DecompressionLimits {
        let record_bytes_max = DECOMPRESSED_RECORD_BYTES_MAX.max(self.bytes_max());
        DecompressionLimits {
            record_bytes_max: record_bytes_max.min(self.config.record_bytes_max()),
            batch_bytes_max: DECOMPRESSED_BATCH_BYTES_MAX.max(self.bytes_max()),
            headers_max: HEADERS_MAX,
        }
    }

    fn record_rules(&self, now_ms: i64) -> RecordRules {
        RecordRules {
            now_ms,
            timestamp_type: self.config.timestamp_type,
            before_max_ms: self.config.timestamp_before_max_ms,
            after_max_ms: self.config.timestamp_after_max_ms,
            needs_key: self.config.cleanup_policy.compact,
        }
    }

    /// Returns the rewritten batch, or `None` if the batch can be written as it was received.
    fn rewrite_if_needed(
        &self,
        batch: &BatchView<'_>,
        summary: &Summary,
        now_ms: i64,
    ) -> Result<Option<Bytes>, AppendRejection> {
        let (timestamp_type, max_timestamp) = match self.config.timestamp_type {
            TimestampType::LogAppendTime => (TimestampType::LogAppendTime, now_ms),
            TimestampType::CreateTime => (TimestampType::CreateTime, summary.max_timestamp),
        };
        let compression = self.target_compression(batch, summary.compression);
        let as_sent = compression.kind() == summary.compression && summary.has_consecutive_offsets;
        let timestamps_unchanged =
            batch.timestamp_type() == timestamp_type && batch.max_timestamp == max_timestamp;
        if as_sent && timestamps_unchanged {
            return Ok(None);
        }
        let mut bytes = if as_sent {
            BytesMut::from(batch.bytes())
        } else {
            let rebuilt = rebuild_within(batch, compression, self.bytes_max());
            rebuilt.map_err(|error| self.rejection(error))?
        };
        BatchMut::first(&mut bytes)
            .map_err(|error| self.rejection(error))?
            .set_max_timestamp(timestamp_type, max_timestamp);
        if bytes.len() > self.bytes_max() {
            return Err(AppendRejection::new(
                ErrorCode::MessageTooLarge,
                format!(
                    "Message batch size is {} bytes in append topartition {} which exceeds the maximum \
                     configured size of {}.",
                    bytes.len(),
                    self.partition,
                    self.bytes_max()
                ),
            ));
        }
        Ok(Some(bytes.freeze()))
    }

    /// Chooses the codec for a batch. Control batches stay uncompressed so that they can be read
    /// without a codec.
    fn target_compression(&self, batch: &BatchView<'_>, source: CompressionType) -> Compression {
        if batch.is_control() && source == CompressionType::None {
            return Compression::NONE;
        }
        self.config.compression.target(source)
    }

    fn bytes_max(&self) -> usize {
        usize::try_from(self.config.max_message_bytes).unwrap_or(0)
    }

    fn validate_with_offsets(
        &self,
        mut records: Bytes,
        origin: AppendOrigin,
        now_ms: i64,
    ) -> Result<ValidatedBatches, AppendRejection> {
        let mut batches: Vec<ValidatedBatch> = Vec::new();
        let mut views = BatchViews::new(&records);
        for batch in views.by_ref() {
            let batch = batch.map_err(|error| self.rejection(error))?;
            batch.check_crc().map_err(|error| self.rejection(error))?;
            let out_of_order =
                batches.last().is_some_and(|last| last.header.last_offset() >= batch.base_offset);
            // The offset after the batch must be representable too.
            if out_of_order
                || batch.base_offset < 0
                || !(batch.base_offset..i64::MAX).contains(&batch.last_offset())
            {
                return Err(AppendRejection::new(
                    ErrorCode::UnknownServerError,
                    format!("Out of order offsets found in append to {}", self.partition),
                ));
            }
            batches
                .push(ValidatedBatch { header: *batch.header(), marker: self.marker_of(&batch)? });
        }
        let complete = records.len() - views.rest().len();
        records.truncate(complete);
        Ok(ValidatedBatches {
            origin,
            batches,
            bytes: records,
            now_ms,
            requires_known_producer: false,
            copied_below: 0,
        })
    }

    /// Returns the marker if the batch is a control batch that ends a transaction.
    fn marker_of(&self, batch: &BatchView<'_>) -> Result<Option<Marker>, AppendRejection> {
        transaction_marker(batch).map_err(|detail| {
            let message = format!("{detail} in topic partition {}", self.partition);
            AppendRejection::new(ErrorCode::InvalidRecord, message)
        })
    }

    /// Converts a batch error, using Kafka's message wherever that message includes the partition.
    fn rejection(&self, error: BatchError) -> AppendRejection {
        let partition = &self.partition;
        let message = match &error {
            BatchError::NoBatch => "Record batch has no batches at all".to_owned(),
            BatchError::MoreThanOneBatch => {
                "Compressed outer record has more than one batch".to_owned()
            }
            BatchError::BaseOffset { base_offset } => format!(
                "The baseOffset of the record batch in the append to {partition} should be 0, but it is \
                 {base_offset}"
            ),
            BatchError::TooLarge { size, maximum } => format!(
                "The record batch size in the append to {partition} is {size} bytes which exceeds the \
                 maximum configured value of {maximum})."
            ),
            BatchError::Crc { stored, .. } => {
                format!("Record is corrupt (stored crc = {stored}) in topic partition {partition}.")
            }
            BatchError::OffsetRange { base_offset, last_offset } => format!(
                "Batch has an invalid offset range: [{base_offset}, {last_offset}] in topic partition \
                 {partition}"
            ),
            BatchError::Count { count } => format!(
                "Invalid reported count for record batch: {count} in topic partition {partition}"
            ),
            BatchError::CountMismatch { base_offset, last_offset, count } => format!(
                "Inconsistent batch offset range [{base_offset}, {last_offset}] and count of records \
                 {count} in topic partition {partition}"
            ),
            BatchError::ControlBatch => format!(
                "Clients are not allowed to write control records in topic partition {partition}"
            ),
            BatchError::Sequence { base_sequence, producer_id } => format!(
                "Invalid sequence number {base_sequence} in record batch with producerId {producer_id} in \
                 topic partition {partition}"
            ),
            BatchError::Records(faults) => return self.record_rejection(faults),
            other => other.to_string(),
        };
        AppendRejection::new(error.error_code(), message)
    }

    fn record_rejection(&self, faults: &[RecordFault]) -> AppendRejection {
        let record_errors: Vec<RecordError> = faults
            .iter()
            .map(|fault| RecordError {
                batch_index: fault.index,
                message: fault.kind.message(&self.partition),
            })
            .collect();
        let code = RecordFault::error_code(faults);
        let message = if code == ErrorCode::InvalidTimestamp {
            "One or more records have been rejected due to invalid timestamp".to_owned()
        } else {
            let shown: Vec<String> =
                record_errors.iter().take(3).map(RecordError::describe).collect();
            format!(
                "One or more records have been rejected due to {} record errors in total, and only showing \
                 the first three errors at most: [{}]",
                record_errors.len(),
                shown.join(", ")
            )
        };
        AppendRejection { code, message, record_errors }
    }
}

impl RecordError {
    /// Formats the error as a Kafka broker does.
    fn describe(&self) -> String {
        format!("RecordError(batchIndex={}, message='{}')", self.batch_index, self.message)
    }
}

/// Returns the marker in a producer's control batch. Returns `None` for any other batch, and for a
/// control batch that compaction has emptied.
pub(crate) fn transaction_marker(batch: &BatchView<'_>) -> Result<Option<Marker>, String> {
    if !batch.is_control() || !batch.has_producer_id() {
        return Ok(None);
    }
    let mut records = batch.reader().map_err(|error| error.to_string())?;
    let Some(record) = records.next_view() else { return Ok(None) };
    let record = record.map_err(|error| error.to_string())?;
    let marker =
        EndTransactionMarker::read(record.key, record.value).map_err(|error| error.to_string())?;
    Ok(Some(Marker { marker, timestamp: record.timestamp }))
}
