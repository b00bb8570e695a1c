//! Rebuilds a node's directories from a lost cluster's bucket. No node runs during the restore, and
//! the bucket is only read.
//!
//! # Layout
//! - `run`: the sequence of steps
//! - `report`: the outcome, for display
//! - `directories`: the target directories, which must be empty and stay unusable until the restore
//!   finishes
//! - `listing`: finds the partitions that have snapshots
//! - `logs`: restores all partitions in dependency order
//! - `download`: rebuilds one partition from its snapshot, journal and remote segments
//! - `gaps`: finds offsets that no segment covers
//! - `transactions`, `offsets`: repair inconsistencies between snapshots taken at different times
//! - `records`: reads and appends records for those repairs
//! - `metadata`: builds the single-node image
mod directories;
mod download;
mod gaps;
mod listing;
mod logs;
mod metadata;
mod offsets;
mod records;
mod report;
mod run;
mod transactions;

pub(crate) use directories::reject_unfinished;
pub use report::RestoreReport;
pub use run::Restore;
