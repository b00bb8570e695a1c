//! Seeded simulation of state machines. Only tests use this crate.
//!
//! A [`MachineHarness`] runs a state machine on an in-memory log. The machine can crash during an append or
//! lose leadership with uncommitted records, and is then reloaded from the surviving records. Tests
//! provide the clients.
//!
//! # Layout
//! - [`harness`]: the machine with its log, clock and responses
//! - [`rng`]: seeded random choices
//! - [`seeds`]: selecting seeds, and printing them on failure
pub mod harness;
pub mod rng;
pub mod seeds;

pub use harness::{Crash, MachineHarness, RecordOf, Subject};
pub use rng::SimRng;
pub use seeds::{SeedGuard, seed, seeds};
