//! `__remote_log_metadata`, the topic that lists remote segments. Every broker with tiered storage
//! writes to it and consumes all of its partitions.
//!
//! The topic is created when it is first needed. A missing topic is never interpreted as "no remote
//! segments", because stale metadata would then make a log look complete without its remote
//! records.
//!
//! # Layout
//! - `running`: starts and stops the background tasks
//! - `topic`: creates the topic, appends to it, and waits to catch up with it
//! - `leader`: requests to the topic's leaders, local or remote
//! - `follow`: one fetch loop per leader
//! - `progress`: tracks which events have been applied to the catalog
//! - `snapshot`: saves the catalog to a file
//! - `deleted_topics`: deletes the remote segments of deleted topics
mod deleted_topics;
mod follow;
mod leader;
mod progress;
mod running;
mod snapshot;
mod topic;

pub use running::{RemoteMetadata, RemoteMetadataParts};
pub use topic::MetadataTopicConfig;
