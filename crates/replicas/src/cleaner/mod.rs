//! The log cleaner, a pool of threads that compact logs, dirtiest first.
//!
//! The threads compact closed segments without holding the log's lock. The log owns the cleaned
//! offset, and gives each compaction a lease on its segments. The cleaner checkpoints the recovery
//! point first, so that recovery never mistakes the gaps of a compaction for lost records.
mod hold;
mod metrics;
mod peers;
mod progress;
mod round;
mod schedule;
mod settings;
mod threads;
mod throttle;
mod worker;

#[cfg(test)]
mod tests;

pub(crate) use hold::DeletionHold;
pub use metrics::CleanerReport;
pub(crate) use progress::{CleaningView, ReplicaProgress};
pub use threads::Cleaner;
pub(crate) use throttle::Throttle;
