//! The files that formatting leaves in the metadata directory of a new cluster, for its first start.
//!
//! # Layout
//! - `read`: the first records of a new cluster
//! - `encode`: the bytes of both files
//! - `format`: writes them for a directory that the node formats itself
mod encode;
mod format;
mod read;

pub use encode::{Voter, first_records, voters};
pub(crate) use format::KRAFT_VERSION;
pub use format::{FIRST_SNAPSHOT, MetadataFormat, listener_name, own_voter};
pub use read::BootstrapRecords;
