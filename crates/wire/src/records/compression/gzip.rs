//! gzip, using zlib-rs. The decoder accepts concatenated members.
use std::io::Write;

use bytes::Buf;
use bytes::buf::Reader;
use flate2::bufread::MultiGzDecoder;
use flate2::write::GzEncoder;

use super::CompressionError;

pub(super) type Decoder<I> = MultiGzDecoder<Reader<I>>;

pub(super) fn decoder<I: Buf>(input: I) -> Decoder<I> {
    MultiGzDecoder::new(input.reader())
}

pub(super) fn encoder<W: Write>(out: W, level: i32) -> GzEncoder<W> {
    // In zlib, -1 selects the default level.
    let level = u32::try_from(level).map(flate2::Compression::new).unwrap_or_default();
    GzEncoder::new(out, level)
}

pub(super) fn compress(
    input: &[u8],
    level: i32,
    out: &mut Vec<u8>,
) -> Result<(), CompressionError> {
    let mut encoder = encoder(out, level);
    encoder
        .write_all(input)
        .and_then(|()| encoder.finish().map(drop))
        .map_err(CompressionError::write)
}
