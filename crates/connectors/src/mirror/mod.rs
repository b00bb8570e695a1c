//! MirrorMaker 2: topics and groups of one cluster on another.
//!
//! # Layout
//! - `source`, `checkpoint`, `heartbeat`: the connectors
//! - [`flows`]: the connectors and workers that a file such as `mm2.properties` asks for; `file_keys`: the keys of that file
//! - `settings`: keys that the connectors share, and their clients
//! - `policy`, `formats`, `offsets`: names, records and places that Apache's MirrorMaker understands
//! - `topics`: topics with their partitions, configurations and ACLs
//! - `translation`, `offset_syncs`, `internal_topics`: offsets of one cluster in terms of the other

mod checkpoint;
mod file_keys;
pub mod flows;
mod formats;
mod heartbeat;
pub(crate) mod internal_topics;
mod offset_syncs;
mod offsets;
mod policy;
mod settings;
mod source;
mod topics;
mod translation;

pub use checkpoint::MirrorCheckpoint;
pub use heartbeat::MirrorHeartbeat;
pub use source::MirrorSource;
