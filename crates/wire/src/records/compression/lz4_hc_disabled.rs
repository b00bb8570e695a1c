//! Replaces `lz4_hc` in builds without the `lz4-hc` Cargo feature.
use super::CompressionError;
use super::error::LZ4_HC_DISABLED;

pub(super) fn compress(
    _block: &[u8],
    _level: i32,
    _out: &mut [u8],
) -> Result<usize, CompressionError> {
    Err(CompressionError::write(LZ4_HC_DISABLED))
}
