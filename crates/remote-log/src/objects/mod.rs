//! Pure. The three objects of a segment, as Aiven's plugin for Kafka writes and reads them.
//!
//! Ottla writes the records as they are. It reads those that the plugin has compressed, and none that it has encrypted.
//!
//! # Layout
//! - `keys`: their names; `manifest`: `.rsm-manifest` and `.indexes`; `chunks`: compressed records
mod chunks;
mod keys;
mod manifest;

pub(crate) use chunks::Chunks;
pub(crate) use keys::Keys;
pub(crate) use manifest::{Manifest, described, pack};
