//! Snappy with the snappy-java framing that Kafka's clients use: a 16-byte header, followed by
//! blocks that are prefixed with their compressed length. Some other clients write a single
//! unframed block. The decoder accepts both forms.
use std::io::{self, Read};

use bytes::Buf;

use super::{CompressionError, corrupt};

const MAGIC: [u8; 8] = [0x82, b'S', b'N', b'A', b'P', b'P', b'Y', 0];
/// Magic, then version and lowest compatible version as 32-bit numbers, both 1.
pub(super) const STREAM_HEADER: [u8; 16] =
    [0x82, b'S', b'N', b'A', b'P', b'P', b'Y', 0, 0, 0, 0, 1, 0, 0, 0, 1];
/// The uncompressed block size that snappy-java uses.
const BLOCK_BYTES: usize = 32 * 1024;
/// Maximum ratio of decompressed to compressed size, since a three-byte copy yields at most 64
/// bytes. A block that declares more is corrupt.
const EXPANSION_MAX: usize = 22;

pub(super) fn compress(input: &[u8], out: &mut Vec<u8>) -> Result<(), CompressionError> {
    out.extend_from_slice(&STREAM_HEADER);
    compress_blocks(input, out)
}

/// Appends `input` to a stream whose header has already been written.
pub(super) fn compress_blocks(input: &[u8], out: &mut Vec<u8>) -> Result<(), CompressionError> {
    let mut encoder = snap::raw::Encoder::new();
    for block in input.chunks(BLOCK_BYTES) {
        let length_at = out.len();
        let block_at = length_at + 4;
        out.resize(block_at + snap::raw::max_compress_len(block.len()), 0);
        let length =
            encoder.compress(block, &mut out[block_at..]).map_err(CompressionError::write)?;
        out.truncate(block_at + length);
        out[length_at..block_at].copy_from_slice(&(length as u32).to_be_bytes());
    }
    Ok(())
}

/// Returns true if a block declares more than `bytes_max` decompressed bytes. Corrupt input is left
/// for the decoder to report.
pub(in crate::records) fn has_block_above(mut input: &[u8], bytes_max: usize) -> bool {
    let is_above = |block: &[u8]| {
        snap::raw::decompress_len(block).is_ok_and(|claimed| {
            claimed > bytes_max && claimed <= block.len().saturating_mul(EXPANSION_MAX)
        })
    };
    if !input.starts_with(&MAGIC) {
        return is_above(input);
    }
    loop {
        if input.starts_with(&MAGIC) {
            let Some(rest) = input.get(STREAM_HEADER.len()..) else { return false };
            input = rest;
            continue;
        }
        let Ok(length) = input.try_get_u32() else { return false };
        let Some((block, rest)) = input.split_at_checked(length as usize) else { return false };
        if is_above(block) {
            return true;
        }
        input = rest;
    }
}

/// A decoder for framed or unframed input.
pub(super) struct Decoder<I> {
    rest: I,
    is_framed: bool,
    block: Vec<u8>,
    position: usize,
}

impl<I: Buf> Decoder<I> {
    pub(super) fn new(input: I) -> Self {
        let is_framed = input.chunk().starts_with(&MAGIC);
        Decoder { rest: input, is_framed, block: Vec::new(), position: 0 }
    }

    /// Decompresses the next block. Returns false at the end of the input.
    fn next_block(&mut self) -> io::Result<bool> {
        // Streams may be concatenated, each with its own header.
        while self.is_framed && self.rest.chunk().starts_with(&MAGIC) {
            if self.rest.remaining() < STREAM_HEADER.len() {
                return Err(corrupt("the snappy stream header is cut off"));
            }
            self.rest.advance(STREAM_HEADER.len());
        }
        if !self.rest.has_remaining() {
            return Ok(false);
        }
        let truncated = || corrupt("a snappy block is cut off");
        let length = if self.is_framed {
            self.rest.try_get_u32().map_err(|_| truncated())? as usize
        } else {
            self.rest.remaining()
        };
        let block = self.rest.chunk().get(..length).ok_or_else(truncated)?;
        let claimed = snap::raw::decompress_len(block).map_err(io::Error::other)?;
        if claimed > block.len().saturating_mul(EXPANSION_MAX) {
            return Err(corrupt(format!(
                "a snappy block of {} bytes claims to hold {claimed}",
                block.len()
            )));
        }
        self.position = 0;
        self.block.resize(claimed, 0);
        snap::raw::Decoder::new().decompress(block, &mut self.block).map_err(io::Error::other)?;
        self.rest.advance(length);
        Ok(true)
    }
}

impl<I: Buf> Read for Decoder<I> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.position == self.block.len() {
            if !self.next_block()? {
                return Ok(0);
            }
        }
        let count = buffer.len().min(self.block.len() - self.position);
        buffer[..count].copy_from_slice(&self.block[self.position..self.position + count]);
        self.position += count;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn claimed_size_of_a_block_is_checked_in_both_forms() {
        let bare =
            snap::raw::Encoder::new().compress_vec(&[0; 1000]).expect("compression should succeed");
        let mut framed = Vec::new();
        compress(&[0; 10], &mut framed).expect("compression should succeed");
        compress(&[0; 1000], &mut framed).expect("compression should succeed");
        for input in [bare, framed] {
            assert!(has_block_above(&input, 999));
            assert!(!has_block_above(&input, 1000));
        }
    }
}
