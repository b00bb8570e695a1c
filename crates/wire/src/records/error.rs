//! Errors for invalid batches and records, and the Kafka error codes that they map to.
use super::compression::CompressionError;
use crate::ErrorCode;

/// An error in a record batch.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BatchError {
    /// The input ends in the middle of the batch.
    #[error("the batch needs {needed} bytes, only {available} are available")]
    Truncated {
        /// The minimum number of bytes known to be needed.
        needed: usize,
        /// The number of bytes available.
        available: usize,
    },
    /// The length field is too small for any batch.
    #[error("record size {length} is less than the minimum record overhead ({minimum})")]
    Length {
        /// The length field's value.
        length: i32,
        /// The smallest valid length.
        minimum: i32,
    },
    /// The length field plus the 12-byte prefix exceeds the maximum batch size.
    #[error("record size {length} exceeds the largest allowable message size")]
    LengthOverflow {
        /// The length field's value.
        length: i32,
    },
    /// The magic byte does not match any Kafka message format.
    #[error("invalid magic found in record: {magic}")]
    Magic {
        /// The magic byte.
        magic: i8,
    },
    /// A legacy message set, which Kafka 4 no longer accepts from producers.
    #[error("message format {magic} is no longer supported")]
    OldMagic {
        /// 0 or 1.
        magic: i8,
    },
    /// The checksum does not match the bytes.
    #[error("record is corrupt (stored crc = {stored}, computed crc = {computed})")]
    Crc {
        /// The checksum in the header.
        stored: u32,
        /// The computed checksum.
        computed: u32,
    },
    /// A produce request carried no complete batch for a partition.
    #[error("the request must have at least one record batch per partition")]
    NoBatch,
    /// A produce request carried more than one batch for a partition.
    #[error("the request may only contain exactly one record batch per partition")]
    MoreThanOneBatch,
    /// A client did not start its batch at offset 0.
    #[error("the base offset of the record batch should be 0, but it is {base_offset}")]
    BaseOffset {
        /// The base offset found.
        base_offset: i64,
    },
    /// The last offset is less than the base offset.
    #[error("batch has an invalid offset range: [{base_offset}, {last_offset}]")]
    OffsetRange {
        /// Base offset.
        base_offset: i64,
        /// Last offset.
        last_offset: i64,
    },
    /// The record count is not positive.
    #[error("invalid reported count for record batch: {count}")]
    Count {
        /// The count in the header.
        count: i32,
    },
    /// Offsets and record count disagree.
    #[error(
        "inconsistent batch offset range [{base_offset}, {last_offset}] and count of records {count}"
    )]
    CountMismatch {
        /// Base offset.
        base_offset: i64,
        /// Last offset.
        last_offset: i64,
        /// The count in the header.
        count: i32,
    },
    /// A client sent a control batch.
    #[error("clients are not allowed to write control records")]
    ControlBatch,
    /// A producer ID without a sequence number.
    #[error(
        "invalid sequence number {base_sequence} in record batch with producerId {producer_id}"
    )]
    Sequence {
        /// Base sequence found.
        base_sequence: i32,
        /// Producer ID found.
        producer_id: i64,
    },
    /// A timestamp is below -1 in a batch that must be rebuilt.
    #[error("invalid negative timestamp {timestamp}")]
    Timestamp {
        /// The timestamp found.
        timestamp: i64,
    },
    /// The batch exceeds the topic's size limit.
    #[error(
        "the record batch is {size} bytes, which exceeds the maximum configured value of {maximum}"
    )]
    TooLarge {
        /// Size of the whole batch.
        size: usize,
        /// The limit, `max.message.bytes`.
        maximum: usize,
    },
    /// The attributes specify an unknown codec.
    #[error("unknown compression type id: {id}")]
    UnknownCompression {
        /// The three low bits of the attributes.
        id: u8,
    },
    /// The batch uses zstd, but the request version does not support it.
    #[error("produce requests with version {version} are not allowed to use ZStandard compression")]
    ZstdNotAllowed {
        /// The produce request version.
        version: i16,
    },
    /// A compressed stream could not be read.
    #[error(transparent)]
    Compression(#[from] CompressionError),
    /// A record is malformed.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// Bytes remain after the last record.
    #[error("incorrect declared batch size, records still remaining after {count} records")]
    BytesAfterLastRecord {
        /// Number of records read.
        count: i32,
    },
    /// Some records are well-formed but violate the topic's rules. There is one entry per record.
    #[error("one or more records have been rejected ({} in total)", .0.len())]
    Records(Vec<super::validate::RecordFault>),
    /// A compressed batch's total decompressed size is too large.
    #[error("the record batch decompresses to more than {maximum} bytes; send smaller batches")]
    DecompressedTooLarge {
        /// The limit.
        maximum: usize,
    },
}

