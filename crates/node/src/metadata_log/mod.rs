//! The metadata log on disk, and the publication of its committed records to the broker.
//!
//! Every node has a metadata log. The active controller writes its log directly, and all other
//! nodes replicate it.
//!
//! # Layout
//! - [`log`]: appends to, commits, truncates and replays `__cluster_metadata-0`
//! - `committed_file`: the offset below which startup must not truncate the log
//! - `snapshot_file`: the file format of a metadata snapshot
//! - `snapshot_store`: decides when to write and delete snapshots
//! - `feature_check`: rejects a log written by a newer version
//! - [`publisher`]: applies committed records to the image and publishes it
mod committed_file;
pub(crate) mod feature_check;
pub mod log;
pub mod publisher;
pub(crate) mod snapshot_file;
mod snapshot_store;

#[cfg(test)]
mod tests;

pub use log::{DIRECTORY, LogError, MetadataLog, Now, StartingImage};
pub use publisher::{Publish, Publisher};
