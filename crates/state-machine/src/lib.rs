//! Pure. The decide-apply-wait loop shared by the controller and all coordinators.
//!
//! A [`Machine`] turns requests into records and responses, and a [`Runner`] holds the responses
//! until the records are committed. This crate performs no I/O. A driver owns the runner, appends
//! the records of each [`Step`], and reports how far the log is written and committed.
//!
//! # Layout
//! - [`machine`]: the state machine trait, whose durable state changes only through records
//! - [`runner`]: parks responses until their records are committed
pub mod machine;
pub mod runner;

pub use machine::{Answer, Decision, Machine, Millis, Offset, Token};
pub use runner::{Busy, NotTaken, Runner, Step};
