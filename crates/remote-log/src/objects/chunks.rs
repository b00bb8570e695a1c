//! Records that the plugin has cut into chunks of one size, and compressed each as a frame of zstd.
use std::io::Read;
use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{Buf, Bytes};
use ottla_java::json::Json;

use super::manifest::{member, number};

/// Largest chunk that is unpacked. The plugin's manual advises 4 MiB.
const CHUNK_BYTES_MAX: u64 = 256 << 20;
/// Largest list of the chunks' sizes, as in the plugin.
const LIST_BYTES_MAX: u64 = 10 << 20;

/// Positions of a segment's compressed chunks in its object.
#[derive(Debug)]
pub(crate) struct Chunks {
    original_bytes: u64,
    /// Start of each chunk, and the end of the last.
    positions: Vec<u64>,
}

impl Chunks {
    /// Reads the `chunkIndex` of a manifest.
    pub(super) fn parse(index: &Json) -> Result<Self, String> {
        let original_bytes = number(index, "originalChunkSize")?;
        if !(1..=CHUNK_BYTES_MAX).contains(&original_bytes) {
            return Err(format!(
                "its chunks have {original_bytes} bytes, not 1 to {CHUNK_BYTES_MAX}"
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

    /// Bytes in memory.
    pub(crate) fn bytes(&self) -> usize {
        size_of_val(self.positions.as_slice())
    }

    /// The range in the object of the chunk that has this position of the segment.
    pub(crate) fn stored_range(&self, position: u64) -> Option<Range<u64>> {
        let index = usize::try_from(position / self.original_bytes).ok()?;
        Some(*self.positions.get(index)?..*self.positions.get(index + 1)?)
    }

    /// The bytes of that chunk from this position on.
    pub(crate) fn unpack(&self, stored: &[u8], position: u64) -> Result<Bytes, String> {
        let chunk = Bytes::from(decompress(stored, self.original_bytes)?);
        Ok(chunk.slice(chunk.len().min((position % self.original_bytes) as usize)..))
    }
}

/// Reads a count; for two or more a base, a width, and all sizes but the last as their distance from the base in that
/// width; then the last size.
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
        .map_err(|error| format!("zstd fails: {error}"))?;
    if bytes.len() as u64 > bytes_max {
        return Err(format!("a frame of zstd has more than {bytes_max} bytes"));
    }
    Ok(bytes)
}
