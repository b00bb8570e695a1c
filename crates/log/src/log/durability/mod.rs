//! Durability of a log's records and files.
//!
//! # Layout
//! - `flush`: syncs the log to disk
//! - `wal`: copies appends to the write-ahead log (WAL)
//! - `recovery_marker`: detects records that are in the page cache but may not be on disk
//! - `prefix_guarantee`: guarantees that a crash leaves a prefix of the log
//! - `unsynced_segments`: marks the closed segments whose tail a crash can lose
mod flush;
mod prefix_guarantee;
mod recovery_marker;
mod unsynced_segments;
mod wal;

pub(super) use flush::UnsyncedChanges;
pub use flush::{FlushedTo, PendingFlush};
pub use recovery_marker::RECOVERY_MARKER_FILE;
pub(super) use recovery_marker::{RecoveryMarker, set_marker as create_recovery_marker};
pub(super) use wal::WalState;
