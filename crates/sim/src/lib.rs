//! Seeded simulation of state machines. Only tests use this crate.
//!
//! A [`MachineHarness`] runs a state machine on an in-memory log. The machine can crash during an append or
//! lose leadership with uncommitted records, and is then reloaded from the surviving records. Tests
//! provide the clients.
//!
//! # Layout
//! - [`trial`]: the machine with its log, clock and responses
//! - [`dice`]: seeded random choices
//! - [`seeds`]: selecting seeds, and printing them on failure
pub mod dice;
pub mod seeds;
pub mod trial;

pub use dice::SimRng;
pub use seeds::{SeedGuard, seed, seeds};
pub use trial::{Crash, RecordOf, Subject, MachineHarness};
