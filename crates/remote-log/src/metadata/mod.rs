//! The list of remote segments.
//!
//! # Layout
//! - `segment`: a remote segment and its states; `event`: records of `__remote_log_metadata`
//! - `index`: the segments of one partition; `catalogue`: those of all, shared by a node
//! - `replay`: the fewest events that rebuild an index
mod catalogue;
mod event;
mod index;
mod replay;
mod segment;

pub use catalogue::Catalogue;
pub(crate) use catalogue::LAST_EPOCH;
pub use event::{Change, Event, METADATA_TOPIC, Writer};
pub(crate) use index::{Entry, SegmentIndex};
pub use segment::{PartitionId, RemoteSegment, SegmentState};
