//! Validates a batch before a leader appends it.
//!
//! The checks run in Kafka's order: the structure of the request, the topic's limits, the
//! consistency of the batch header, and finally each record. An uncompressed batch is scanned once
//! in place. A compressed batch is streamed through a small buffer, so memory stays bounded
//! regardless of its decompressed size. Nothing else is allocated unless a record is rejected.
use std::ops::ControlFlow;

use super::compression::has_snappy_block_above;
use super::walk::{RecordLayout, walk_batch};
use super::{
    BatchError, BatchHeader, BatchView, BatchViews, CompressionType, NO_TIMESTAMP, RecordError,
    TimestampType,
};
use crate::ErrorCode;

/// Limits on a batch as a whole.
#[derive(Clone, Copy, Debug)]
pub struct BatchLimits {
    /// The topic's `max.message.bytes`.
    pub bytes_max: usize,
}

/// Limits on the contents of a compressed batch.
#[derive(Clone, Copy, Debug)]
pub struct DecompressionLimits {
    /// The maximum decompressed size of one record in bytes.
    pub record_bytes_max: usize,
    /// The maximum decompressed size of all records in bytes.
    pub batch_bytes_max: usize,
    /// The maximum number of headers per record. An empty header takes 2 bytes in a batch but 64
    /// bytes in a consumer's memory.
    pub headers_max: usize,
}

/// A topic's record validation rules.
#[derive(Clone, Copy, Debug)]
pub struct RecordRules {
    /// The broker's current time, in milliseconds since the Unix epoch.
    pub now_ms: i64,
    /// The topic's `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// The topic's `message.timestamp.before.max.ms`.
    pub before_max_ms: i64,
    /// The topic's `message.timestamp.after.max.ms`.
    pub after_max_ms: i64,
    /// True for compacted topics, whose records need keys.
    pub needs_key: bool,
}

/// A summary of the records in a valid batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The actual number of records.
    pub count: i32,
    /// The codec of the received batch.
    pub compression: CompressionType,
    /// The largest record timestamp, or [`NO_TIMESTAMP`].
    pub max_timestamp: i64,
    /// Index of the first record with that timestamp; -1 when there is none.
    pub max_timestamp_index: i32,
    /// Whether the offsets are consecutive, starting at the base offset. If not, the batch must be
    /// rebuilt before it is appended.
    pub has_consecutive_offsets: bool,
    /// The uncompressed size of the records in bytes.
    pub records_bytes: usize,
}

/// A record that breaks the topic's rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordFault {
    /// Index of the record in its batch.
    pub index: i32,
    /// The rule that the record violates.
    pub kind: RecordFaultKind,
}

/// The reason why a record is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordFaultKind {
    /// No key, and the topic is compacted.
    NoKey,
    /// The timestamp is too far from the broker's clock.
    Timestamp {
        /// Offset of the record, as sent.
        offset: i64,
        /// The record's timestamp.
        timestamp: i64,
        /// The earliest allowed timestamp.
        earliest: i64,
        /// The latest allowed timestamp.
        latest: i64,
    },
    /// The producer set the timestamp type to `LogAppendTime`.
    TimestampType {
        /// Offset of the record, as sent.
        offset: i64,
        /// The record's timestamp.
        timestamp: i64,
        /// The key size in bytes, or `None` for a null key.
        key_bytes: Option<usize>,
        /// The value size in bytes, or `None` for a null value.
        value_bytes: Option<usize>,
        /// True when the batch is compressed.
        is_compressed: bool,
    },
}

impl RecordFaultKind {
    /// Returns Kafka's message for this error. `partition` has the form `topic-0`.
    pub fn message(&self, partition: &str) -> String {
        match *self {
            RecordFaultKind::NoKey => format!(
                "Compacted topic cannot accept message without key in topic partition {partition}"
            ),
            RecordFaultKind::Timestamp { offset, timestamp, earliest, latest } => format!(
                "Timestamp {timestamp} of message with offset {offset} is out of range. The timestamp should \
                 be within [{earliest}, {latest}]"
            ),
            RecordFaultKind::TimestampType {
                offset,
                timestamp,
                key_bytes,
                value_bytes,
                is_compressed,
            } => {
                // Kafka prints the Java class name, and shows a null's size as -1 only for
                // compressed records.
                let class = if is_compressed { "PartialDefaultRecord" } else { "DefaultRecord" };
                let null = if is_compressed { -1 } else { 0 };
                let shown = |bytes: Option<usize>| bytes.map_or(null, |bytes| bytes as i64);
                format!(
                    "Invalid timestamp type in message {class}(offset={offset}, timestamp={timestamp}, \
                     key={} bytes, value={} bytes). Producer should not set timestamp type to LogAppendTime.",
                    shown(key_bytes),
                    shown(value_bytes)
                )
            }
        }
    }
}

