//! `ottla topics`: the equivalent of `kafka-topics.sh`.
//!
//! As in the Apache tool, usage errors go to standard error. Runtime errors go to standard output,
//! with the exception on standard error.
//!
//! # Layout
//! - `command`: the entry point and error reporting
//! - `cli`: the options and their valid combinations
//! - `change`: creating, altering and deleting topics
//! - `select`: listing topics and matching them against an expression
//! - `describe`: describing topics and their partitions

mod change;
mod cli;
mod command;
mod describe;
mod select;

pub use command::run;
