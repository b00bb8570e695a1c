//! Durability of a log's records and files.
//!
//! # Layout
//! - `flush`: syncs the log to disk
//! - `wal`: copies appends to the write-ahead log (WAL)
//! - `doubt`: detects records that are in the page cache but may not be on disk
//! - `whole`: guarantees that a crash leaves a prefix of the log
mod doubt;
mod flush;
mod wal;
mod whole;

pub use doubt::DOUBT_FILE;
pub(super) use doubt::{Doubt, raise as raise_doubt};
pub(super) use flush::Unsynced;
pub use flush::{FlushedTo, PendingFlush};
pub(super) use wal::Journaling;
