//! LZ4 frames as Kafka's clients write them: independent 64 KiB blocks, with only a header
//! checksum.
//!
//! The decoder accepts concatenated frames. It rejects dependent blocks, dictionaries and other
//! frame versions, because Kafka's own clients cannot read them, so they must never reach a log.
use std::io::{self, Read};

use bytes::Buf;
use bytes::buf::{Reader, Take};
use lz4_flex::block::{CompressTable, compress_into_with_table, get_maximum_output_size};
use lz4_flex::frame::FrameDecoder;

use super::{CompressionError, corrupt, lz4_hc};

const MAGIC: [u8; 4] = 0x184D_2204_u32.to_le_bytes();
const VERSION_MASK: u8 = 0xc0;
const VERSION: u8 = 0x40;
const INDEPENDENT_BLOCKS: u8 = 0x20;
const BLOCK_CHECKSUM: u8 = 0x10;
const CONTENT_SIZE: u8 = 0x08;
const CONTENT_CHECKSUM: u8 = 0x04;
const DICTIONARY: u8 = 0x01;
const UNCOMPRESSED: u32 = 1 << 31;

/// Kafka's default level, for which it uses the fast compressor.
pub(super) const FAST_LEVEL: i32 = 9;
/// The frame header: magic, version 1 with independent blocks, 64 KiB, header checksum.
pub(super) const FRAME_HEADER: [u8; 7] =
    [0x04, 0x22, 0x4d, 0x18, VERSION | INDEPENDENT_BLOCKS, 0x40, 0x82];
const BLOCK_BYTES: usize = 64 * 1024;
pub(super) const END_MARK: [u8; 4] = [0; 4];

pub(super) fn compress(
    input: &[u8],
    level: i32,
    out: &mut Vec<u8>,
) -> Result<(), CompressionError> {
    out.extend_from_slice(&FRAME_HEADER);
    compress_blocks(input, level, out)?;
    out.extend_from_slice(&END_MARK);
    Ok(())
}

/// Appends `input` to a frame whose header has already been written.
pub(super) fn compress_blocks(
    input: &[u8],
    level: i32,
    out: &mut Vec<u8>,
) -> Result<(), CompressionError> {
    let mut blocks = BlockCompressor::for_level(level);
    for block in input.chunks(BLOCK_BYTES) {
        let length_at = out.len();
        let block_at = length_at + 4;
        out.resize(block_at + get_maximum_output_size(block.len()), 0);
        let mut length = blocks.compress(block, &mut out[block_at..])?;
        let mut mark = 0;
        if length >= block.len() {
            // Store an incompressible block uncompressed, and flag it.
            length = block.len();
            mark = UNCOMPRESSED;
            out[block_at..block_at + length].copy_from_slice(block);
        }
        out.truncate(block_at + length);
        out[length_at..block_at].copy_from_slice(&(length as u32 | mark).to_le_bytes());
    }
    Ok(())
}

enum BlockCompressor {
    Fast(CompressTable),
    High(i32),
}

impl BlockCompressor {
    fn for_level(level: i32) -> Self {
        match level {
            FAST_LEVEL => BlockCompressor::Fast(CompressTable::large()),
            _ => BlockCompressor::High(level),
        }
    }

    fn compress(&mut self, block: &[u8], out: &mut [u8]) -> Result<usize, CompressionError> {
        match self {
            BlockCompressor::Fast(table) => {
                compress_into_with_table(block, out, table).map_err(CompressionError::write)
            }
            BlockCompressor::High(level) => lz4_hc::compress(block, *level, out),
        }
    }
}

/// Recomputes the checksum in a frame's header. Invalid input is left for the decoder to report.
pub(in crate::records) fn repair_header_checksum(frame: &mut [u8]) {
    let Some(flags) = frame.get(MAGIC.len()) else { return };
    let checksum_at = MAGIC.len() + 2 + if flags & CONTENT_SIZE != 0 { 8 } else { 0 };
    if checksum_at < frame.len() {
        let hash = twox_hash::XxHash32::oneshot(0, &frame[MAGIC.len()..checksum_at]);
        frame[checksum_at] = (hash >> 8) as u8;
    }
}

/// Reads frames.
pub(super) struct Decoder<I: Buf> {
    rest: I,
    frame: Option<FrameDecoder<Reader<Take<I>>>>,
}

impl<I: Buf> Decoder<I> {
    pub(super) fn new(input: I) -> Self {
        Decoder { rest: input, frame: None }
    }
}

impl<I: Buf + Clone> Read for Decoder<I> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() {
            return Ok(0);
        }
        loop {
            if let Some(frame) = &mut self.frame {
                let count = frame.read(buffer)?;
                if count > 0 {
                    return Ok(count);
                }
            }
            if !self.rest.has_remaining() {
                return Ok(0);
            }
            let length = frame_length(self.rest.chunk())?;
            self.frame = Some(FrameDecoder::new(self.rest.clone().take(length).reader()));
            self.rest.advance(length);
        }
    }
}

/// Returns the length of the first frame. This looks for the end mark itself, because the library
/// treats a truncated frame as complete.
fn frame_length(input: &[u8]) -> io::Result<usize> {
    let truncated = || corrupt("stream ended prematurely");
    let Some((magic, [flags, ..])) = input.split_first_chunk::<4>() else {
        return Err(truncated());
    };
    if *magic != MAGIC {
        return Err(corrupt("stream unsupported (invalid magic bytes)"));
    }
    if flags & VERSION_MASK != VERSION {
        return Err(corrupt(format!("lz4 frame version {} is unsupported", flags >> 6)));
    }
    if flags & INDEPENDENT_BLOCKS == 0 {
        return Err(corrupt(
            "dependent block stream is unsupported (BLOCK_INDEPENDENCE must be set)",
        ));
    }
    if flags & DICTIONARY != 0 {
        return Err(corrupt("lz4 frames with dictionaries are unsupported"));
    }
    let size_field = if flags & CONTENT_SIZE != 0 { 8 } else { 0 };
    let checksum = |flag| if flags & flag != 0 { 4 } else { 0 };
    // Magic, flags, block size, header checksum.
    let mut at = 4 + 1 + 1 + size_field + 1;
    loop {
        let (length, _) =
            input.get(at..).and_then(|rest| rest.split_first_chunk()).ok_or_else(truncated)?;
        // The highest bit flags an uncompressed block.
        let length = (u32::from_le_bytes(*length) & !UNCOMPRESSED) as usize;
        at += 4;
        if length == 0 {
            at += checksum(CONTENT_CHECKSUM);
            return if at <= input.len() { Ok(at) } else { Err(truncated()) };
        }
        at += length + checksum(BLOCK_CHECKSUM);
    }
}
