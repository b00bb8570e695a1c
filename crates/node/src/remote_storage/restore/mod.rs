//! Rebuilds a node's directories from a lost cluster's bucket. No node runs during the restore, and
//! the bucket is only read.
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
