//! Moves logs between log directories (KIP-113).
mod begin;
mod copier;
mod duplicate_logs;
mod missing_destinations;
mod postponed;

#[cfg(test)]
mod tests;

pub(in crate::replica_manager) use begin::Moves;
pub use copier::Copiers;
pub(in crate::replica_manager) use duplicate_logs::resolve_duplicates;
pub(in crate::replica_manager) use missing_destinations::{resolve_originals, withhold_outdated};
