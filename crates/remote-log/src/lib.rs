//! Segments of a log in an object store: copied, read and expired (KIP-405).
//!
//! Objects have the names and formats of Aiven's plugin, and `__remote_log_metadata` has Kafka's. No task is started
//! here and no timer runs: the replica manager calls the rounds, and the broker reads and writes the topic. Every future
//! may be dropped at any point, as a crash would.
//!
//! # Layout
//! - `metadata`: segments and their events, the index of a partition, the catalogue of a node
//! - `lineage`: the remote segments that belong to a log
//! - `objects`: names, manifests and chunks in the store
//! - `storage`: the parts that all rounds share, and their deadlines; `seams`: traits that the node implements
//! - `leader`: copying and expiry; `follower`: the highest remote offset, and a start from the store
//! - `deletion`: removal of segments; `reader`: fetches and lookups by time
//! - `found`: segments by a listing of the store, for a restore
//! - `unlisted`: segments that only the store has, or only `__remote_log_metadata`
mod deletion;
mod error;
mod follower;
mod found;
#[doc(hidden)]
pub mod fuzzing;
mod leader;
mod lineage;
mod metadata;
mod objects;
mod reader;
mod seams;
mod storage;
mod unlisted;

pub use deletion::Deleter;
pub use error::{Error, MetadataError, Result};
pub use follower::LeaderStart;
pub use found::{FoundSegment, FoundSegments};
pub use leader::{Copied, Leader, Status};
pub use metadata::{
    Catalogue, Change, Event, METADATA_TOPIC, PartitionId, RemoteSegment, SegmentState, Writer,
};
pub use reader::{INDEX_CACHE_BYTES_MAX, RemoteRecords};
pub use seams::{Activity, LockedLog, MetadataLog, Observer};
pub use storage::{Parts, RemoteStorage};
