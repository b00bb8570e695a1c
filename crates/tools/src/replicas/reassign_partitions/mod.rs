//! `ottla reassign-partitions`: the equivalent of `kafka-reassign-partitions.sh`.
//!
//! # Layout
//! - `cli`: the options and their valid combinations
//! - `command`: the entry point, which dispatches to an action
//! - `plan`: reassignment files
//! - `assignment`: the placement algorithm
//! - `generate`: proposing an assignment
//! - `execute`: starting and canceling reassignments
//! - `verify`: checking progress
//! - `throttle`: replication throttles
//! - `error`: the tool's errors

mod assignment;
mod cli;
mod command;
mod error;
mod execute;
mod generate;
mod plan;
mod throttle;
mod verify;

pub use command::run;
