//! Manages committed group offsets.
//!
//! # Layout
//! - `committed`: the offsets, which only records change
//! - `rate`: consumption rates
//! - `pending`: offsets in open transactions
//! - `commit`, `transactional`: OffsetCommit and TxnOffsetCommit
//! - `fetch`, `delete`: OffsetFetch and OffsetDelete
//! - `expire`: expiration of unused offsets
mod commit;
mod committed;
mod delete;
mod expire;
mod fetch;
mod pending;
mod rate;
mod transactional;

pub(crate) use committed::{OffsetAndMetadata, Offsets};

#[cfg(test)]
mod tests;
