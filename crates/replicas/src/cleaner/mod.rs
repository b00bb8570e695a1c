//! The log cleaner, a pool of threads that compact logs, dirtiest first.
mod metrics;
mod schedule;
mod settings;
mod threads;
mod throttle;
mod worker;

#[cfg(test)]
mod tests;

pub use metrics::CleanerReport;
pub use threads::Cleaner;
pub(crate) use throttle::Throttle;
