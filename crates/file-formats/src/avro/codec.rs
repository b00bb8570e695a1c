//! Compression codecs for Avro blocks.

use std::io::{self, Read, Write as _};

use crate::Error;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Codec {
    Null,
    Deflate,
    Snappy,
    Zstandard,
}

impl Codec {
    /// Returns the codec name used in the file header.
    pub fn name(self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Deflate => "deflate",
            Self::Snappy => "snappy",
            Self::Zstandard => "zstandard",
        }
    }

    pub fn from_name(name: &str) -> Option<Self> {
        let all = [Self::Null, Self::Deflate, Self::Snappy, Self::Zstandard];
        all.into_iter().find(|codec| codec.name() == name)
    }

    pub(super) fn compress(self, block: Vec<u8>) -> io::Result<Vec<u8>> {
        match self {
            Self::Null => Ok(block),
            Self::Deflate => {
                let level = flate2::Compression::default();
                let mut encoder = flate2::write::DeflateEncoder::new(Vec::new(), level);
                encoder.write_all(&block)?;
                encoder.finish()
            }
            Self::Snappy => {
                let mut compressed = snap::raw::Encoder::new().compress_vec(&block)?;
                compressed.extend_from_slice(&checksum(&block));
                Ok(compressed)
            }
            Self::Zstandard => zstd::bulk::compress(&block, zstd::DEFAULT_COMPRESSION_LEVEL),
        }
    }

    pub(super) fn decompress(self, block: &[u8], bytes_max: usize) -> Result<Vec<u8>, Error> {
        match self {
            Self::Null => read_bounded(block, bytes_max),
            Self::Deflate => read_bounded(flate2::bufread::DeflateDecoder::new(block), bytes_max),
            Self::Snappy => decompress_snappy(block, bytes_max),
            Self::Zstandard => {
                let decoder = zstd::Decoder::with_buffer(block).map_err(Error::unreadable)?;
                read_bounded(decoder, bytes_max)
            }
        }
    }
}

fn read_bounded(source: impl Read, bytes_max: usize) -> Result<Vec<u8>, Error> {
    let mut block = Vec::new();
    let mut source = source.take((bytes_max as u64).saturating_add(1));
    source.read_to_end(&mut block).map_err(Error::unreadable)?;
    if block.len() > bytes_max { Err(too_large(bytes_max)) } else { Ok(block) }
}

fn decompress_snappy(block: &[u8], bytes_max: usize) -> Result<Vec<u8>, Error> {
    let Some((compressed, expected)) = block.split_last_chunk() else {
        return Err(Error::unreadable("a block has no checksum"));
    };
    if snap::raw::decompress_len(compressed).map_err(Error::unreadable)? > bytes_max {
        return Err(too_large(bytes_max));
    }
    let block = snap::raw::Decoder::new().decompress_vec(compressed).map_err(Error::unreadable)?;
    if checksum(&block) != *expected {
        return Err(Error::unreadable("the checksum of a block is wrong"));
    }
    Ok(block)
}

fn checksum(block: &[u8]) -> [u8; 4] {
    let mut checksum = flate2::Crc::new();
    checksum.update(block);
    checksum.sum().to_be_bytes()
}

fn too_large(bytes_max: usize) -> Error {
    Error::Unreadable(format!("a block has more than {bytes_max} bytes"))
}
