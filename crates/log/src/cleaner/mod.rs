//! Log compaction, which retains only the latest record for each key.
//!
//! [`crate::Log::plan_compaction`] selects the segments. [`Compaction::run`] compacts them without
//! the log's lock, which is safe because closed segments are immutable.
//! It swaps in each group of segments before it writes the next, so it needs free space for only one
//! segment.

mod clearance;
mod dirty_stats;
mod filter;
mod install;
mod limits;
mod offset_map;
mod rewrite;
pub(crate) mod swap;
mod transactions;

#[cfg(test)]
mod tests;

pub use clearance::Clearance;
pub use dirty_stats::DirtyStats;
pub use limits::{CleanerMemory, IoThrottle};
pub(crate) use rewrite::SourceSegment;
pub use rewrite::{CleanerStats, Compaction};
pub(crate) use swap::{complete_swap, discard};
