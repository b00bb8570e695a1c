//! A log directory: its lock, its checkpoints, and the loading of its logs.
//!
//! # Layout
//! - `log_directory`: the directory itself
//! - `checkpoints`: the checkpoint files
//! - `cleaner_checkpoint`: the offsets up to which the logs are compacted
//! - `inventory`: the logs that have held records
//! - `load`: lists and opens logs
//! - `wal`: restores records from the write-ahead log (WAL)
//! - `future_logs`: future logs, for moves between directories
//! - `duplicate`: logs that also exist in another directory
mod checkpoints;
mod cleaner_checkpoint;
mod duplicate;
mod future_logs;
mod inventory;
mod load;
mod log_directory;
#[cfg(test)]
mod tests;
mod wal;
#[cfg(test)]
mod wal_tests;

pub use checkpoints::OffsetsByPartition;
pub use duplicate::LogContents;
pub use future_logs::{FutureLog, can_move};
pub use inventory::Inventory;
pub use load::{DirectoryListing, LoadOptions, LoadedLogs};
pub use log_directory::LogDirectory;

pub(crate) use cleaner_checkpoint::CleanerCheckpoint;
