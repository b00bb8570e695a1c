//! The leader's part: copying and expiry.
//!
//! # Layout
//! - `rounds`: the steps; `upload`: the copy of one segment
//! - `decisions`: when a segment is copied, and where retention puts the log start
mod decisions;
mod rounds;
mod upload;

pub use rounds::{Copied, Leader, Status};
