//! Durability of a log's records and files.
//!
//! # Layout
//! - `flush`: waiting for the disk; `journaling`: copies in the journal
//! - `doubt`: records that the page cache shows and the disk may not have; `whole`: logs that stay a prefix
mod doubt;
mod flush;
mod journaling;
mod whole;

pub use doubt::DOUBT_FILE;
pub(super) use doubt::{Doubt, raise as raise_doubt};
pub(super) use flush::Unsynced;
pub use flush::{FlushedTo, PendingFlush};
pub(super) use journaling::Journaling;
