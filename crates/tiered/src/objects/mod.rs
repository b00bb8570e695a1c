//! The three objects that make up a segment, in the format used by Aiven's tiered storage plugin
//! for Kafka. Performs no I/O.
//!
//! Ottla writes segments unmodified. It can read segments that the plugin compressed, but not
//! segments that it encrypted.
mod chunks;
mod keys;
mod manifest;

pub(crate) use chunks::Chunks;
pub(crate) use keys::SegmentKeys;
pub(crate) use manifest::{Manifest, pack, parse_segment_metadata};
