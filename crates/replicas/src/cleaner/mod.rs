//! The log cleaner, a pool of threads that compact logs, dirtiest first.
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
