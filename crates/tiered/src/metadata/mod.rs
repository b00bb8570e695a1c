//! Remote segment metadata.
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
