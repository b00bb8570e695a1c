//! Offsets in flight, in runs of equal records.
//!
//! - `run`: the state of neighbouring records; `runs`: all runs, with their indexes
mod run;
mod runs;

pub(crate) use run::{Ending, Lock, Outcome, Run, State};
pub(crate) use runs::Window;
