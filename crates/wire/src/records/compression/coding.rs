//! Dispatches compression and decompression to the codecs.
use std::io::{self, Read};

use bytes::Buf;

use super::{Compression, CompressionError, CompressionType, gzip, lz4, snappy, zstd};

/// Compresses `input` and appends the result to `out`.
///
/// # Errors
/// Returns `Write` if the codec fails.
pub fn compress(
    compression: Compression,
    input: &[u8],
    out: &mut Vec<u8>,
) -> Result<(), CompressionError> {
    match compression.kind() {
        CompressionType::None => {
            out.extend_from_slice(input);
            Ok(())
        }
        CompressionType::Gzip => gzip::compress(input, compression.level(), out),
        CompressionType::Snappy => snappy::compress(input, out),
        CompressionType::Lz4 => lz4::compress(input, compression.level(), out),
        CompressionType::Zstd => zstd::compress(input, compression.level(), out),
    }
}

/// Decompresses `input`.
///
/// # Errors
/// Returns `Corrupt` if the input is invalid, and `TooLarge` if the output exceeds `bytes_max`
/// bytes.
pub fn decompress(
    kind: CompressionType,
    input: &[u8],
    bytes_max: usize,
) -> Result<Vec<u8>, CompressionError> {
    // Records usually compress to a quarter of their size or less. Do not trust the size that the
    // stream declares.
    let mut out = Vec::with_capacity(input.len().saturating_mul(4).min(bytes_max));
    let limit = (bytes_max as u64).saturating_add(1);
    decoder(kind, input)?.take(limit).read_to_end(&mut out).map_err(CompressionError::from_io)?;
    if out.len() > bytes_max {
        return Err(CompressionError::TooLarge { bytes_max });
    }
    Ok(out)
}

/// Returns a reader that decompresses `input`.
///
/// # Errors
/// Returns `Corrupt` if the decoder cannot be initialized.
pub fn decoder(kind: CompressionType, input: &[u8]) -> Result<Decoder<'_>, CompressionError> {
    Codec::new(kind, input).map(Decoder)
}

/// A streaming decompressor.
pub struct Decoder<'a>(Codec<&'a [u8]>);

impl Read for Decoder<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

/// A decompressor over borrowed or owned input. The input must be contiguous, as `&[u8]` and `Bytes` are.
pub(in crate::records) struct Codec<I: Buf>(CodecState<I>);

enum CodecState<I: Buf> {
    None(I),
    Gzip(gzip::Decoder<I>),
    Snappy(snappy::Decoder<I>),
    Lz4(lz4::Decoder<I>),
    Zstd(zstd::Decoder<I>),
}

impl<I: Buf> Codec<I> {
    pub(in crate::records) fn new(
        kind: CompressionType,
        input: I,
    ) -> Result<Self, CompressionError> {
        Ok(Self(match kind {
            CompressionType::None => CodecState::None(input),
            CompressionType::Gzip => CodecState::Gzip(gzip::decoder(input)),
            CompressionType::Snappy => CodecState::Snappy(snappy::Decoder::new(input)),
            CompressionType::Lz4 => CodecState::Lz4(lz4::Decoder::new(input)),
            CompressionType::Zstd => {
                CodecState::Zstd(zstd::Decoder::new(input).map_err(CompressionError::from_io)?)
            }
        }))
    }
}

impl<I: Buf + Clone> Read for Codec<I> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match &mut self.0 {
            CodecState::None(input) => input.reader().read(buffer),
            CodecState::Gzip(decoder) => decoder.read(buffer),
            CodecState::Snappy(decoder) => decoder.read(buffer),
            CodecState::Lz4(decoder) => decoder.read(buffer),
            CodecState::Zstd(decoder) => decoder.read(buffer),
        }
    }
}
