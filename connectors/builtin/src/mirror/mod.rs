//! MirrorMaker 2, which replicates topics and consumer groups from one cluster to another.

mod checkpoint;
mod creation;
mod discovery;
mod file_keys;
pub mod flows;
mod formats;
mod heartbeat;
mod internal_topics;
mod offset_syncs;
mod offsets;
mod policy;
mod problems;
mod settings;
mod source;
mod topics;
mod translation;

pub use checkpoint::MirrorCheckpoint;
pub use heartbeat::MirrorHeartbeat;
pub use source::MirrorSource;
