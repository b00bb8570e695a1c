//! A partition's log.
//!
//! # Layout
//! - `state`: fields and simple accessors
//! - `open`: loading and recovery
//! - `replay`: rebuilds producer state from batches
//! - `early_epochs`: rebuilds the leader epochs of records that a crash has brought back
//! - `append`, `read`: the write and read paths
//! - `recent`: positions of the most recent batches
//! - `slice_batches`: iterates over the batch headers in a slice
//! - `offsets`: high watermark, last stable offset, log start offset, epochs and timestamps
//! - `roll`, `retention`, `truncate`: create, delete and truncate segments
//! - `compact`: selects segments for the cleaner
//! - `identity`: `partition.metadata`
//! - `table_hold`: holds back retention and compaction for the topic's Iceberg table
//! - `status`: whether the log is online, out of space or offline
//! - `full_disk`: recovery from a full disk
//! - `durability`: flushes, the write-ahead log (WAL), and failed syncs
//! - `history`: producer state and epochs for a log rebuilt from another log's batches
//! - `restore_marker`: marks a log that waits for recovery from object storage
//! - `emptied_marker`: records the leader epoch in which all records were deleted
//! - `tiering`: records in remote storage
//! - `memory_slice`: slices of records read from remote storage
//! - `consistency`: assertions and the consistency check
//! - `inspect`: a read-only view for the simulator
mod append;
mod compact;
mod consistency;
mod durability;
mod early_epochs;
mod emptied_marker;
mod full_disk;
mod history;
mod identity;
mod inspect;
mod memory_slice;
mod offsets;
mod open;
mod read;
mod recent;
mod replay;
mod restore_marker;
mod retention;
mod roll;
mod slice_batches;
mod state;
mod status;
mod table_hold;
#[cfg(test)]
mod tests;
mod tiering;
mod truncate;

pub use append::{AppendInfo, LeaderAppendOptions};
pub use durability::{FlushedTo, PendingFlush, RECOVERY_MARKER_FILE};
pub use emptied_marker::EmptiedMarker;
pub use history::ProducersAt;
pub use offsets::{Offsets, TimestampOffset};
pub use open::{OpenLogOptions, RecoveryProgress, UnopenedLog};
pub use read::{AbortedTransaction, FileSlice, Isolation, LogRead, ReadOptions};
pub use slice_batches::{SliceBatch, SliceBatches};
pub use state::Log;
pub use table_hold::{TableHold, TablePosition};
pub use tiering::{ClosedSegment, RemotePart, SegmentIndexes, SegmentSummary, TieringConfig};

pub(crate) use identity::{topic_id_in, topic_id_written_ms};
pub(crate) use restore_marker::create_restore_marker_in;
