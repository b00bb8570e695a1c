//! The in-flight offsets, stored as runs of records with the same state.
//!
//! - `run`: the state of one contiguous range
//! - `runs`: all runs and their indexes
mod run;
mod runs;

pub(crate) use run::{DeliveryOutcome, Lock, PendingAcknowledgement, RecordState, Run};
pub(crate) use runs::Window;
