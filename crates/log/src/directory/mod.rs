//! A log directory: its lock, its checkpoints, and the loading of its logs.
mod checkpoint_table;
mod checkpoints;
mod cleaner_checkpoint;
mod departures;
mod duplicate;
mod future_logs;
mod inventory;
mod load;
mod log_directory;
mod pending_work;
mod renaming;
#[cfg(test)]
mod tests;
mod wal;
#[cfg(test)]
mod wal_tests;

pub use checkpoints::{Checkpoint, OffsetsByPartition};
pub use duplicate::LogContents;
pub use future_logs::{FutureLog, can_move};
pub use inventory::Inventory;
pub use load::{DirectoryListing, LoadOptions, LoadedLogs};
pub use log_directory::LogDirectory;
pub use pending_work::PendingWork;

pub(crate) use checkpoint_table::CheckpointRow;
pub(crate) use cleaner_checkpoint::CleanerCheckpoint;
pub(crate) use log_directory::stray_name;
pub(crate) use pending_work::WorkRequests;
