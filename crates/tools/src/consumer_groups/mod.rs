//! `ottla consumer-groups`: manages consumer groups and their offsets, like
//! `kafka-consumer-groups.sh`.
//!
//! # Layout
//! - `command`: the entry point, which dispatches to an action
//! - `options`: the options and their valid combinations
//! - `list`, `describe`, `reset`, `delete`: the actions
//! - `tables`, `explanation`: the output of `describe`, for Kafka's options and for Ottla's
//!   extensions
//! - `csv`: offset files

mod command;
mod csv;
pub(crate) mod delete;
mod describe;
mod explanation;
mod list;
mod options;
pub(crate) mod reset;
mod tables;

pub use command::run;
