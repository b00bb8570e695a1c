//! One partition's records.
//!
//! # Layout
//! - `state`: fields and simple accessors
//! - `open`: loading and recovering; `replay`: producers from batches
//! - `append`: writing; `recent`: the batches written last; `read`: finding;
//!   `slice_batches`: headers of what was found
//! - `offsets`: high watermark, last stable offset, log start, epochs, timestamps
//! - `roll`: new segments; `retention`: old ones; `truncate`: the end cut off
//! - `compact`: selection for the cleaner; `identity`: `partition.metadata`
//! - `table_hold`: records that retention and compaction keep for the topic's Iceberg table
//! - `condition`: online, out of room or offline; `full_disk`: recovery from a full disk
//! - `durability`: flushes, the journal, and records that a failed sync may have lost
//! - `history`: producers and epochs for a log that is built from another's batches
//! - `tiering`: records that are in remote storage; `memory_slice`: those that were read from there
mod append;
mod compact;
mod condition;
mod durability;
mod full_disk;
mod history;
mod identity;
mod memory_slice;
mod offsets;
mod open;
mod read;
mod recent;
mod replay;
mod retention;
mod roll;
mod slice_batches;
mod state;
mod table_hold;
#[cfg(test)]
mod tests;
mod tiering;
mod truncate;

pub use append::{Appended, LeaderAppend};
pub use durability::{DOUBT_FILE, FlushedTo, PendingFlush};
pub use history::ProducersAt;
pub use offsets::{Offsets, TimestampOffset};
pub use open::{OpenLog, RecoveryWatch, UnopenedLog};
pub use read::{AbortedTransaction, FileSlice, Isolation, LogRead, ReadOptions};
pub use slice_batches::{SliceBatch, SliceBatches};
pub use state::Log;
pub use table_hold::{TableHold, TablePosition};
pub use tiering::{ClosedSegment, RemotePart, SegmentIndexes, SegmentSummary, Tiering};

pub(crate) use identity::{topic_id_in, topic_id_written_ms};
