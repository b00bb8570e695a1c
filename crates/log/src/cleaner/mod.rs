//! Log compaction, which retains only the latest record for each key.
//!
//! [`crate::Log::plan_compaction`] selects the segments. [`Compaction::run`] compacts them without
//! the log's lock, which is safe because closed segments are immutable.
//! [`crate::Log::install_compaction`] then swaps in the result.

mod dirty_stats;
mod filter;
mod limits;
mod offset_map;
mod rewrite;
mod swap;
mod transactions;

#[cfg(test)]
mod tests;

pub use dirty_stats::DirtyStats;
pub use limits::{CleanerMemory, IoThrottle};
pub(crate) use rewrite::SourceSegment;
pub use rewrite::{CleanedSegments, CleanerStats, Compaction};
pub(crate) use swap::{complete_swap, discard, rename_all};
