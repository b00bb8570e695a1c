//! `ottla topics`: the equivalent of `kafka-topics.sh`.
//!
//! As in the Apache tool, usage errors go to standard error. Runtime errors go to standard output,
//! with the exception on standard error.

mod change;
mod cli;
mod command;
mod describe;
mod select;
mod targets;

pub use command::run;
