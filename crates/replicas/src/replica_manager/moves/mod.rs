//! Moves logs between log directories (KIP-113).
mod begin;
mod copier;
mod current_log;
mod postponed;
mod startup;

#[cfg(test)]
mod tests;

pub(in crate::replica_manager) use begin::Moves;
pub use copier::Copiers;
pub(in crate::replica_manager) use startup::LogSelection;