/// Maximum number of errors to collect per batch. A compressed batch can hold more invalid records
/// than would fit in memory.
const FAULTS_MAX: usize = 1 << 16;

impl RecordFault {
    /// Returns the error code for a batch with these record errors.
    pub fn error_code(faults: &[RecordFault]) -> ErrorCode {
        if faults.iter().any(RecordFault::is_timestamp_error) {
            ErrorCode::InvalidTimestamp
        } else {
            ErrorCode::InvalidRecord
        }
    }

    /// Returns Kafka's message for a batch with these record errors. `partition` has the form
    /// `topic-0`.
    pub fn summary(faults: &[RecordFault], partition: &str) -> String {
        if faults.iter().any(RecordFault::is_timestamp_error) {
            return "One or more records have been rejected due to invalid timestamp".to_string();
        }
        let first: Vec<String> = faults
            .iter()
            .take(3)
            .map(|fault| {
                let message = fault.message(partition);
                format!("RecordError(batchIndex={}, message='{message}')", fault.index)
            })
            .collect();
        format!(
            "One or more records have been rejected due to {} record errors in total, and only showing the first \
             three errors at most: [{}]",
            faults.len(),
            first.join(", ")
        )
    }

    /// Returns Kafka's message for this error. `partition` has the form `topic-0`.
    pub fn message(&self, partition: &str) -> String {
        self.kind.message(partition)
    }

    fn is_timestamp_error(&self) -> bool {
        !matches!(self.kind, RecordFaultKind::NoKey)
    }
}

/// Checks that a partition's data in a Produce request is exactly one batch with magic 2. An
/// incomplete trailing batch is ignored.
///
/// # Errors
/// `NoBatch`, `MoreThanOneBatch`, `OldMagic`, `ZstdNotAllowed`, or any error from parsing a batch
/// header.
pub fn check_produce_shape(bytes: &[u8], version: i16) -> Result<BatchView<'_>, BatchError> {
    let mut batches = BatchViews::new(bytes).rejecting_old_formats();
    let batch = batches.next().ok_or(BatchError::NoBatch)??;
    if version < 7 && batch.attributes.compression()? == CompressionType::Zstd {
        return Err(BatchError::ZstdNotAllowed { version });
    }
    match batches.next() {
        None => Ok(batch),
        Some(Ok(_)) | Some(Err(BatchError::OldMagic { .. })) => Err(BatchError::MoreThanOneBatch),
        Some(Err(error)) => Err(error),
    }
}

/// Validates the header, size and checksum of a batch from a client, but not its records.
///
/// # Errors
/// `BaseOffset`, `TooLarge`, `Crc`, `OffsetRange`, `Count`, `CountMismatch`, `ControlBatch`,
/// `Sequence`.
pub fn check_batch(batch: &BatchView<'_>, limits: &BatchLimits) -> Result<(), BatchError> {
    let BatchHeader { base_offset, count, .. } = *batch.header();
    if base_offset != 0 {
        return Err(BatchError::BaseOffset { base_offset });
    }
    if batch.size() > limits.bytes_max {
        return Err(BatchError::TooLarge { size: batch.size(), maximum: limits.bytes_max });
    }
    batch.check_crc()?;
    let last_offset = batch.last_offset();
    let offsets = i64::from(batch.last_offset_delta) + 1;
    if offsets <= 0 {
        return Err(BatchError::OffsetRange { base_offset, last_offset });
    }
    if count <= 0 {
        return Err(BatchError::Count { count });
    }
    if offsets != i64::from(count) {
        return Err(BatchError::CountMismatch { base_offset, last_offset, count });
    }
    if batch.is_control() {
        return Err(BatchError::ControlBatch);
    }
    if batch.has_producer_id() && batch.base_sequence < 0 {
        return Err(BatchError::Sequence {
            base_sequence: batch.base_sequence,
            producer_id: batch.producer_id,
        });
    }
    Ok(())
}

/// Validates every record in a batch.
///
/// # Errors
/// `UnknownCompression`, `Compression`, `Record`, `BytesAfterLastRecord`, `Records`.
pub fn check_records(batch: &BatchView<'_>, rules: &RecordRules) -> Result<Summary, BatchError> {
    let limits = DecompressionLimits {
        record_bytes_max: usize::MAX,
        batch_bytes_max: usize::MAX,
        headers_max: usize::MAX,
    };
    check_new_records(batch, rules, &limits)
}

