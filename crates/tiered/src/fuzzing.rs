//! Entry point for the segment manifest fuzz target.

use bytes::Bytes;
use ottla_wire::Uuid;

use crate::objects::{Manifest, parse_segment_metadata};

/// Parses a `.rsm-manifest` against a 64-byte `.indexes` object and locates its first chunk.
/// Returns true if it is valid.
pub fn manifest(bytes: &[u8]) -> bool {
    let is_described = parse_segment_metadata(bytes, Uuid::default()).is_ok();
    let Ok(manifest) = Manifest::parse(bytes, &Bytes::from_static(&[0; 64])) else { return false };
    if let Some(chunks) = manifest.chunks {
        chunks.stored_range(0);
    }
    is_described
}
