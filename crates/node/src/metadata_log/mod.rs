//! The metadata log on disk, and the publication of its committed records to the broker.
//!
//! Every node has a metadata log. The active controller writes its log directly, and all other
//! nodes replicate it.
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
