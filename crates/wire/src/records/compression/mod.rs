//! Pure. The codecs of record batches, as Kafka's clients write and read them.
//!
//! The claimed size of a stream allocates nothing; the caller bounds the output. A [`Decoder`] streams and
//! holds one block or window at a time.
//!
//! # Layout
//! - `kind`: which codecs there are, and their levels
//! - `coding`: bytes through a codec; `encoder`: compression in pieces
//! - `gzip`, `lz4`, `snappy`, `zstd`: one codec each; `lz4_hc`: the LZ4 levels that need the C library
//! - `zstd_disabled`, `lz4_hc_disabled`: the errors of a build without the Cargo feature
//! - `error`: what can go wrong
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
pub(super) use snappy::has_block_above as has_snappy_block_above;

#[cfg(test)]
mod tests;
