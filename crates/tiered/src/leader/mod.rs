//! The leader's side of tiered storage: copying and expiring segments.
//!
//! # Layout
//! - `rounds`: the steps of a round
//! - `upload`: copies one segment
//! - `decisions`: the copy lag and retention rules
mod decisions;
mod rounds;
mod upload;

pub use rounds::{CopyOutcome, Leader, TieringStatus};
