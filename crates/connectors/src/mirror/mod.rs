//! MirrorMaker 2, which replicates topics and consumer groups from one cluster to another.
//!
//! # Layout
//! - `source`, `checkpoint`, `heartbeat`: the connectors
//! - [`flows`]: derives connectors and workers from a file such as `mm2.properties`
//! - `file_keys`: classifies the settings in that file
//! - `settings`: shared connector settings and clients
//! - `policy`, `formats`, `offsets`: topic names, record formats and source offsets compatible with
//!   Apache Kafka's MirrorMaker
//! - `topics`: replicates topics, partitions, configurations and ACLs
//! - `creation`: creates topics with the settings that the target accepts
//! - `discovery`: the source task's periodic work on topics
//! - `problems`: the warnings of periodic work
//! - `translation`, `offset_syncs`, `internal_topics`: offset translation between clusters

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
