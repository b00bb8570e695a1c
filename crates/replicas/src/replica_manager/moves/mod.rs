//! Moves logs between log directories (KIP-113).
//!
//! # Layout
//! - `begin`: starts new moves and resumes unfinished moves
//! - [`copier`]: the threads that fill future logs
//! - `duplicate_logs`: resolves duplicates, such as those left by a crash at the end of a move
//! - `postponed`: moves that wait for space in their destination
mod begin;
mod copier;
mod duplicate_logs;
mod postponed;

#[cfg(test)]
mod tests;

pub(in crate::replica_manager) use begin::Moves;
pub use copier::Copiers;
pub(in crate::replica_manager) use duplicate_logs::resolve_duplicates as settle_duplicate_logs;
