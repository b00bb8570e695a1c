//! Compression and decompression errors.
use std::{fmt, io};

pub(super) const ZSTD_DISABLED: &str =
    "this build does not support zstd; hint: enable the Cargo feature `zstd`";
pub(super) const LZ4_HC_DISABLED: &str =
    "this build supports only the default LZ4 level, 9; hint: enable the Cargo feature `lz4-hc`";

/// A compression or decompression error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CompressionError {
    /// The compressed data is invalid.
    #[error("cannot decompress: {detail}")]
    Corrupt {
        /// The codec's message.
        detail: String,
    },
    /// The decompressed data exceeds the caller's limit.
    #[error("the stream decompresses to more than {bytes_max} bytes")]
    TooLarge {
        /// The caller's limit.
        bytes_max: usize,
    },
    /// The codec failed to compress the data.
    #[error("cannot compress: {detail}")]
    Write {
        /// The codec's message.
        detail: String,
    },
}

impl CompressionError {
    pub(in crate::records) fn from_io(error: io::Error) -> Self {
        CompressionError::Corrupt { detail: error.to_string() }
    }

    pub(super) fn write(error: impl fmt::Display) -> Self {
        CompressionError::Write { detail: error.to_string() }
    }
}

/// Creates the I/O error that this crate's codecs return for invalid input.
pub(super) fn corrupt(detail: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, detail.into())
}
