//! Reads segments that Aiven's plugin has split into fixed-size chunks, each compressed as one zstd
//! frame.
use std::io::Read;
use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{Buf, Bytes};
use ottla_java::json::Json;

use super::manifest::{member, number};

/// Maximum decompressed chunk size. The plugin's documentation recommends 4 MiB.
const CHUNK_BYTES_MAX: u64 = 256 << 20;
/// Maximum size of the chunk size list. The plugin has the same limit.
const LIST_BYTES_MAX: u64 = 10 << 20;

/// Positions of a segment's compressed chunks in its object.
#[derive(Debug)]
pub(crate) struct Chunks {
    original_bytes: u64,
    /// Start of each chunk, and the end of the last.
    positions: Vec<u64>,
}

impl Chunks {
    /// Parses a manifest's `chunkIndex`.
    pub(super) fn parse(index: &Json) -> Result<Self, String> {
        let original_bytes = number(index, "originalChunkSize")?;
        if !(1..=CHUNK_BYTES_MAX).contains(&original_bytes) {
            return Err(format!(
                "its chunk size is {original_bytes} bytes, expected 1 to {CHUNK_BYTES_MAX}"
            ));
        }
        let list = member(index, "transformedChunks")?
            .as_str()
            .and_then(|text| STANDARD.decode(text).ok());
        let list = decompress(&list.ok_or("its transformedChunks is not base64")?, LIST_BYTES_MAX)?;
        let sizes = sizes(&list).ok_or("its list of chunks is damaged")?;
        let ends = sizes.iter().scan(0, |end, size| {
            *end += size;
            Some(*end)
        });
        Ok(Self { original_bytes, positions: [0].into_iter().chain(ends).collect() })
    }

    /// Returns the memory used, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        size_of_val(self.positions.as_slice())
    }

    /// Maps a position in the original segment to its chunk's byte range in the object.
    pub(crate) fn stored_range(&self, position: u64) -> Option<Range<u64>> {
        let index = usize::try_from(position / self.original_bytes).ok()?;
        Some(*self.positions.get(index)?..*self.positions.get(index + 1)?)
    }

    /// Decompresses a chunk and returns its bytes starting at the segment position `position`.
    pub(crate) fn unpack(&self, stored: &[u8], position: u64) -> Result<Bytes, String> {
        let chunk = Bytes::from(decompress(stored, self.original_bytes)?);
        Ok(chunk.slice(chunk.len().min((position % self.original_bytes) as usize)..))
    }
}

/// Decodes the list of chunk sizes, which starts with a count. For two or more chunks, this is
/// followed by a base, a byte width, and every size but the last as a delta from the base in that
/// width. The last size is stored in full.
fn sizes(mut list: &[u8]) -> Option<Vec<u64>> {
    let count = list.try_get_u32().ok()?;
    let mut sizes = Vec::new();
    if count > 1 {
        let base = u64::from(list.try_get_u32().ok()?);
        let width = list.try_get_u8().ok().filter(|width| (1..=4).contains(width))?;
        for _ in 1..count {
            sizes.push(base + list.try_get_uint(width.into()).ok()?);
        }
    }
    if count > 0 {
        sizes.push(list.try_get_u32().ok()?.into());
    }
    Some(sizes)
}

fn decompress(frame: &[u8], bytes_max: u64) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    zstd::Decoder::with_buffer(frame)
        .and_then(|decoder| decoder.take(bytes_max + 1).read_to_end(&mut bytes))
        .map_err(|error| format!("zstd decompression failed: {error}"))?;
    if bytes.len() as u64 > bytes_max {
        return Err(format!("a zstd frame decompresses to more than {bytes_max} bytes"));
    }
    Ok(bytes)
}
