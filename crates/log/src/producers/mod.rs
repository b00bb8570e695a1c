//! State of idempotent and transactional producers.
//!
//! The last five batches of every producer are retained, so that a retried batch gets its original
//! offset and an out-of-order batch is rejected. Open transactions are tracked because they hold
//! back the last stable offset.
mod check;
mod entry;
pub(crate) mod reset;
mod snapshot;
mod snapshots;
mod state;
#[cfg(test)]
mod tests;
pub mod verification;

pub(crate) use check::{ProducerAppend, ProducerCheck};
pub(crate) use entry::BatchMetadata;
pub use state::ActiveProducer;
pub(crate) use state::{LastBatch, Marker, Producers};
pub use verification::{Verification, VerificationGuard};
