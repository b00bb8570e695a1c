//! Record batch compression codecs, compatible with Kafka's clients.
//!
//! Allocation is never based on the size that a stream declares; the caller limits the output
//! instead. A [`Decoder`] streams its input and holds only one block or window at a time.
mod coding;
mod encoder;
mod error;
mod gzip;
mod kind;
mod lz4;
#[cfg_attr(not(feature = "lz4-hc"), path = "lz4_hc_disabled.rs")]
mod lz4_hc;
mod snappy;
#[cfg_attr(not(feature = "zstd"), path = "zstd_disabled.rs")]
mod zstd;

pub(super) use coding::Codec;
pub use coding::{Decoder, compress, decoder, decompress};
pub(super) use encoder::Encoder;
pub use error::CompressionError;
use error::corrupt;
pub use kind::{Compression, CompressionType, Levels};
pub(super) use lz4::repair_header_checksum as repair_lz4_header_checksum;
pub(super) use snappy::has_block_above as has_snappy_block_above;

#[cfg(test)]
mod tests;
