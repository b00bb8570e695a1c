//! A folder of logs: its lock, its checkpoints, and loading what it holds.
//!
//! # Layout
//! - `folder`: the folder itself; `checkpoints`: its checkpoint files
//! - `inventory`: the logs that have held records
//! - `load`: listing the logs, and opening them; `journaled`: with what the journal has of them
//! - `moving`: copies of logs that move to another folder; `duplicate`: logs that another folder has as well
mod checkpoints;
mod duplicate;
mod folder;
mod inventory;
#[cfg(test)]
mod journal_tests;
mod journaled;
mod load;
mod moving;
#[cfg(test)]
mod tests;

pub use checkpoints::OffsetsByPartition;
pub use duplicate::LogContents;
pub use folder::LogDirectory;
pub use inventory::Inventory;
pub use load::{Listing, LoadOptions, LoadedLogs};
pub use moving::{FutureLog, can_move};
