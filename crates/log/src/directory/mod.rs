//! A log directory: its lock, its checkpoints, and the loading of its logs.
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
mod watermark_checkpoint;

pub use checkpoints::OffsetsByPartition;
pub use duplicate::LogContents;
pub use future_logs::{FutureLog, can_move};
pub use inventory::Inventory;
pub use load::{DirectoryListing, LoadOptions, LoadedLogs};
pub use log_directory::LogDirectory;

pub(crate) use cleaner_checkpoint::CleanerCheckpoint;
pub(crate) use log_directory::stray_name;
pub(crate) use watermark_checkpoint::WatermarkCheckpoint;
