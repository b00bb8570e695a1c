//! Remote segment metadata.
//!
//! # Layout
//! - `segment`: a remote segment and its states
//! - `event`: the records of `__remote_log_metadata`
//! - `index`: the segments of one partition
//! - `catalog`: the segments of all partitions, shared across a node
//! - `replay`: the minimal events that rebuild an index
mod catalog;
mod event;
mod index;
mod replay;
mod segment;

pub use catalog::Catalog;
pub(crate) use catalog::LAST_EPOCH;
pub use event::{METADATA_TOPIC, SegmentChange, SegmentEvent, Writer};
pub(crate) use index::{SegmentEntry, SegmentIndex};
pub use segment::{PartitionId, RemoteSegment, SegmentState};
