//! Deterministic simulation of a node's logs on a faulty disk, checked against a model.
//!
//! A seed determines the settings, workload, faults and crashes, so every failure is exactly
//! reproducible. No other crate depends on this crate.
//!
//! # Layout
//! - [`scenario`]: the settings drawn from the seed
//! - [`simulation`]: the node's runs between crashes; `node`: startup and shutdown; `workload`: the
//!   steps in between
//! - [`history`]: the batches that were sent, and which of them must survive
//! - `batches`: encoding and decoding; `check`: comparison of a log with its history
//! - `damage`: missing indexes and flipped bits in synced files
//! - [`seeds`]: running many seeds in parallel
mod batches;
mod check;
mod damage;
pub mod history;
mod node;
pub mod scenario;
pub mod seeds;
pub mod simulation;
mod workload;

pub use seeds::{Finding, SeedResults, run_seed};
