//! Simulation of state machines, from a seed. Only tests use this crate.
//!
//! A [`Trial`] runs a machine on a log in memory: it crashes at an append, loses its leadership with
//! uncommitted records, and is loaded again from the remaining bytes. Tests add the clients.
//!
//! # Layout
//! - [`trial`]: the machine, its log, its clock and the answers
//! - [`dice`]: random choices from a seed
//! - [`seeds`]: selection of seeds, and their output in a failure
pub mod dice;
pub mod seeds;
pub mod trial;

pub use dice::Dice;
pub use seeds::{Seed, seed, seeds};
pub use trial::{Crash, RecordOf, Subject, Trial};