/// Like [`check_records`], but fails as soon as a compressed batch exceeds any of the `limits`.
///
/// # Errors
/// The same as [`check_records`], and `DecompressedTooLarge`.
pub fn check_new_records(
    batch: &BatchView<'_>,
    rules: &RecordRules,
    limits: &DecompressionLimits,
) -> Result<Summary, BatchError> {
    let kind = batch.attributes.compression()?;
    // A snappy block is fully decompressed before any of its records can be checked.
    if kind == CompressionType::Snappy
        && has_snappy_block_above(batch.body(), limits.batch_bytes_max)
    {
        return Err(BatchError::DecompressedTooLarge { maximum: limits.batch_bytes_max });
    }
    let mut check = RecordValidator::new(batch, rules, kind);
    let walked = walk_batch(batch, limits.record_bytes_max, |index, layout| {
        check.record(index, layout);
        if kind == CompressionType::None { ControlFlow::Continue(()) } else { limits.check(layout) }
    })?;
    let records_bytes = match walked {
        ControlFlow::Continue(bytes) => bytes,
        ControlFlow::Break(error) => return Err(error),
    };
    if !check.faults.is_empty() {
        return Err(BatchError::Records(check.faults));
    }
    Ok(Summary { records_bytes, ..check.summary })
}

/// Runs all checks on a batch from a client, in Kafka's order.
///
/// # Errors
/// The same as [`check_produce_shape`], [`check_batch`] and [`check_records`].
pub fn validate_produce<'a>(
    bytes: &'a [u8],
    version: i16,
    limits: &BatchLimits,
    rules: &RecordRules,
) -> Result<(BatchView<'a>, Summary), BatchError> {
    let batch = check_produce_shape(bytes, version)?;
    check_batch(&batch, limits)?;
    let summary = check_records(&batch, rules)?;
    Ok((batch, summary))
}

impl DecompressionLimits {
    #[inline]
    fn check(&self, layout: &RecordLayout) -> ControlFlow<BatchError> {
        let count = layout.header_count as usize;
        if count > self.headers_max {
            let error = RecordError::TooManyHeaders { count, maximum: self.headers_max };
            return ControlFlow::Break(error.into());
        }
        // The headers are the last field of a record.
        if layout.headers.start + layout.headers.length > self.batch_bytes_max {
            return ControlFlow::Break(BatchError::DecompressedTooLarge {
                maximum: self.batch_bytes_max,
            });
        }
        ControlFlow::Continue(())
    }
}

struct RecordValidator<'a> {
    header: &'a BatchHeader,
    rules: &'a RecordRules,
    summary: Summary,
    faults: Vec<RecordFault>,
}

impl<'a> RecordValidator<'a> {
    fn new(batch: &'a BatchView<'_>, rules: &'a RecordRules, kind: CompressionType) -> Self {
        RecordValidator {
            header: batch.header(),
            rules,
            summary: Summary {
                count: 0,
                compression: kind,
                max_timestamp: NO_TIMESTAMP,
                max_timestamp_index: -1,
                has_consecutive_offsets: true,
                records_bytes: 0,
            },
            faults: Vec::new(),
        }
    }

    #[inline]
    fn record(&mut self, index: i32, layout: &RecordLayout) {
        let timestamp = self.header.timestamp_of(layout.timestamp_delta);
        if let Some(kind) = self.fault(layout, timestamp)
            && self.faults.len() < FAULTS_MAX
        {
            self.faults.push(RecordFault { index, kind });
        }
        if timestamp > self.summary.max_timestamp {
            self.summary.max_timestamp = timestamp;
            self.summary.max_timestamp_index = index;
        }
        if layout.offset_delta != index {
            self.summary.has_consecutive_offsets = false;
        }
        self.summary.count += 1;
    }

    #[inline]
    fn fault(&self, layout: &RecordLayout, timestamp: i64) -> Option<RecordFaultKind> {
        if self.rules.needs_key && layout.key.is_none() {
            return Some(RecordFaultKind::NoKey);
        }
        let offset = self.header.base_offset.wrapping_add(i64::from(layout.offset_delta));
        let rules = self.rules;
        // Kafka checks the batch's timestamp type only when it does not check the timestamp itself.
        if rules.timestamp_type == TimestampType::CreateTime && timestamp != NO_TIMESTAMP {
            // Wrap on overflow as Java does, because the limits default to i64::MAX.
            let age = rules.now_ms.wrapping_sub(timestamp);
            let is_out_of_range =
                age > rules.before_max_ms || age.wrapping_neg() > rules.after_max_ms;
            return is_out_of_range.then_some(RecordFaultKind::Timestamp {
                offset,
                timestamp,
                earliest: rules.now_ms.wrapping_sub(rules.before_max_ms),
                latest: rules.now_ms.wrapping_add(rules.after_max_ms),
            });
        }
        (self.header.timestamp_type() == TimestampType::LogAppendTime).then_some(
            RecordFaultKind::TimestampType {
                offset,
                timestamp,
                key_bytes: layout.key.map(|span| span.length),
                value_bytes: layout.value.map(|span| span.length),
                is_compressed: self.summary.compression != CompressionType::None,
            },
        )
    }
}
