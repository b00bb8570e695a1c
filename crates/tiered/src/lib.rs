//! Tiered storage (KIP-405): copies log segments to object storage, reads them back, and expires
//! them.
//!
//! Objects use the same names and formats as Aiven's plugin, and `__remote_log_metadata` uses
//! Kafka's format. This crate has no background tasks of its own. The replica manager runs the
//! periodic work, called *rounds*, and the broker reads and writes the topic. Every future can
//! safely be dropped at any point, which is equivalent to a crash.
//!
//! # Layout
//! - `metadata`: segments, their events, the per-partition index and the node's catalog
//! - `lineage`: determines which remote segments belong to a log
//! - `objects`: object keys, manifests and chunks
//! - `storage`: shared dependencies and timeouts
//! - `traits`: traits that the node implements
//! - `leader`: copying and expiration
//! - `follower`: the highest remote offset, and bootstrapping from remote storage
//! - `deletion`: deletes segments
//! - `reader`: fetches and timestamp lookups
//! - `discovery`: discovers segments by listing the bucket, for a restore
//! - `download`: reads whole segments, for a log that is no longer tiered
//! - `unlisted`: reconciles the bucket with `__remote_log_metadata`
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod deletion;
mod discovery;
mod download;
mod error;
mod follower;
#[doc(hidden)]
pub mod fuzzing;
mod leader;
mod lineage;
mod metadata;
mod objects;
mod reader;
mod storage;
mod traits;
mod unlisted;

pub use deletion::Deleter;
pub use discovery::{FoundSegment, FoundSegments};
pub use download::{Download, DownloadRequest};
pub use error::{Error, MetadataError, Result};
pub use follower::LeaderStart;
pub use leader::{CopyOutcome, Leader, TieringStatus};
pub use metadata::{
    Catalog, METADATA_TOPIC, PartitionId, RemoteSegment, SegmentChange, SegmentEvent, SegmentState,
    Writer,
};
pub use reader::{INDEX_CACHE_BYTES_MAX, RemoteRecords};
pub use storage::{RemoteStorage, TieredStorageParts};
pub use traits::{Activity, LockedLog, MetadataLog, Observer, StepLock};
