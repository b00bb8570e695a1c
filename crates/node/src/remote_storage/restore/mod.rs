//! A node's directories from the store of a lost cluster. No node runs meanwhile, and the store is only read.
//!
//! # Layout
//! - `run`: the steps in their order; `report`: their outcome, for a person
//! - `directories`: empty before, and refused by a node until the end
//! - `listing`: the partitions that have snapshots
//! - `logs`: all partitions, in the order in which they depend on each other
//! - `download`: one partition from its snapshot, journal and remote segments; `gaps`: offsets that no segment has
//! - `transactions`, `offsets`: repairs where snapshots of different moments disagree; `records`: their reads and appends
//! - `metadata`: the image of a single node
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

pub(crate) use directories::refuse_unfinished;
pub use report::RestoreReport;
pub use run::Restore;
