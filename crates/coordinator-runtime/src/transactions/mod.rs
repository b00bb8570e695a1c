//! This broker's transaction coordinators, with one shard for each `__transaction_state` partition
//! that it leads.
//!
//! Separate tasks write the markers and retry until every partition has its marker.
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
