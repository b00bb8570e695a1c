//! `__remote_log_metadata`, the topic that lists remote segments. Every broker with tiered storage
//! writes to it and consumes all of its partitions.
//!
//! The topic is created when it is first needed. A missing topic is never interpreted as "no remote
//! segments", because stale metadata would then make a log look complete without its remote
//! records.
//!
//! A local segment is deleted only after this topic records that it was copied. The leaders of this
//! topic's partitions delete the objects of deleted topics, so no replica has to outlive its topic.
mod deleted_topics;
mod follow;
mod leader;
mod progress;
mod running;
mod snapshot;
mod topic;

pub use running::{RemoteMetadata, RemoteMetadataParts};
pub use topic::MetadataTopicConfig;
