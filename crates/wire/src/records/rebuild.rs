//! Rewrites a batch to change its codec, make its offsets consecutive or remove records.
//!
//! Records stream from the decompressor into the compressor, so memory grows only with the
//! compressed output.
use bytes::BytesMut;

#[cfg(doc)]
use super::BatchHeader;
use super::compression::Encoder;
use super::{
    BatchBuilder, BatchError, BatchOptions, BatchView, BuildError, Compression, HeaderView,
    RecordReader, RecordView, TimestampType,
};

/// Number of uncompressed bytes to buffer. A smaller batch is compressed in one step.
const BUFFER_BYTES: usize = 4 << 20;

/// Rewrites `batch` with the given codec and with consecutive offsets starting at its base offset.
/// Preserves the producer fields, flags, leader epoch and timestamps. `bytes_max` limits the
/// decompressed size.
///
/// Brokers use this when `compression.type` differs from the producer's codec, or when a producer
/// sends non-consecutive offsets.
///
/// # Errors
/// Any error from [`BatchView::records`], its iterator or [`BatchBuilder`], as a `BatchError`.
pub fn rebuild(
    batch: &BatchView<'_>,
    compression: Compression,
    bytes_max: usize,
) -> Result<BytesMut, BatchError> {
    renumber(batch, batch.reader()?.with_batch_limit(bytes_max), compression, usize::MAX)
}

/// Like [`rebuild`], but with no limit on the decompressed size. Instead, it fails early if the new
/// batch exceeds `output_bytes_max`. That limit is checked only every few megabytes, so the caller
/// must still check the result's size.
///
/// # Errors
/// The same as [`rebuild`], and `TooLarge`.
pub fn rebuild_within(
    batch: &BatchView<'_>,
    compression: Compression,
    output_bytes_max: usize,
) -> Result<BytesMut, BatchError> {
    renumber(batch, batch.reader()?, compression, output_bytes_max)
}

fn renumber(
    batch: &BatchView<'_>,
    mut records: RecordReader,
    compression: Compression,
    output_bytes_max: usize,
) -> Result<BytesMut, BatchError> {
    let options = BatchOptions { compression, ..options_of(batch) };
    let mut writer = Writer::new(options, output_bytes_max);
    while let Some(record) = records.next_view() {
        writer.append(writer.builder.last_offset().wrapping_add(1), &record?)?;
    }
    writer.finish()
}

/// Like [`with_records`], but keeps the records that satisfy `is_kept`. Returns `None` if no record
/// is kept; see [`BatchHeader::emptied`].
///
/// # Errors
/// The same as [`rebuild`].
pub fn retain(
    batch: &BatchView<'_>,
    delete_horizon_ms: Option<i64>,
    bytes_max: usize,
    mut is_kept: impl FnMut(&RecordView<'_>) -> bool,
) -> Result<Option<BytesMut>, BatchError> {
    let mut records = batch.reader()?.with_batch_limit(bytes_max);
    let mut writer = Writer::for_cleaner(batch, delete_horizon_ms)?;
    while let Some(record) = records.next_view() {
        let record = record?;
        if is_kept(&record) {
            writer.append(record.offset, &record)?;
        }
    }
    if writer.builder.is_empty() {
        return Ok(None);
    }
    writer.builder.set_last_offset(batch.last_offset());
    writer.finish().map(Some)
}

/// Rewrites the batch with a subset of its records, for the log cleaner. Preserves the records'
/// offsets and the batch's offset range, so that followers and producers see the same offsets and
/// sequence numbers. If a delete horizon is given, it replaces the base timestamp (KIP-534). To
/// remove all records, use [`BatchHeader::emptied`].
///
/// # Errors
/// Any error from [`BatchBuilder`], as a `BatchError`.
pub fn with_records(
    batch: &BatchView<'_>,
    records: &[RecordView<'_>],
    delete_horizon_ms: Option<i64>,
) -> Result<BytesMut, BatchError> {
    let mut writer = Writer::for_cleaner(batch, delete_horizon_ms)?;
    for record in records {
        writer.append(record.offset, record)?;
    }
    writer.builder.set_last_offset(batch.last_offset());
    writer.finish()
}

/// A batch builder that compresses its records whenever [`BUFFER_BYTES`] have accumulated.
struct Writer {
    builder: BatchBuilder,
    encoder: Option<Encoder>,
    bytes_max: usize,
}

impl Writer {
    fn new(options: BatchOptions, bytes_max: usize) -> Self {
        Self { builder: BatchBuilder::new(options), encoder: None, bytes_max }
    }

    fn for_cleaner(
        batch: &BatchView<'_>,
        delete_horizon_ms: Option<i64>,
    ) -> Result<Self, BatchError> {
        let compression = Compression::new(batch.attributes.compression()?);
        let original = options_of(batch);
        let delete_horizon_ms = delete_horizon_ms.or(original.delete_horizon_ms);
        // The output size is not limited, because leaving a batch uncompacted would keep values
        // whose tombstones are later removed.
        Ok(Self::new(BatchOptions { compression, delete_horizon_ms, ..original }, usize::MAX))
    }

    fn append(&mut self, offset: i64, record: &RecordView<'_>) -> Result<(), BatchError> {
        if self.builder.uncompressed_bytes() >= BUFFER_BYTES {
            let size = self.builder.flush(&mut self.encoder).map_err(build_error)?;
            if size > self.bytes_max {
                return Err(BatchError::TooLarge { size, maximum: self.bytes_max });
            }
        }
        let headers: Vec<HeaderView<'_>> = record.headers().collect();
        self.builder
            .append_at(offset, record.timestamp, record.key, record.value, &headers)
            .map_err(build_error)
    }

    fn finish(self) -> Result<BytesMut, BatchError> {
        match self.encoder {
            Some(encoder) => self.builder.build_from(encoder).map_err(build_error),
            None => self.builder.build().map_err(build_error),
        }
    }
}

/// Returns builder options that match `batch`, except for its codec.
fn options_of(batch: &BatchView<'_>) -> BatchOptions {
    let header = batch.header();
    BatchOptions {
        base_offset: header.base_offset,
        partition_leader_epoch: header.partition_leader_epoch,
        compression: Compression::NONE,
        log_append_time: match header.timestamp_type() {
            TimestampType::LogAppendTime => Some(header.max_timestamp),
            TimestampType::CreateTime => None,
        },
        producer_id: header.producer_id,
        producer_epoch: header.producer_epoch,
        base_sequence: header.base_sequence,
        is_transactional: header.is_transactional(),
        is_control: header.is_control(),
        delete_horizon_ms: header.delete_horizon_ms(),
    }
}

pub(super) fn build_error(error: BuildError) -> BatchError {
    match error {
        BuildError::Compression(error) => BatchError::Compression(error),
        BuildError::Timestamp { timestamp } => BatchError::Timestamp { timestamp },
        BuildError::TooLarge { size } => BatchError::TooLarge { size, maximum: i32::MAX as usize },
        BuildError::OffsetOrder { offset, .. } | BuildError::OffsetDelta { offset, .. } => {
            BatchError::OffsetRange { base_offset: offset, last_offset: offset }
        }
    }
}
