//! The log cleaner, a pool of threads that compact logs, dirtiest first.
//!
//! # Layout
//! - [`threads`]: the thread pool, which is resized when the settings change
//! - [`settings`]: the `log.cleaner.*` settings
//! - [`schedule`]: selects the next log, and tracks cleaner offsets and uncleanable logs
//! - `worker`: a thread's loop of cleaning, checkpointing and backing off
//! - `throttle`: `log.cleaner.io.max.bytes.per.second`
//! - [`metrics`]: the cleaner's metrics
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
