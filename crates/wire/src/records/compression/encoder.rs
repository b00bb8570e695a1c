//! Incremental compression. The output is a single stream, because not every client can read
//! concatenated frames.
use std::io::Write as _;

use flate2::write::GzEncoder;

use super::{Compression, CompressionError, CompressionType, gzip, lz4, snappy, zstd};

/// A compressed stream that is being appended to a buffer.
// Without zstd, gzip is the only large variant. The layout stays the same for every set of features.
#[cfg_attr(not(feature = "zstd"), allow(clippy::large_enum_variant))]
pub(in crate::records) enum Encoder {
    None(Vec<u8>),
    Gzip(GzEncoder<Vec<u8>>),
    Snappy(Vec<u8>),
    Lz4 { out: Vec<u8>, level: i32 },
    Zstd(zstd::Encoder),
}

impl Encoder {
    /// Starts a stream after the existing contents of `out`.
    pub fn new(compression: Compression, mut out: Vec<u8>) -> Result<Self, CompressionError> {
        let level = compression.level();
        Ok(match compression.kind() {
            CompressionType::None => Self::None(out),
            CompressionType::Gzip => Self::Gzip(gzip::encoder(out, level)),
            CompressionType::Snappy => {
                out.extend_from_slice(&snappy::STREAM_HEADER);
                Self::Snappy(out)
            }
            CompressionType::Lz4 => {
                out.extend_from_slice(&lz4::FRAME_HEADER);
                Self::Lz4 { out, level }
            }
            CompressionType::Zstd => {
                Self::Zstd(zstd::Encoder::new(out, level).map_err(CompressionError::write)?)
            }
        })
    }

    pub fn write(&mut self, input: &[u8]) -> Result<(), CompressionError> {
        match self {
            Self::None(out) => {
                out.extend_from_slice(input);
                Ok(())
            }
            Self::Gzip(encoder) => encoder.write_all(input).map_err(CompressionError::write),
            Self::Snappy(out) => snappy::compress_blocks(input, out),
            Self::Lz4 { out, level } => lz4::compress_blocks(input, *level, out),
            Self::Zstd(encoder) => encoder.write_all(input).map_err(CompressionError::write),
        }
    }

    /// Returns the size of the output so far. The codec may have more data buffered.
    pub fn size(&self) -> usize {
        match self {
            Self::None(out) | Self::Snappy(out) | Self::Lz4 { out, .. } => out.len(),
            Self::Gzip(encoder) => encoder.get_ref().len(),
            Self::Zstd(encoder) => encoder.get_ref().len(),
        }
    }

    /// Ends the stream and returns the buffer.
    pub fn finish(self) -> Result<Vec<u8>, CompressionError> {
        match self {
            Self::None(out) | Self::Snappy(out) => Ok(out),
            Self::Gzip(encoder) => encoder.finish().map_err(CompressionError::write),
            Self::Lz4 { mut out, .. } => {
                out.extend_from_slice(&lz4::END_MARK);
                Ok(out)
            }
            Self::Zstd(encoder) => encoder.finish().map_err(CompressionError::write),
        }
    }
}
