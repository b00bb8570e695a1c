//! LZ4's high-compression mode, using the reference library.
use lz4::block::{CompressionMode, compress_to_buffer};

use super::CompressionError;

/// Compresses one block into `out` and returns its length.
pub(super) fn compress(
    block: &[u8],
    level: i32,
    out: &mut [u8],
) -> Result<usize, CompressionError> {
    let mode = CompressionMode::HIGHCOMPRESSION(level);
    compress_to_buffer(block, Some(mode), false, out).map_err(CompressionError::write)
}
