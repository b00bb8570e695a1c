//! This broker's transaction coordinators, with one shard for each `__transaction_state` partition
//! that it leads.
//!
//! Separate tasks write the markers and retry until every partition has its marker.
//!
//! # Layout
//! - [`coordinators`]: operations specific to transactions
//! - `shard`: the shard, its records, and the tasks that write markers
//! - [`markers`]: writes a transaction's markers, with retries
//! - [`local_markers`]: markers for partitions that this broker leads
//! - `remote_markers`: markers for partitions that other brokers lead
mod coordinators;
mod local_markers;
mod markers;
mod remote_markers;
mod shard;

#[cfg(test)]
mod tests;

pub use coordinators::{TransactionCoordinators, TransactionParts};
pub use local_markers::TransactionMarker;
pub use markers::MarkerWriter;
