//! `__remote_log_metadata`, the topic that lists remote segments: every broker with tiering writes it and follows all of it.
//!
//! The topic is created when it is first needed, and is never taken for absent: metadata that lags would make a log without
//! its remote records look whole.
//!
//! # Layout
//! - `running`: the tasks, from their start to their stop
//! - `topic`: its creation, appends, and waits for its end; `leader`: requests to its leaders, here or elsewhere
//! - `follow`: one fetch for each leader; `progress`: the events that the catalogue has taken; `snapshot`: those in a file
//! - `deleted_topics`: the objects of topics that are gone
mod deleted_topics;
mod follow;
mod leader;
mod progress;
mod running;
mod snapshot;
mod topic;

pub use running::{RemoteMetadata, RemoteMetadataParts};
pub use topic::MetadataTopicShape;
