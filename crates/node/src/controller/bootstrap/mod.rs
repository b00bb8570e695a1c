//! The bootstrap files that formatting writes to the metadata directory for a cluster's first
//! startup.
mod directory;
mod encode;
mod format;
mod read;
pub mod scram;

pub use directory::DirectoryFormat;
pub use encode::{Voter, bootstrap_checkpoint, voters};
pub(crate) use format::KRAFT_VERSION;
pub use format::{FIRST_SNAPSHOT, MetadataFormat, own_voter};
pub use ottla_node_network::config::listener_name;
pub use read::BootstrapRecords;
