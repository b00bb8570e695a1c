//! Pure. Errors of compression and decompression.
use std::{fmt, io};

pub(super) const ZSTD_DISABLED: &str =
    "this build does not support zstd; hint: enable the Cargo feature `zstd`";
pub(super) const LZ4_HC_DISABLED: &str =
    "this build supports only the default LZ4 level, 9; hint: enable the Cargo feature `lz4-hc`";

/// An error of compression or decompression.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CompressionError {
    /// The stream is not what the codec writes.
    #[error("cannot decompress: {detail}")]
    Corrupt {
        /// The codec's message.
        detail: String,
    },
    /// More came out than the caller allows.
    #[error("more than {bytes_max} bytes come out of the compressed stream")]
    TooLarge {
        /// The caller's limit.
        bytes_max: usize,
    },
    /// The codec failed to write.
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

/// An error of the codecs in this crate, for a stream that they can't read.
pub(super) fn corrupt(detail: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, detail.into())
}
