//! Pure. Cluster metadata: images, deltas and the definitions of configuration settings.
//!
//! # Layout
//! - [`image`]: the metadata at one log offset, which is immutable and cheap to share
//! - [`delta`]: applies records to an image and tracks what they change
//! - [`replayer`]: turns a log's batches and metadata transactions into deltas
//! - [`version`]: feature levels, and the record versions that each metadata.version writes
//! - [`topic_name`]: topic name validation
//! - [`topic_rules`]: the operator's rules for creating, changing and deleting topics
//! - [`replica_storage`]: the DescribeLogDirs extension for tiered and diskless replicas
//! - [`config`]: the definitions of configuration settings
//! - [`decommission`]: the stages of a node's removal
pub mod config;
pub mod decommission;
pub mod delta;
pub mod image;
pub mod replayer;
pub mod replica_storage;
pub mod share_progress;
pub mod topic_name;
pub mod topic_report;
pub mod topic_rules;
pub mod version;

pub use delta::{Changes, MetadataDelta, TopicChange, TopicChangeKind};
pub use image::{
    ApplyError, BrokerImage, ConfigResource, Endpoint, LeaderRecovery, MetadataImage, NO_LEADER,
    PartitionImage, Provenance, ResourceType, TopicImage, Topics, VersionRange, directory,
    machine_feature,
};
pub use replayer::Replayer;
pub use version::MetadataVersion;