impl BatchError {
    /// Returns the error code for a Produce response.
    pub fn error_code(&self) -> ErrorCode {
        match self {
            BatchError::Truncated { .. }
            | BatchError::Length { .. }
            | BatchError::Magic { .. }
            | BatchError::Crc { .. } => ErrorCode::CorruptMessage,
            BatchError::OldMagic { .. }
            | BatchError::NoBatch
            | BatchError::MoreThanOneBatch
            | BatchError::BaseOffset { .. }
            | BatchError::OffsetRange { .. }
            | BatchError::Count { .. }
            | BatchError::CountMismatch { .. }
            | BatchError::ControlBatch
            | BatchError::Sequence { .. }
            | BatchError::Record(_)
            | BatchError::BytesAfterLastRecord { .. } => ErrorCode::InvalidRecord,
            BatchError::TooLarge { .. } | BatchError::DecompressedTooLarge { .. } => {
                ErrorCode::MessageTooLarge
            }
            BatchError::ZstdNotAllowed { .. } => ErrorCode::UnsupportedCompressionType,
            // Kafka treats these as unexpected exceptions and responds accordingly.
            BatchError::UnknownCompression { .. }
            | BatchError::LengthOverflow { .. }
            | BatchError::Compression(_)
            | BatchError::Timestamp { .. } => ErrorCode::UnknownServerError,
            BatchError::Records(faults) => super::validate::RecordFault::error_code(faults),
        }
    }
}

/// An error in a record's encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RecordError {
    /// The batch ends before its records do.
    #[error("incorrect declared batch size, premature end reached")]
    PrematureEnd,
    /// A variable-length number has too many bytes.
    #[error("found invalid record structure: a variable-length number is too long")]
    Varint,
    /// The record's length is negative or exceeds the remaining bytes.
    #[error("invalid record size {size}, {remaining} bytes are left")]
    Size {
        /// The length found.
        size: i32,
        /// The number of bytes remaining.
        remaining: usize,
    },
    /// The record is larger than the caller allows.
    #[error("invalid record size: {size} exceeds the configured maximum record size of {maximum}")]
    TooLarge {
        /// The length found.
        size: usize,
        /// The caller's limit.
        maximum: usize,
    },
    /// A field extends past the end of its record.
    #[error("found invalid record structure: a field of {length} bytes where {remaining} are left")]
    Field {
        /// The field's length.
        length: i32,
        /// Bytes left in the record.
        remaining: usize,
    },
    /// The fields end before the record does.
    #[error(
        "invalid record size: expected to read {expected} bytes in record payload, but instead read {read}"
    )]
    Unread {
        /// The record's length.
        expected: usize,
        /// The total size of the record's fields.
        read: usize,
    },
    /// The number of headers is negative or more than could fit.
    #[error("found invalid number of record headers {count}")]
    HeaderCount {
        /// The count found.
        count: i32,
    },
    /// A header key has a negative length.
    #[error("invalid negative header key size {length}")]
    HeaderKey {
        /// The length found.
        length: i32,
    },
    /// The decompressor failed while the record was being read.
    #[error("failed to decompress record stream")]
    Stream,
    /// A record in a compressed batch has too many headers.
    #[error("the record has {count} headers, which exceeds the maximum of {maximum}")]
    TooManyHeaders {
        /// The number of headers.
        count: usize,
        /// The limit.
        maximum: usize,
    },
}
