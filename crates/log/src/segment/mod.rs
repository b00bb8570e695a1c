//! A log segment: one `.log` file and its indexes.
//!
//! The offset and time indexes are only hints: a search verifies the batch that an entry points to.
mod append_time;
mod entries;
mod file;
mod index_bytes;
mod offset_index;
mod reader;
mod scan;
mod search;
mod state;
mod time_index;
mod transaction_index;
mod write;

pub(crate) use file::{FileName, LazyFile, SegmentLocation};
pub(crate) use scan::{LocatedBatch, Scan, ScanResult};
pub(crate) use search::{LogPosition, TimestampedRecord};
pub(crate) use state::{AppendedBatch, Segment};
pub(crate) use time_index::TimestampAt;
pub(crate) use transaction_index::AbortedRange;
