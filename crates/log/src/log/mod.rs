//! A partition's log.
mod append;
mod assignment_marker;
mod compact;
mod consistency;
mod deletion;
mod durability;
mod early_epochs;
mod emptied_marker;
mod full_disk;
mod full_truncation;
mod history;
mod identity;
mod inspect;
mod memory_slice;
mod offsets;
mod open;
mod published;
mod read;
mod recent;
mod replay;
mod restore_marker;
mod retention;
mod roll;
mod set_aside;
mod slice_batches;
mod state;
mod status;
mod steps;
mod swap;
mod table_hold;
#[cfg(test)]
mod tests;
mod tiering;
mod timestamps;
mod truncate;
mod truncation_plan;

pub use append::{AppendInfo, LeaderAppendOptions};
pub use durability::{
    FlushedTo, PendingFlush, RECOVERY_MARKER_FILE, REPLAY_MARKER_FILE, RollSyncSpeed,
};
pub use emptied_marker::EmptiedMarker;
pub use history::ProducersAt;
pub use offsets::{Offsets, TimestampOffset};
pub use open::{OpenLogOptions, RecoveryProgress, UnopenedLog};
pub use read::{AbortedTransaction, FileSlice, Isolation, LogRead, ReadOptions};
pub use set_aside::SetAside;
pub use slice_batches::{SliceBatch, SliceBatches};
pub use state::Log;
pub use steps::{LogLock, LogSteps};
pub use table_hold::{TableHold, TablePosition};
pub use tiering::{ClosedSegment, RemotePart, SegmentIndexes, SegmentSummary, TieringConfig};
pub use timestamps::{TimestampSearch, TimestampTarget};

pub(crate) use identity::{topic_id_in, topic_id_written_ms};
pub(crate) use restore_marker::create_restore_marker_in;
