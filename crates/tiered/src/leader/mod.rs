//! The leader's side of tiered storage: copying and expiring segments.
mod decisions;
mod rounds;
mod upload;

pub use rounds::{CopyOutcome, Leader, TieringStatus};
